"""Measures how long three nodes with slow syncs take to acknowledge one record in each of many partitions.

    benches/run slow-syncs target/release/logbus
    benches/run slow-syncs OLD NEW --partitions 300 --sync-ms 2

Every partition has three replicas, and each leader gets one request with acks=all. strace delays every fsync, fdatasync
and syncfs, and lets them overlap, as a network disk does. Nothing else should run meanwhile.
"""

import argparse
import os
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import repeat

from benches.compare.support import brokers, paired
from benches.compare.support.wide_cluster import produce_to
from tests.harness import LogbusCluster, create_topic, wait_until

TOPIC = "wide"
SYNC_CALLS = "fsync,fdatasync,syncfs"
MAX_WAIT_SECONDS = 600
# The first writes create each replica's files.
WARM_UP_WRITES = 3


def slow_cluster(binary: str, sync_ms: int) -> LogbusCluster:
    # Releases before 0.9.0 do not sync by default.
    cluster = LogbusCluster(binary, cheap=False, configs=brokers.REPLICATED | {"log.flush.interval.messages": "1"})
    delay = f"--inject={SYNC_CALLS}:delay_enter={sync_ms}ms"
    for node in cluster.brokers:
        node.wrapper = ["strace", "-Df", "--seccomp-bpf", "--output=/dev/null", f"--trace={SYNC_CALLS}", delay]
    return cluster


def create(cluster: LogbusCluster, binary: str, partitions: int) -> None:
    create_topic(binary, cluster.brokers[0].address, TOPIC, partitions)

    def is_in_sync() -> bool:
        states = cluster.metadata(topics=[TOPIC]).topics.get(TOPIC, {})
        return sum(len(state.isr) == 3 for state in states.values()) == partitions

    wait_until("all replicas are in sync", is_in_sync, MAX_WAIT_SECONDS)
    for _ in range(WARM_UP_WRITES):
        wait_until("all partitions are writable", lambda: write_to_all(cluster)[0] == partitions, MAX_WAIT_SECONDS)


def write_to_all(cluster: LogbusCluster) -> tuple[int, float]:
    """Returns the number of acknowledged records, and the seconds until the last response."""
    by_leader: dict[str, list[int]] = defaultdict(list)
    for index, state in cluster.metadata(topics=[TOPIC]).topics[TOPIC].items():
        by_leader[cluster.nodes[state.leader].address].append(index)

    began = time.monotonic()
    with ThreadPoolExecutor(len(by_leader)) as pool:
        offsets = list(pool.map(produce_to, by_leader.keys(), repeat(TOPIC), by_leader.values()))
    return sum(map(len, offsets)), time.monotonic() - began


def measure(cluster: LogbusCluster, partitions: int) -> paired.Readings:
    os.sync()
    acknowledged, seconds = write_to_all(cluster)
    if acknowledged < partitions:
        raise SystemExit(f"only {acknowledged} of {partitions} records were acknowledged")
    return {"ms": seconds * 1e3}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binaries", nargs="+", type=os.path.abspath, help="the last is compared with the others")
    parser.add_argument("--partitions", type=int, default=1000, help="(default: 1,000)")
    parser.add_argument("--sync-ms", type=int, default=10, help="the delay of each sync (default: %(default)s)")
    parser.add_argument("--runs", type=int, default=8, help="of each binary (default: %(default)s)")
    given = parser.parse_args()

    with ExitStack() as stack:
        clusters = [stack.enter_context(slow_cluster(binary, given.sync_ms)) for binary in given.binaries]
        for cluster, binary in zip(clusters, given.binaries, strict=True):
            create(cluster, binary, given.partitions)

        results = [paired.Result() for _ in clusters]
        for turn in range(given.runs):
            paired.take_turn(turn, clusters, results, lambda cluster: measure(cluster, given.partitions))

    print(paired.header(given.binaries[-1]))
    print(paired.table_rows(f"{given.partitions:,} partitions, syncs of {given.sync_ms} ms", given.binaries, results))
    return 0
