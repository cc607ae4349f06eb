"""Runs `logbus health` and plans a rebalance against mock brokers with the metadata of a very large cluster.

    benches/run large-cluster --brokers 1000 --partitions 500000

Each command starts with the common soft limit of 1,024 open files. The script fails if a verdict is wrong.
"""

import argparse
import asyncio
import contextlib
import json
import multiprocessing
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

from benches.compare.support.brokers import RELEASE_BINARY
from benches.compare.support.mock_cluster import HOST, MockCluster, State
from tests.harness import wire

FAILING_CHECKS = {
    State.HEALTHY: [],
    State.RACK_FENCED: ["fenced brokers", "under-replicated partitions"],
    State.NO_CONTROLLER: ["missing active controller"],
}


@contextlib.contextmanager
def serving(brokers: int, partitions: int, state: State) -> Iterator[str]:
    """Runs the mock brokers in another process, and returns a bootstrap address."""
    with contextlib.ExitStack() as stack:
        listeners = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(brokers)]
        process = multiprocessing.get_context("fork").Process(
            target=lambda: asyncio.run(MockCluster(listeners, partitions, state).serve())
        )
        process.start()
        stack.callback(process.kill)
        yield f"{HOST}:{listeners[0].getsockname()[1]}"


def run(logbus: str, address: str, *words: str) -> tuple[Any, str]:
    """Returns a command's JSON result, and its cost as table cells."""
    command = ["sh", "-c", 'ulimit -Sn 1024 && exec "$@"', "sh", logbus, *words, "-b", address, "-o", "json"]
    # The mock may still be starting, or be busy with the connections of the previous command.
    with wire.connect(address) as connection:
        wire.exchange(connection, wire.API_VERSIONS, 0)
    started = time.monotonic()
    with (
        tempfile.TemporaryFile("w+") as errors,
        subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors) as child,
    ):
        assert child.stdout
        output = child.stdout.read()
        _, _, usage = os.wait4(child.pid, 0)
        if not output:
            errors.seek(0)
            sys.exit(f"logbus {' '.join(words)} failed: {errors.read()}")
    seconds, cpu = time.monotonic() - started, usage.ru_utime + usage.ru_stime
    return json.loads(output)["data"], f"{seconds:.1f} | {cpu:.1f} | {usage.ru_maxrss / 1024:.0f}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--brokers", type=int, default=1_000)
    parser.add_argument("--partitions", type=int, default=500_000)
    parser.add_argument("--logbus", default=RELEASE_BINARY, help="the binary")
    given = parser.parse_args()
    problems = []
    print("| Command | Cluster | Seconds | CPU s | Peak RSS, MiB |\n|---|---|---|---|---|", flush=True)
    for state, expected in FAILING_CHECKS.items():
        with serving(given.brokers, given.partitions, state) as address:
            # The first run fills the mock's cache of responses.
            run(given.logbus, address, "health", "--timeout", "2m")
            checks, cost = run(given.logbus, address, "health")
            print(f"| `health` | {state.value} | {cost} |", flush=True)
            # The mock's latency depends on the machine.
            failing = [check for check in checks if check["level"] == "fail" and check["check"] != "request p99"]
            if sorted(check["check"] for check in failing) != expected:
                problems.append(f"{state.value}: expected {expected} to fail, but got {failing}")
            if state is State.HEALTHY:
                plan, cost = run(given.logbus, address, "brokers", "rebalance")
                print(f"| `brokers rebalance` | {len(plan['moves']):,} moves | {cost} |", flush=True)
    for problem in problems:
        print(problem, file=sys.stderr)
    return 1 if problems else 0
