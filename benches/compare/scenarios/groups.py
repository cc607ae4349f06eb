"""Measures consumer groups and share groups on logbus and on Apache Kafka, with franz-go clients.

    benches/run groups                                                           about five minutes
    benches/run groups --members 10 --records 100000 --groups 500 --rounds 1     a rehearsal

settle   Members join a new consumer group at once, until each has its ten partitions. They fetch no records.
share    Four members of a new share group read and accept records of 100 bytes from eight partitions.
groups   One coordinator of three nodes has all groups, each with a member and ten offsets, and is then killed.
         The load time starts when a node first returns the new coordinator, and ends when that one serves offsets.

settle and share run on one node. Their figures are medians, after a round that warms up the JVM.
The figures are JSON on stdout. The exit code is 1 if one misses its target.
"""

import argparse
import json
import socket
import statistics
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from benches.compare.support import brokers, machine
from benches.compare.support.deployments import CLASSES, Deployment
from benches.compare.support.progress import say
from tests.harness import isolate, run, wire
from tests.harness.programs import go_program

LOAD = Path(__file__).resolve().parent / "group_load"
OFFSET_FETCH, FIND_COORDINATOR = 9, 10
PARTITIONS_PER_MEMBER = 10
SHARE_MEMBERS, SHARE_PARTITIONS = 4, 8
# Settling takes a whole number of heartbeat intervals, so two equally fast brokers differ by noise.
SETTLE_TOLERANCE = 1.02
THREE_NODES = {
    "offsets.topic.num.partitions": "1",
    # The members send no heartbeats after they have joined.
    "group.consumer.session.timeout.ms": "600000",
    "group.consumer.max.session.timeout.ms": "600000",
}

Figures = dict[str, float]


class Cost(NamedTuple):
    seconds: float
    broker_cpu_seconds: float


def load(broker: brokers.Broker, command: str, *arguments: object) -> Cost:
    """Runs a command of the Go program, and returns the cost of its measured part."""
    words = [*go_program(LOAD), command, broker.address, *map(str, arguments)]
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as client:
        assert client.stdout
        samples = {line.strip(): (time.monotonic(), broker.cpu()) for line in client.stdout}
    if client.returncode != 0:
        raise RuntimeError(f"{' '.join(words)} exited with {client.returncode}")
    return Cost(*(end - start for start, end in zip(samples["started"], samples["finished"])))


def median_cost(measure: Callable[[str], Cost], prefix: str, rounds: int) -> Cost:
    costs = [measure(f"{prefix}-{number}") for number in range(1 + rounds)][1:]
    return Cost(*map(statistics.median, zip(*costs)))


def settle(broker: brokers.Broker, members: int, rounds: int) -> Figures:
    partitions = members * PARTITIONS_PER_MEMBER
    broker.create("wide", partitions)
    cost = median_cost(lambda group: load(broker, "settle", "wide", group, members, partitions), "settle", rounds)
    return {"settle: time, s": cost.seconds, "settle: broker CPU, s": cost.broker_cpu_seconds}


def share(broker: brokers.Broker, records: int, rounds: int) -> Figures:
    logbus, bootstrap = broker.tools.logbus, ["--bootstrap-server", broker.address]
    broker.create("queue", SHARE_PARTITIONS)
    lines = f"{0:0100}\n" * (records // SHARE_PARTITIONS)
    for partition in range(SHARE_PARTITIONS):
        # The default batch size of the Java producer.
        run(logbus, "produce", "queue", "-p", str(partition), "--batch-size", "16KiB", *bootstrap, stdin=lines)
    records -= records % SHARE_PARTITIONS

    def measure(group: str) -> Cost:
        # With a short heartbeat interval, all members get their partitions at about the same time.
        configs = "share.auto.offset.reset=earliest,share.heartbeat.interval.ms=100,share.assignment.interval.ms=0"
        run(logbus, "kafka-configs", "--alter", "--group", group, "--add-config", configs, *bootstrap)
        return load(broker, "share", "queue", group, SHARE_MEMBERS, records)

    cost = median_cost(measure, "share", rounds)
    return {
        "share: records/s": records / cost.seconds,
        "share: broker CPU per million records, s": cost.broker_cpu_seconds / records * 1e6,
    }


def coordinator_port(sock: socket.socket, group: str) -> int | None:
    response = wire.exchange(sock, FIND_COORDINATOR, 0, wire.string(group))
    return struct.unpack(">i", response[-4:])[0] if response[:2] == b"\0\0" else None


def serves_offset(sock: socket.socket, group: str) -> bool:
    """Returns whether a node responds with the offset 0 that the group has committed for partition 0."""
    request = wire.string(group) + struct.pack(">i", 1) + wire.string("narrow") + struct.pack(">ii", 1, 0)
    return wire.exchange(sock, OFFSET_FETCH, 2, request).endswith(struct.pack(">iqhhh", 0, 0, 0, 0, 0))


def fail_over(cluster: brokers.Broker, group: str) -> Figures:
    nodes = {node.port: node for node in cluster.nodes}
    with ExitStack() as stack:
        sockets = {port: stack.enter_context(wire.connect(node.address)) for port, node in nodes.items()}
        (old,) = (port for port, sock in sockets.items() if serves_offset(sock, group))
        nodes[old].kill()
        del sockets[old]
        killed, elected = time.monotonic(), None
        while (now := time.monotonic()) < killed + 120:
            if elected is None and any(coordinator_port(sock, group) in sockets for sock in sockets.values()):
                elected = now
            if any(serves_offset(sock, group) for sock in sockets.values()):
                served = time.monotonic()
                return {
                    "groups: load time, s": served - (elected or now),
                    "groups: time since the kill, s": served - killed,
                }
            time.sleep(0.005)
    raise RuntimeError(f"{cluster.title}: no node serves the offsets of {group} two minutes after the kill")


def many_groups(cluster: brokers.Broker, count: int) -> Figures:
    cluster.create("narrow", PARTITIONS_PER_MEMBER)
    load(cluster, "fill", "narrow", "first-", 1, PARTITIONS_PER_MEMBER)
    before = [machine.memory_bytes(node.pid)[0] for node in cluster.nodes]
    load(cluster, "fill", "narrow", "group-", count, PARTITIONS_PER_MEMBER)
    growth = max(machine.memory_bytes(node.pid)[0] - rss for node, rss in zip(cluster.nodes, before))
    figures = {"groups: RSS growth of a node, MB": growth / 1e6, **fail_over(cluster, f"group-{count - 1}")}
    survivors = ",".join(node.address for node in cluster.nodes if node.running)
    listed = run(cluster.tools.logbus, "kafka-consumer-groups", "--list", "--state", "--bootstrap-server", survivors)
    if (stable := listed.split().count("Stable")) != count + 1:
        raise RuntimeError(f"{cluster.title}: {stable} of {count + 1} groups are stable after the failover")
    return figures


def measure_all(name: str, given: argparse.Namespace) -> Figures:
    tools = brokers.Tools(given.logbus)
    figures: Figures = {}
    config = {"group.share.min.heartbeat.interval.ms": "100"}
    for case in given.cases:
        say(f"{name}: {case}")
        with tempfile.TemporaryDirectory(prefix="groups-") as directory:
            isolate(directory)
            if case == "groups":
                with CLASSES[Deployment.THREE_NODES][name](tools, directory, THREE_NODES) as cluster:
                    figures |= many_groups(cluster, given.groups)
            else:
                with CLASSES[Deployment.ONE_NODE][name](tools, directory, config) as broker:
                    measure, size = (settle, given.members) if case == "settle" else (share, given.records)
                    figures |= measure(broker, size, given.rounds)
    return {figure: round(value, 3) for figure, value in figures.items()}


def missed_targets(ours: Figures, kafka: Figures) -> list[str]:
    targets: dict[str, tuple[str, Callable[[float, float], bool]]] = {
        "settle: time, s": ("no more than Kafka's", lambda ours, kafka: ours <= kafka * SETTLE_TOLERANCE),
        "settle: broker CPU, s": ("half of Kafka's", lambda ours, kafka: ours <= kafka / 2),
        "share: records/s": ("1.5 times Kafka's", lambda ours, kafka: ours >= kafka * 1.5),
        "share: broker CPU per million records, s": ("half of Kafka's", lambda ours, kafka: ours <= kafka / 2),
        "groups: RSS growth of a node, MB": ("100", lambda ours, _: ours <= 100),
        "groups: load time, s": ("1", lambda ours, _: ours <= 1),
    }
    return [
        f"{figure} is {ours[figure]}, and the target is {target}"
        for figure, (target, is_met) in targets.items()
        if figure in ours and not is_met(ours[figure], kafka[figure])
    ]


def main() -> int:
    cases = ["settle", "share", "groups"]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--cases", nargs="+", choices=cases, default=cases)
    parser.add_argument("--members", type=int, default=100, help="members of the group that settles")
    parser.add_argument("--records", type=int, default=4_000_000, help="records that the share group reads")
    parser.add_argument("--groups", type=int, default=10_000, help="groups that fail over")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--kafka", action="store_true", help="measure only Apache Kafka, and check no targets")
    given = parser.parse_args()
    names = ["kafka-tuned"] if given.kafka else ["logbus", "kafka-tuned"]
    figures = {name: measure_all(name, given) for name in names}
    print(json.dumps(figures, indent=2), flush=True)
    missed = [] if given.kafka else missed_targets(figures["logbus"], figures["kafka-tuned"])
    for target in missed:
        say(f"missed: {target}")
    return 1 if missed else 0
