"""Checks that a cluster which is only busy, or slow everywhere, changes no ISR. It needs root.

    benches/run saturation target/release/logbus               # about twelve minutes
    benches/run saturation target/release/logbus --minutes 1

Three combined nodes with default timeouts get as many small and large writes with acks=all as they can take. After
--minutes, every sync of every node also takes two seconds. The load then goes on for a while with healthy disks.
The exit code is 1 if the metadata log has any change of an ISR or a leader. The data takes about 4 GB.
"""

import argparse
import contextlib
import os
import subprocess
import tempfile
import time
from pathlib import Path

from benches.compare.support import machine
from benches.compare.support.progress import say
from tests.harness import create_topic, wait_until
from tests.harness.isolated.cluster import IsolatedCluster
from tests.harness.isolated.namespaces import call_isolated
from tests.harness.isolated.saturation import TOPIC_CONFIGS, Saturation
from tests.harness.isolated.setting import Setting
from tests.harness.isolated.slow_writes import SlowSyncs

TOPIC = "busy"
PARTITIONS = 24
# The small writes use up the CPUs, and the large ones the disk.
VALUE_SIZES = (1 << 10, 1 << 10, 16 << 10, 512 << 10)
PROMPT_RETENTION = {"log.retention.check.interval.ms": "1000", "log.initial.task.delay.ms": "0"}
SYNC_SECONDS = 2
AFTERMATH_SECONDS = 15
POLL_SECONDS = 5


def partition_changes(cluster: IsolatedCluster, binary: str) -> list[str]:
    """Returns the changes of ISRs and leaders from the metadata log. Polls of Metadata could miss a short one."""
    segments = sorted((cluster.active_controller().data_dir / "__cluster_metadata-0").glob("*.log"))
    command = [binary, "kafka-dump-log", "--cluster-metadata-decoder", "--files", ",".join(map(str, segments))]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    assert any("PARTITION_RECORD" in line for line in lines), "the metadata log lacks the topic's creation"

    changes = (line.partition("payload: ")[2] for line in lines if "PARTITION_CHANGE_RECORD" in line)
    return [change for change in changes if '"isr"' in change or '"leader"' in change]


def idle_cpu_seconds() -> float:
    """Returns the time for which the average core was idle or waited for a disk."""
    idle, waiting = map(int, Path("/proc/stat").read_text().split()[4:6])
    return (idle + waiting) / os.sysconf("SC_CLK_TCK") / (os.cpu_count() or 1)


def hold(cluster: IsolatedCluster, binary: str, load: Saturation, phase: str, seconds: float) -> list[str]:
    """Keeps the load on for a phase, and returns the first changes that it sees."""
    earlier = len(partition_changes(cluster, binary))
    writes = load.acknowledged_writes
    size = load.acknowledged_bytes
    idle = idle_cpu_seconds()
    began = time.monotonic()

    changes: list[str] = []
    while not changes and time.monotonic() - began < seconds:
        time.sleep(POLL_SECONDS)
        changes = partition_changes(cluster, binary)[earlier:]

    elapsed = time.monotonic() - began
    say(
        f"{phase} for {elapsed:.0f} s: {(load.acknowledged_writes - writes) / elapsed:,.0f} writes/s, "
        f"{(load.acknowledged_bytes - size) / elapsed / 1e6:.1f} MB/s, "
        f"CPUs {1 - (idle_cpu_seconds() - idle) / elapsed:.0%} busy, {len(changes)} changes"
    )
    assert changes or load.acknowledged_writes > writes, "the cluster acknowledges no writes"
    return changes


def play_phases(cluster: IsolatedCluster, load: Saturation, given: argparse.Namespace) -> None:
    """Ends early once a partition has changed."""
    if hold(cluster, given.binary, load, "Saturated", 60 * given.minutes):
        return

    faults = [SlowSyncs(node.pid, node.data_dir, seconds=SYNC_SECONDS) for node in cluster.brokers]
    with contextlib.ExitStack() as stack:
        for fault in faults:
            stack.enter_context(fault)
        if hold(cluster, given.binary, load, "All disks slow", given.slow_seconds):
            return
    assert all(fault.took_effect for fault in faults), "no sync of a node was delayed"

    hold(cluster, given.binary, load, "Disks healthy again", AFTERMATH_SECONDS)


def saturate(given: argparse.Namespace, home: str) -> list[str]:
    """Returns the changes of partitions, and what the nodes have logged about them."""
    machine.raise_file_limit()
    with IsolatedCluster(Setting(), logbus=given.binary, configs=PROMPT_RETENTION, home=home) as cluster:
        configs = {"min.insync.replicas": 2, **TOPIC_CONFIGS}
        create_topic(given.binary, cluster.brokers[0].address, TOPIC, PARTITIONS, configs, replicas=3)
        wait_until("all replicas are in sync", cluster.is_in_sync)
        earlier = len(partition_changes(cluster, given.binary))

        leaders = {index: state.leader for index, state in cluster.metadata().topics[TOPIC].items()}
        with Saturation(TOPIC, leaders, VALUE_SIZES) as load:
            play_phases(cluster, load, given)
        assert not cluster.crashes(), cluster.crashes()

        changes = partition_changes(cluster, given.binary)[earlier:]
        return [*changes[:5], *(f"{node.name}:\n{node.log_tail()}" for node in cluster.brokers)] if changes else []


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=os.path.abspath)
    parser.add_argument("--minutes", type=float, default=10, help="of load alone (default: %(default)s)")
    parser.add_argument("--slow-seconds", type=float, default=60, help="of slow disks (default: %(default)s)")
    given = parser.parse_args()

    with tempfile.TemporaryDirectory(prefix="logbus-saturation-") as home:
        report = call_isolated(saturate, given, home)

    print(*report, "An ISR or a leader changed." if report else "No ISR changed.", sep="\n")
    return int(bool(report))
