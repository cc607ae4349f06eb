"""Compares two logbus binaries in alternating runs, in less than four minutes on an idle machine.

    benches/run releases OLD NEW
    benches/run releases OLD NEW --rows consume,dump-log --seconds 30    narrower intervals
    benches/run releases OLD NEW --rows consume,dump-log --instructions  for a busy machine

broker       Instructions per request of `logbus broker` itself, under callgrind: the lowest of six runs.
replicated   The same for three whole nodes, per small record that two followers and a consumer fetch.
topics-list  The time of `logbus topics list`, from start to exit.
daemon       The CPU time of `logbus admin`, with an open console and a scrape every second. Both run at once.
the others   Records per CPU second of a command. A run on a few records is subtracted, to leave the startup out.

The rows `services` and `replicated-defaults` run only if you name them, and take several minutes each. They count the
instructions of three nodes under the Java loads of those names in `benches/run pairs`.

The tools and the daemons of both binaries use one broker, which runs OLD. A ratio is NEW divided by OLD, with its 95%
confidence interval. The exit code is 1 if a whole interval is worse than 3%, or than 10 ms for `topics list`.
"""

import argparse
import os
import shutil
import struct
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

from benches.compare.support import brokers, callgrind, paired, wide_cluster
from benches.compare.support.cost import cost_of
from benches.compare.support.daemon import start_daemon
from benches.compare.support.java_client import JavaClient
from benches.compare.support.paired import Readings, Result
from benches.compare.support.progress import say
from benches.compare.workloads.counted import LOADS, Load
from benches.compare.workloads.tools import TOOLS, Orders, Tool
from tests.harness import isolate, wire

COUNTED_ROWS = ("broker", "replicated", *LOADS)
ROWS = (*COUNTED_ROWS, *TOOLS, "topics-list", "daemon")
DEFAULT_ROWS = tuple(row for row in ROWS if row not in LOADS)
NAMES = ("old", "new")
TOLERANCE, TOLERANCE_MS = 0.03, 10
# The figures that decide the exit code. Wall times depend too much on what else the machine does.
RATE, INSTRUCTIONS, CPU_SHARE, LATENCY = "records per CPU second", "instructions", "% of a core", "ms"
FEW_RECORDS = 1000
RECORDS, COUNTED_RECORDS = 400_000, 50_000
FETCH = 1
# Slow enough that no two records share a fetch, even under callgrind.
REPLICATED_RATE, REPLICATED_SECONDS = 50, 3
DAEMON_PARTITIONS, DAEMON_GROUPS, DAEMON_WINDOW_SECONDS = 4000, 200, 4
BROKER_CONFIGS = brokers.UNBOUNDED_CACHE | {
    "log.segment.delete.delay.ms": "100",
    "group.initial.rebalance.delay.ms": "0",
}


def alternate[Side](sides: Sequence[Side], measure: Callable[[Side], Readings], seconds: float) -> list[Result]:
    """Runs pairs until the time is up, and at least as many as an interval needs."""
    results, turn, end = [Result() for _ in sides], 0, time.monotonic() + seconds
    while turn < paired.MIN_PAIRS or time.monotonic() < end:
        paired.take_turn(turn, sides, results, measure)
        turn += 1
    return results


def request_costs(broker: callgrind.Counted) -> Readings:
    """Sends each kind of request one at a time, so that both brokers get the same requests."""
    partition = struct.pack(">i", 1) + wire.string("fetched") + struct.pack(">ii", 1, 0)
    fetch = struct.pack(">iiiib", -1, 0, 1, 1 << 20, 0) + partition + struct.pack(">qi", 0, 1 << 20)

    def produce(requests: int, records: int) -> None:
        batches = ["-n", requests * records, "--batch-records", records, "-s", 100, "--in-flight", 1]
        broker.tool("bench", "produce", "produced", *batches, "--acks", 1)

    def send_fetches(requests: int) -> None:
        for _ in range(requests):
            if len(wire.exchange(connection, FETCH, 4, fetch)) < 1_000_000:
                raise RuntimeError("a fetch returned less than 1 MB")

    loads: dict[str, tuple[int, Callable[[int], object]]] = {
        "Produce of 1 record": (400, lambda requests: produce(requests, 1)),
        "Produce of 100 records": (200, lambda requests: produce(requests, 100)),
        "Fetch of 1 MiB": (100, send_fetches),
        "Metadata": (400, lambda requests: [wire.metadata(connection, ["produced"]) for _ in range(requests)]),
    }
    with wire.connect(broker.address) as connection:
        return {
            f"{kind}, {INSTRUCTIONS}": broker.instructions_during(partial(load, requests)) / requests
            for kind, (requests, load) in loads.items()
        }


def record_costs(cluster: callgrind.Counted) -> Readings:
    load = ["bench", "latency", "produced", "--rate", REPLICATED_RATE, "--duration", f"{REPLICATED_SECONDS}s", "-s", 500]
    return {
        "loaded": cluster.instructions_during(lambda: cluster.tool(*load)),
        "idle": cluster.instructions_during(lambda: time.sleep(REPLICATED_SECONDS)),
    }


def per_record(costs: Result) -> Result:
    """Subtracts the work of an idle cluster, such as its heartbeats, which is half of the total at this rate."""
    (loaded,), (idle,) = costs.figures["loaded"], costs.figures["idle"]
    count = (loaded - idle) / (REPLICATED_RATE * REPLICATED_SECONDS)
    return Result(figures={f"record of 500 bytes, {INSTRUCTIONS}": [count]})


def broker_instructions(
    binaries: list[str], deployment: type[callgrind.Counted], costs: Callable[[callgrind.Counted], Readings]
) -> list[Result]:
    with ExitStack() as stack:
        sides = []
        for binary in binaries:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            side = stack.enter_context(deployment(brokers.Tools(binary), directory))
            # One client for both, so that only the broker differs.
            side.tools = brokers.Tools(binaries[0])
            side.create("produced")
            side.create("fetched")
            side.tool("bench", "produce", "fetched", "-n", 12_000, "-s", 100, "--batch-records", 100)
            sides.append(side)
        results = alternate(sides, costs, 0)
    # The broker's periodic tasks add to some of the runs, and nothing subtracts.
    return [Result(figures={figure: [min(counts)] for figure, counts in each.figures.items()}) for each in results]


def load_instructions(binaries: list[str], load: Load) -> list[Result]:
    with ExitStack() as stack:
        java = stack.enter_context(closing(JavaClient(brokers.Tools(binaries[0]))))

        clusters = []
        for binary in binaries:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            cluster = stack.enter_context(callgrind.CountedCluster(brokers.Tools(binary), directory))
            load.prepare(java, cluster)
            clusters.append(cluster)

        return alternate(clusters, partial(load.count, java), 0)


def tool_rates(binaries: list[str], tool: Tool, few: Orders, many: Orders, seconds: float) -> list[Result]:
    def measure(binary: str) -> Readings:
        startup, cost = tool.cost([binary], few), tool.cost([binary], many)
        cpu_seconds = max(cost.cpu_seconds - startup.cpu_seconds, 1e-6)
        return {RATE: (many.records - few.records) / cpu_seconds, "records/s": many.records / cost.seconds}

    return alternate(binaries, measure, seconds)


def tool_instructions(binaries: list[str], tool: Tool, few: Orders, many: Orders) -> list[Result]:
    def count(binary: str, orders: Orders) -> int:
        output = Path(orders.broker.directory, "counts")
        tool.cost([*callgrind.whole_process(output), binary], orders)
        return callgrind.total(output)

    counts = [(count(binary, many) - count(binary, few)) / (many.records - few.records) for binary in binaries]
    return [Result(figures={f"per record, {INSTRUCTIONS}": [each]}) for each in counts]


def topics_list(binaries: list[str], broker: brokers.Broker, seconds: float) -> list[Result]:
    def measure(binary: str) -> Readings:
        cost = cost_of([binary, "topics", "list", "-b", broker.address])
        return {LATENCY: cost.seconds * 1e3, "CPU time, µs": cost.cpu_seconds * 1e6}

    return alternate(binaries, measure, seconds)


def daemon_cpu(binaries: list[str], broker: brokers.Broker, seconds: float) -> list[Result]:
    topics = wide_cluster.fill(broker, DAEMON_PARTITIONS, DAEMON_GROUPS)
    with ExitStack() as stack:
        traffic = wide_cluster.Traffic(stack.enter_context(wire.connect(broker.address)), topics, DAEMON_GROUPS // 4)
        stack.enter_context(wide_cluster.again_and_again(traffic.advance, 2))
        daemons = [stack.enter_context(start_daemon(binary, broker.address)) for binary in binaries]
        picture = f"{daemons[0].cluster_path()}/picture"

        def window() -> list[float]:
            started, before = time.monotonic(), [daemon.cpu() for daemon in daemons]
            for second in range(1, DAEMON_WINDOW_SECONDS + 1):
                for daemon in daemons[:: -1 if second % 2 else 1]:
                    daemon.get(picture)
                    daemon.get("/metrics")
                time.sleep(max(0, started + second - time.monotonic()))
            elapsed = time.monotonic() - started
            return [(daemon.cpu() - cpu) / elapsed * 100 for daemon, cpu in zip(daemons, before, strict=True)]

        window()
        if any(daemon.get("/metrics").count(b"\nlogbus_group_lag_records{") < DAEMON_GROUPS for daemon in daemons):
            raise RuntimeError("a daemon does not report the lag of every group")
        windows = [window() for _ in range(max(paired.MIN_PAIRS + 2, int(seconds / DAEMON_WINDOW_SECONDS)))]
        return [
            Result(figures={CPU_SHARE: list(shares), "peak RSS, MB": [daemon.peak_mb()]})
            for daemon, shares in zip(daemons, zip(*windows, strict=True), strict=True)
        ]


def measure_rows(given: argparse.Namespace, directory: str) -> Iterator[tuple[str, list[Result]]]:
    binaries = [os.path.abspath(given.old), os.path.abspath(given.new)]
    if "broker" in given.rows:
        yield "broker", broker_instructions(binaries, callgrind.CountedLogbus, request_costs)
    if "replicated" in given.rows:
        yield "replicated", list(map(per_record, broker_instructions(binaries, callgrind.CountedCluster, record_costs)))
    for name, load in LOADS.items():
        if name in given.rows:
            yield name, load_instructions(binaries, load)

    with brokers.Logbus(brokers.Tools(given.old), directory, BROKER_CONFIGS) as broker:
        few, many = Orders(broker, FEW_RECORDS), Orders(broker, given.records)
        os.sync()
        for name, tool in TOOLS.items():
            if name in given.rows:
                for binary in binaries:
                    tool.verify(binary, few)
                if given.instructions:
                    yield name, tool_instructions(binaries, tool, few, many)
                else:
                    yield name, tool_rates(binaries, tool, few, many, given.seconds)
        if "topics-list" in given.rows:
            yield "topics-list", topics_list(binaries, broker, given.seconds / 2)
        # This row comes last, because its topics would slow the others down.
        if "daemon" in given.rows:
            yield "daemon", daemon_cpu(binaries, broker, given.seconds)


def differences(old: Result, new: Result, figure: str) -> list[float]:
    return [ours - theirs for ours, theirs in zip(new.figures[figure], old.figures[figure], strict=True)]


def is_surely_worse(old: Result, new: Result, figure: str) -> bool:
    if figure == LATENCY:
        return paired.interval(differences(old, new, figure))[0] > TOLERANCE_MS
    low, high = paired.interval(paired.ratios(new.figures[figure], old.figures[figure]))
    if figure == RATE:
        return high < 1 - TOLERANCE
    return figure.endswith((INSTRUCTIONS, CPU_SHARE)) and low > 1 + TOLERANCE


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", metavar="OLD")
    parser.add_argument("new", metavar="NEW")
    parser.add_argument("--rows", type=lambda text: text.split(","), default=DEFAULT_ROWS, help=", ".join(ROWS))
    parser.add_argument("--seconds", type=float, default=8, help="of each row, after six pairs (default: %(default)s)")
    parser.add_argument("--records", type=int, help=f"of each run (default: {RECORDS}, or {COUNTED_RECORDS} to count)")
    parser.add_argument("--instructions", action="store_true", help="count the tools' instructions; do not time them")
    given = parser.parse_args()
    if given.records is None:
        given.records = COUNTED_RECORDS if given.instructions else RECORDS
    if unknown := set(given.rows) - set(ROWS):
        parser.error(f"there is no row {', '.join(sorted(unknown))}; choose from {', '.join(ROWS)}")
    if given.records <= FEW_RECORDS:
        parser.error(f"--records must be more than {FEW_RECORDS}")
    for binary in (given.old, given.new):
        if not (os.path.isfile(binary) and os.access(binary, os.X_OK)):
            parser.error(f"{binary} is not an executable file")
    if (set(COUNTED_ROWS) & set(given.rows) or given.instructions) and not shutil.which("valgrind"):
        parser.error("counting instructions needs valgrind; install it, or select other rows")
    return given


def main() -> int:
    given, worse = parse_options(), []
    print(paired.header("new"), flush=True)
    with tempfile.TemporaryDirectory(prefix="logbus-bench-") as directory:
        isolate(directory)
        for name, (old, new) in measure_rows(given, directory):
            print(paired.table_rows(name, NAMES, [old, new], decimals=3), flush=True)
            if LATENCY in new.figures:
                added = paired.with_interval(differences(old, new, LATENCY), "{:+.1f}".format)
                print(f"| {name}: new minus old, ms | {added} | | | |", flush=True)
            worse += [f"{name}: {figure}" for figure in new.figures if is_surely_worse(old, new, figure)]
    for figure in worse:
        say(f"worse than its limit: {figure}")
    return 1 if worse else 0
