"""A secured three-broker cluster with the fixtures that the rows read, and a daemon."""

import json
import threading
import time
import zlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from datetime import datetime
from pathlib import Path

import confluent_kafka as ck

from tests.harness import Cluster, Node
from tests.harness.flights import flight_records

from .daemon import Daemon
from .oracle import Oracle, Record, wait_until

LIMITED_USER = "app"
# These have the limited user's ACLs. Each is used by one row, which counts its denials in the brokers' logs.
CONSOLE_USER, DAEMON_USER = "console", "daemon"
USER_WITHOUT_ACLS = "nobody"
PREFIX = "app-"
SCRATCH_PREFIX = "app-tmp-"
STOPPED_BROKER = 3

# With broker 3 down, restarting broker 1 harms only a topic that the limited user cannot see, and restarting broker 2
# harms one that they can see.
TOPICS = {
    "app-flights": [[1, 2, 3], [2, 3, 1], [3, 1, 2]],
    "app-orders": [[1, 2], [2, 1]],
    "app-payments": [[1, 2]],
    "app-shared": [[2, 3]],
    "other-ledger": [[1, 3]],
    "other-solo": [[3]],
}
# Groups without members, and their committed offsets.
BILLING_OFFSETS = [100, 200, 300]
IDLE_GROUPS = {"app-billing": ("app-flights", BILLING_OFFSETS), "other-audit": ("other-ledger", [2])}
# Groups with one member, whose client ID is the group's name.
LIVE_GROUPS = {"app-live": ("app-orders", [4, 7]), "other-live": ("app-shared", [1])}
FLIGHTS = 3000
ORDERS_PER_PARTITION = 10
ORDER_BYTES = 1000
# The transaction has written offsets 2 to 4 of app-payments.
OPEN_TRANSACTION, OPEN_TRANSACTION_START = "app-payer", 2
# This user has a SCRAM credential and a quota.
CAROL, CAROL_ITERATIONS, CAROL_BYTE_RATE = "carol", 5000, 123456

BROKER_CONFIGS = {
    "log.dirs": "{home}/data,{home}/data2",
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "default.replication.factor": "2",
    # Kafka's default. While ZooKeeper is down, each request for topic configs occupies one.
    "num.io.threads": "8",
    "delegation.token.secret.key": "test",
    "transaction.max.timeout.ms": "86400000",
    # Followers notice a new partition only between fetches.
    "replica.fetch.wait.max.ms": "200",
    "replica.fetch.backoff.ms": "100",
    # A throttle applies between fetches, so it stalls a small topic only if the fetches are small too.
    "replica.fetch.max.bytes": "65536",
    # A busy machine must not make a broker look dead.
    "broker.session.timeout.ms": "30000",
    "controller.quorum.fetch.timeout.ms": "10000",
}


def load_flights() -> list[Record]:
    """Returns flights, keyed by tail number, with their scheduled hour as the timestamp."""
    flights = []
    for key, value in flight_records(FLIGHTS):
        hour = datetime.fromisoformat(json.loads(value)["time_hour"])
        flights.append(Record(zlib.crc32(key.encode()) % 3, key, value, int(hour.timestamp() * 1000)))
    return sorted(flights, key=lambda flight: flight.partition)


class World:
    def __init__(self, cluster: Cluster, logbus: Path, cleanup: ExitStack) -> None:
        self.cluster, self.logbus, self._cleanup = cluster, logbus, cleanup
        self.oracle = Oracle(cluster)
        self.cluster_id = cluster.metadata().cluster_id
        self.flights = load_flights()
        self.entry = self._choose_entry()
        self._create_fixtures()
        options = [*cluster.connection(through=self.entry), "--serve-schema-registry"]
        options += ["--kafka-login", "--default-role", "admin", "--default-read-records"]
        self.daemon = Daemon(logbus, options, cluster.home, cluster.processes)

    @property
    def plaintext_address(self) -> str:
        return self.entry.configs["listeners"].partition("PLAINTEXT://")[2]

    def flights_in(self, partition: int) -> list[Record]:
        return [flight for flight in self.flights if flight.partition == partition]

    @property
    def flight_counts(self) -> list[int]:
        return [len(self.flights_in(partition)) for partition in range(3)]

    def flight_offsets_at(self, time: str) -> list[int]:
        """Returns the offset of the first flight at or after `time` in each partition."""
        ms = datetime.fromisoformat(time).timestamp() * 1000
        return [next(n for n, flight in enumerate(self.flights_in(p)) if flight.timestamp_ms >= ms) for p in range(3)]

    def partition_dir(self, broker: int, topic: str, partition: int = 0) -> Path:
        (found,) = self.cluster.nodes[broker].home.glob(f"data*/{topic}-{partition}")
        return found

    def segment_bytes(self, broker: int, topic: str, partition: int = 0) -> int:
        return sum(file.stat().st_size for file in self.partition_dir(broker, topic, partition).glob("*.log"))

    def stop_broker(self) -> None:
        self.cluster.nodes[STOPPED_BROKER].stop()
        self.cluster.wait_until_ready()
        self.oracle = Oracle(self.cluster)
        self.entry = self._choose_entry()
        self._wait_until_settled()

    def remove_scratch(self) -> None:
        """Deletes the topics and groups that rows have created."""
        self.oracle.delete_groups([group for group in self.oracle.groups() if group.startswith(SCRATCH_PREFIX)])
        self.oracle.delete_topics([topic for topic in self.oracle.topics() if topic.startswith(SCRATCH_PREFIX)])

        def is_deleted() -> bool:
            views = [self.cluster.metadata(node).topics for node in self.cluster.running_nodes()]
            return not any(topic.startswith(SCRATCH_PREFIX) for topics in views for topic in topics)

        wait_until("all brokers have applied the deletions", is_deleted)
        self._wait_until_settled()

    def _choose_entry(self) -> Node:
        """Returns the bootstrap broker. With ZooKeeper it is not the controller, so that logbus has to find that."""
        return self.cluster.nodes[2 if self.cluster.zookeeper and self.cluster.metadata().controller == 1 else 1]

    def _wait_until_settled(self) -> None:
        running = {node.id for node in self.cluster.running_nodes()}

        def is_settled() -> bool:
            partitions = [partition for topic in self.oracle.topics().values() for partition in topic]
            return all(p.isr == sorted(running & set(p.replicas)) for p in partitions if running & set(p.replicas))

        wait_until("the ISRs consist of the running brokers", is_settled)

    def _create_fixtures(self) -> None:
        quota = ["--alter", "--entity-type", "users", "--entity-name", CAROL]
        quota += ["--add-config", f"producer_byte_rate={CAROL_BYTE_RATE}"]
        with ThreadPoolExecutor(len(TOPICS) + 1) as pool:
            tool = pool.submit(self.cluster.tool, "kafka-configs", *quota)
            for user in (LIMITED_USER, CONSOLE_USER, DAEMON_USER, "ANONYMOUS"):
                for kind in ("TOPIC", "GROUP", "TRANSACTIONAL_ID"):
                    self.oracle.allow(user, kind, PREFIX, pattern="PREFIXED")
            list(pool.map(self._create_topic, TOPICS))
            transaction = pool.submit(
                self.oracle.open_transaction, OPEN_TRANSACTION, "app-payments", [Record(0, None, "pending")] * 3
            )
            for group, (topic, offsets) in (IDLE_GROUPS | LIVE_GROUPS).items():
                self.oracle.commit(group, topic, offsets)
            list(pool.map(self._join, LIVE_GROUPS))
            self._open_producer = transaction.result()
            tool.result()
        # After the quota, because ZooKeeper stores both in one node.
        self.oracle.set_scram(CAROL, CAROL_ITERATIONS)
        self._wait_until_settled()

    def _create_topic(self, topic: str) -> None:
        now_ms = int(time.time() * 1000)
        day_old = [Record(0, None, f"old-{n}", now_ms - 86_400_000) for n in range(5)]
        orders = [
            Record(partition, f"customer-{partition}", f"order-{n}".ljust(ORDER_BYTES, "."), now_ms - (10 - n) * 60_000)
            for partition in range(2)
            for n in range(ORDERS_PER_PARTITION)
        ]
        paid = [Record(0, None, "paid")] * OPEN_TRANSACTION_START
        records = {"app-flights": self.flights, "app-orders": orders, "app-payments": paid}.get(topic, day_old)
        self.oracle.create_topic(topic, TOPICS[topic], {"retention.ms": "-1"} if topic == "app-flights" else {})
        self.oracle.produce(topic, records)

    def _join(self, group: str) -> None:
        """Adds a member that stays in the group and never commits."""
        config = {"group.id": group, "client.id": group, "enable.auto.commit": False, "session.timeout.ms": 120_000}
        consumer = ck.Consumer(self.oracle.config() | config)
        assigned, closing = threading.Event(), threading.Event()
        consumer.subscribe([LIVE_GROUPS[group][0]], on_assign=lambda *_: assigned.set())

        def poll() -> None:
            while not closing.is_set():
                consumer.poll(0.2)
            consumer.close()

        thread = threading.Thread(target=poll, daemon=True)
        thread.start()
        self._cleanup.callback(thread.join, 5)
        self._cleanup.callback(closing.set)
        wait_until(f"group {group} has a member", assigned.is_set)


@contextmanager
def started_world(release: str, logbus: Path, home: Path | None) -> Iterator[World]:
    users = [LIMITED_USER, CONSOLE_USER, DAEMON_USER, USER_WITHOUT_ACLS]
    cluster = Cluster(release, users=users, configs=BROKER_CONFIGS, home=home)
    for node in cluster.nodes.values():
        node.add_listener("PLAINTEXT", "PLAINTEXT")
    with cluster, ExitStack() as cleanup:
        yield World(cluster, logbus, cleanup)
