"""Measures the CPU time, memory and response times of `logbus admin`, on a small cluster and on a large one.

    benches/run admin                                                 40,000 partitions, 2,000 groups: ten minutes
    benches/run admin /api/clusters /metrics                          also the response times of these paths
    benches/run admin --partitions 4000 --groups 200 --seconds 30     a rehearsal
    benches/run admin -- --exporters none                             options for the daemon

The figures are JSON on stdout. The exit code is 1 if one misses its target. `make release` builds the binary.
"""

import argparse
import json
import statistics
import sys
import tempfile
import time

from benches.compare.support import brokers, wide_cluster
from benches.compare.support.daemon import Daemon, start_daemon
from benches.compare.support.progress import say
from tests.harness import wire

SCRAPE_SECONDS = 15
# How often the active groups commit. This is the default of auto.commit.interval.ms.
COMMIT_SECONDS = 5
TARGETS = {"idle: peak RSS, MB": 30, "large: CPU, % of a core": 10, "large: peak RSS, MB": 150}
RESPONSE_TARGET_MS = 1_000


def scrape_for(daemon: Daemon, seconds: float, groups: int) -> dict[str, float]:
    """Scrapes like Prometheus. A scrape without the lag of every group is an error, because it would cost less."""
    started, cpu, times, size = time.monotonic(), daemon.cpu(), [], 0
    for number in range(1, max(1, round(seconds / SCRAPE_SECONDS)) + 1):
        time.sleep(max(0.0, started + number * SCRAPE_SECONDS - time.monotonic()))
        sent = time.monotonic()
        body = daemon.get("/metrics")
        times.append(time.monotonic() - sent)
        size, found = len(body), body.count(b"\nlogbus_group_lag_records{")
        if found < groups:
            raise RuntimeError(f"a scrape has the lag of only {found} of {groups} groups")
    share = (daemon.cpu() - cpu) / (time.monotonic() - started)
    return {
        "CPU, % of a core": round(share * 100, 2),
        "peak RSS, MB": daemon.peak_mb(),
        "scrape, ms": round(statistics.median(times) * 1e3),
        "scrape, MB": round(size / 1e6, 2),
    }


def response_times(daemon: Daemon, paths: list[str]) -> dict[str, float]:
    """Returns the slowest of five responses for each path. The first request counts, because a user waits for it."""
    figures: dict[str, float] = {}
    for path in paths:
        times = []
        for _ in range(5):
            sent = time.monotonic()
            daemon.get(path)
            times.append(time.monotonic() - sent)
            time.sleep(1)
        figures[f"GET {path}: slowest, ms"] = round(max(times) * 1e3)
    return figures | {"after these requests: peak RSS, MB": daemon.peak_mb()} if paths else {}


def measure(given: argparse.Namespace, options: list[str], node: brokers.Logbus) -> dict[str, float]:
    node.create("small", 12)
    with start_daemon(given.logbus, node.address, *options) as daemon:
        idle = scrape_for(daemon, min(given.seconds, 60), 0)
    figures = {f"idle: {name}": value for name, value in idle.items()}
    topics = wide_cluster.fill(node, given.partitions, given.groups)
    with wire.connect(node.address) as sock:
        traffic = wide_cluster.Traffic(sock, topics, given.groups * given.active // 100)
        with (
            wide_cluster.again_and_again(traffic.advance, COMMIT_SECONDS),
            start_daemon(given.logbus, node.address, *options) as daemon,
        ):
            time.sleep(SCRAPE_SECONDS)
            large = scrape_for(daemon, given.seconds, given.groups)
            figures |= {f"large: {name}": value for name, value in large.items()}
            figures |= response_times(daemon, given.paths)
    return figures | {"large: commits of each active group": traffic.offset}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("paths", nargs="*", metavar="PATH", help="paths whose response time is measured")
    parser.add_argument("--partitions", type=int, default=40_000)
    parser.add_argument("--groups", type=int, default=2_000)
    parser.add_argument("--active", type=int, default=25, metavar="PERCENT", help="groups that keep committing")
    parser.add_argument("--seconds", type=float, default=360, help="how long the large cluster is scraped")
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--broker", metavar="LOGBUS", help="another binary for the broker")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    given = parser.parse_args(sys.argv[1:split])
    tools = brokers.Tools(given.broker or given.logbus)
    with tempfile.TemporaryDirectory(prefix="admin-") as directory, brokers.Logbus(tools, directory) as node:
        figures = measure(given, sys.argv[split + 1 :], node)
    print(json.dumps(figures, indent=2), flush=True)
    targets = TARGETS | {name: RESPONSE_TARGET_MS for name in figures if name.startswith("GET ")}
    missed = [name for name, target in targets.items() if figures[name] > target]
    for name in missed:
        say(f"missed: {name} is {figures[name]}, and the target is {targets[name]}")
    return 1 if missed else 0
