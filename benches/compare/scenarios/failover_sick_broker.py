"""The faults of `benches/run failover` that leave a broker running, but slow."""

import math
import tempfile
import time
from collections.abc import Callable

from benches.compare.scenarios.failover_under_load import choose_other_than_controller
from benches.compare.support import brokers, machine
from benches.compare.support.paired import Readings
from benches.compare.support.steady_clients import CLIENTS, PARTITIONS, TOPIC, Operation, SteadyClients
from tests.harness import Node, create_topic, wait_until
from tests.harness.isolated.cluster import IsolatedCluster
from tests.harness.isolated.namespaces import call_isolated
from tests.harness.isolated.setting import PACKET_LOSS, SLOW_SYNCS, THROTTLED, Setting
from tests.harness.isolated.sickness import PacketLoss, Sickness, Throttle
from tests.harness.isolated.slow_writes import SlowSyncs

TITLES = {SLOW_SYNCS: "Syncs take 2 s", THROTTLED: "Paused 80% of the time", PACKET_LOSS: "25% packet loss"}
FAULTS: dict[str, Callable[[IsolatedCluster, Node], Sickness]] = {
    SLOW_SYNCS: lambda _, node: SlowSyncs(node.pid, node.data_dir, seconds=2),
    THROTTLED: lambda _, node: Throttle(node.pid),
    PACKET_LOSS: lambda cluster, node: PacketLoss(cluster.site.network, node.id),
}

WARM_UP_SECONDS = 10
GRACE_SECONDS = 10
WINDOW_SECONDS = 15
# A commit or transaction that takes longer has not succeeded.
TIMEOUT_SECONDS = 5
MAX_DRAIN_SECONDS = 15


def in_window(operations: list[Operation], since: float) -> list[Operation]:
    return [operation for operation in operations if since <= operation.due < since + WINDOW_SECONDS]


def p99_ms(writes: list[Operation]) -> float:
    return 1000 * sorted(write.seconds for write in writes)[len(writes) * 99 // 100]


def successes(operations: list[Operation]) -> float:
    """Returns a percentage. Each client has one turn per second, and misses it if its last operation still waits."""
    return 100 * sum(operation.seconds <= TIMEOUT_SECONDS for operation in operations) / (CLIENTS * WINDOW_SECONDS)


def measure_fault(cluster: IsolatedCluster, fault: str) -> Readings:
    with SteadyClients(cluster.bootstrap) as clients:
        wait_until("all replicas are in sync", cluster.is_in_sync)
        time.sleep(WARM_UP_SECONDS)
        node = choose_other_than_controller(cluster)
        before = time.monotonic()
        # The last writes of this window must end before the fault.
        time.sleep(WINDOW_SECONDS + 1)

        with FAULTS[fault](cluster, node) as sickness:
            after = time.monotonic() + GRACE_SECONDS
            time.sleep(GRACE_SECONDS + WINDOW_SECONDS + 1)

            # The fault goes on, so that its end shortens no wait.
            operations = in_window([*clients.writes, *clients.commits, *clients.transactions], after)
            deadline = time.monotonic() + MAX_DRAIN_SECONDS
            while time.monotonic() < deadline and any(operation.seconds == math.inf for operation in operations):
                time.sleep(0.2)

            readings = {
                "p99 before, ms": p99_ms(in_window(clients.writes, before)),
                "p99 after, ms": p99_ms(in_window(clients.writes, after)),
                "Offset commits, %": successes(in_window(clients.commits, after)),
                "Transactions, %": successes(in_window(clients.transactions, after)),
            }

    assert sickness.took_effect, f"the fault {fault} had no effect on {node.name}"
    return readings


def measure_cluster(fault: str, logbus: str | None, tools: str, home: str) -> Readings:
    machine.raise_file_limit()
    jvm = brokers.Tools(tools).java(*brokers.KAFKA_HEAP, *brokers.KAFKA_JVM)

    with IsolatedCluster(Setting(), logbus=logbus, jvm=jvm, home=home) as cluster:
        create_topic(tools, cluster.brokers[0].address, TOPIC, PARTITIONS, {"min.insync.replicas": 2}, replicas=3)
        readings = measure_fault(cluster, fault)
        assert not cluster.crashes(), cluster.crashes()
    return readings


def measure(fault: str, logbus: str | None, tools: str) -> Readings:
    """Runs a fault once, on a new cluster of this binary or else of Apache Kafka."""
    with tempfile.TemporaryDirectory(prefix="logbus-failover-") as home:
        return call_isolated(measure_cluster, fault, logbus, tools, home)
