"""Compares two logbus binaries on a cluster with 200 healthy groups that commit 2,000 offsets a second.

    benches/run busy-cluster OLD NEW

health   The bytes that `logbus health` downloads. No group is in doubt.
daemon   The CPU time of `logbus admin` with a scrape every five seconds. Both daemons run at once.

The broker runs OLD. A ratio is NEW divided by OLD, with its 95% confidence interval.
"""

import argparse
import os
import subprocess
import time
from contextlib import ExitStack

from benches.compare.support import paired
from benches.compare.support.daemon import start_daemon
from benches.compare.support.paired import Readings, Result
from benches.compare.support.progress import say
from tests.harness import Cluster, LogbusCluster, busy_groups, isolate, wait_until
from tests.harness.busy_groups import BusyGroups
from tests.harness.link import Link

NAMES = ("old", "new")
COMMIT_SECONDS = 2
SCRAPE_SECONDS = 5


def health_downloads(binaries: list[str], cluster: Cluster) -> list[Result]:
    # A delay would let a timeout cut a download short.
    with Link(cluster, round_trip_ms=0) as link:
        client_file = cluster.home / "link.properties"
        client_file.write_text(link.properties())
        options = ["--disk", "100", "--p99", "1h", "-b", link.bootstrap, "--command-config", str(client_file)]

        def measure(binary: str) -> Readings:
            before = link.bytes_down
            done = subprocess.run([binary, "health", *options], capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise RuntimeError(f"{binary} health exited with {done.returncode}:\n{done.stdout}{done.stderr}")
            return {"downloaded, kB": (link.bytes_down - before) / 1e3}

        results = [Result() for _ in binaries]
        for turn in range(paired.MIN_PAIRS):
            paired.take_turn(turn, binaries, results, measure)
        return results


def daemon_cpu(binaries: list[str], cluster: Cluster, window_seconds: int) -> list[Result]:
    with ExitStack() as stack:
        daemons = [stack.enter_context(start_daemon(binary, cluster.bootstrap)) for binary in binaries]

        def window() -> list[float]:
            started = time.monotonic()
            before = [daemon.cpu() for daemon in daemons]
            while time.monotonic() < started + window_seconds:
                time.sleep(SCRAPE_SECONDS)
                for daemon in daemons:
                    daemon.get("/metrics")
            elapsed = time.monotonic() - started
            return [(daemon.cpu() - cpu) / elapsed * 100 for daemon, cpu in zip(daemons, before, strict=True)]

        def are_all_groups_reported() -> bool:
            counts = [daemon.get("/metrics").count(b"\nlogbus_group_lag_records{") for daemon in daemons]
            return min(counts) == len(busy_groups.GROUPS)

        wait_until("both daemons report every group", are_all_groups_reported, pause=1)
        windows = [window() for _ in range(paired.MIN_PAIRS)]

    # Work that is done once a minute or less often falls into few windows, so a median would leave it out.
    return [
        Result(figures={"% of a core, by window": list(shares), "% of a core, in all": [sum(shares) / len(shares)]})
        for shares in zip(*windows, strict=True)
    ]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", metavar="OLD", type=os.path.abspath)
    parser.add_argument("new", metavar="NEW", type=os.path.abspath)
    parser.add_argument("--window", type=int, default=30, help="seconds in each of six windows (default: %(default)s)")
    given = parser.parse_args()
    binaries = [given.old, given.new]

    with LogbusCluster(given.old, nodes=1, configs=busy_groups.BROKER_CONFIGS) as cluster:
        isolate(cluster.home)
        with BusyGroups(given.old, cluster, COMMIT_SECONDS) as groups:
            say("measuring the daemons")
            print(paired.header("new"), flush=True)
            print(paired.table_rows("daemon", NAMES, daemon_cpu(binaries, cluster, given.window), decimals=3), flush=True)

            wait_until("the groups have filled the history", lambda: groups.commits > busy_groups.HISTORY_BUDGET, 600)
            say(f"measuring health after {groups.commits:,} commits")
            print(paired.table_rows("health", NAMES, health_downloads(binaries, cluster), decimals=3), flush=True)
    return 0
