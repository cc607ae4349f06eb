"""Measures the time from the start after a crash of all three nodes until every partition accepts a write.

    benches/run recovery OLD NEW
    benches/run recovery OLD NEW --partitions 100 --runs 1    # a rehearsal

Every partition has three replicas and a record. All nodes are killed at once, so no replica is known to be complete,
and the controller must choose each leader. A write has acks=all and min.insync.replicas=2. Each run has a new cluster,
and the binaries take turns. Nothing else should run meanwhile.
"""

import argparse
import os
import signal
import statistics
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from itertools import repeat
from pathlib import Path

from benches.compare.support import brokers, paired
from benches.compare.support.progress import say
from benches.compare.support.wide_cluster import produce_to
from tests.harness import LogbusCluster, create_topic, wait_until, wire

TOPIC = "crashed"
LEADERS, WRITABLE = "all have a leader, s", "all are writable, s"
# A real crash invalidates this checkpoint, because the machine then has a new boot ID.
UNSYNCED_CHECKPOINT = "logbus-written-offset-checkpoint"
POLL_SECONDS = 0.2
MAX_WAIT_SECONDS = 900


def partition_states(cluster: LogbusCluster) -> dict[int, wire.PartitionState]:
    """Returns nothing while the broker refuses connections."""
    try:
        return cluster.metadata(topics=[TOPIC]).topics.get(TOPIC, {})
    except OSError:
        return {}


def write_to_all(cluster: LogbusCluster, partitions: int, min_offset: int) -> paired.Readings:
    """Writes to each partition as soon as it has a leader and two in-sync replicas, and returns how long that took."""
    began = time.monotonic()
    readings: paired.Readings = {}
    unwritten = set(range(partitions))

    def write_the_rest() -> bool:
        for node in cluster.brokers:
            node.check_alive()
        states = partition_states(cluster)
        # A starting broker may still report the leaders from before the crash, so the last change counts.
        if len(states) < partitions or any(state.leader < 0 for state in states.values()):
            readings.pop(LEADERS, None)
        else:
            readings.setdefault(LEADERS, time.monotonic() - began)
        by_leader: dict[str, list[int]] = defaultdict(list)
        for index in sorted(unwritten.intersection(states)):
            if states[index].leader >= 0 and len(states[index].isr) >= 2:
                by_leader[cluster.nodes[states[index].leader].address].append(index)
        with ThreadPoolExecutor(len(cluster.brokers)) as pool:
            for offsets in pool.map(produce_to, by_leader.keys(), repeat(TOPIC), by_leader.values()):
                if emptied := [index for index, offset in offsets.items() if offset < min_offset]:
                    raise SystemExit(f"{TOPIC}-{emptied[0]} lost its record in the crash")
                unwritten.difference_update(offsets)
        return not unwritten

    wait_until("all partitions are writable", write_the_rest, MAX_WAIT_SECONDS, POLL_SECONDS)
    readings[WRITABLE] = time.monotonic() - began
    readings.setdefault(LEADERS, readings[WRITABLE])
    return readings


def crash(cluster: LogbusCluster) -> None:
    # Paused nodes cannot react to the first kill.
    for node in cluster.brokers:
        node.send_signal(signal.SIGSTOP)
    for node in cluster.brokers:
        node.kill()
        Path(node.data_dir, UNSYNCED_CHECKPOINT).unlink(missing_ok=True)


def measure(binary: str, partitions: int) -> paired.Readings:
    with LogbusCluster(binary, cheap=False, configs=brokers.REPLICATED) as cluster:
        create_topic(binary, cluster.brokers[0].address, TOPIC, partitions)
        write_to_all(cluster, partitions, min_offset=0)

        def is_in_sync() -> bool:
            return sum(len(state.isr) == 3 for state in partition_states(cluster).values()) == partitions

        wait_until("all replicas are in sync", is_in_sync, MAX_WAIT_SECONDS)
        crash(cluster)
        # Otherwise the recovery would compete with the writeback of the new directories.
        os.sync()
        for node in cluster.brokers:
            node.start()
        readings = write_to_all(cluster, partitions, min_offset=1)
    say(f"{binary}: all writable after {readings[WRITABLE]:.1f} s")
    return readings


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", type=os.path.abspath, help="the binary to compare with")
    parser.add_argument("new", type=os.path.abspath, help="the binary under test")
    parser.add_argument("--partitions", type=int, default=10_000, help="(default: 10,000)")
    parser.add_argument("--runs", type=int, default=paired.MIN_PAIRS, help="of each binary (default: %(default)s)")
    given = parser.parse_args()
    results = [paired.Result(), paired.Result()]
    for turn in range(given.runs):
        paired.take_turn(turn, [given.old, given.new], results, lambda binary: measure(binary, given.partitions))
    print(paired.header("new"))
    print(paired.table_rows(f"{given.partitions:,} partitions", ["old", "new"], results))
    old, new = (result.figures[WRITABLE] for result in results)
    delay = statistics.median(after - before for before, after in zip(old, new, strict=True))
    print(f"\nMedian difference until all are writable, new minus old: {delay:+.1f} s")
    return 0
