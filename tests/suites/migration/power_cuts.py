"""Migrates three nodes from Apache Kafka to logbus and back, and cuts their power at each mixed stage. Needs root.

Kafka acknowledges records before it syncs them, and a mixed cluster elects leaders as Kafka does. So if a Kafka node leads
a partition after the cut, the records and offset commits that its disk lacks may be lost. Nothing else may be lost, and
every logbus node must keep even those records in its files.
"""

import argparse
import contextlib
import itertools
import os
import shutil
import sys
import tempfile
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tests.harness import ROOT, Node, isolate, wait_until
from tests.harness.power import PowerSupply
from tests.harness.small_disk import use_private_mounts
from tests.suites.chaos.segments import Batch, CorruptBatch, batches, committed
from tests.suites.migration.load import WAIT_SECONDS
from tests.suites.migration.round_trip import SecuredCluster, log, software_of

TOPIC = "orders"
PARTITIONS = 6
OFFSETS = "__consumer_offsets"
RECORDS_PER_WRITE = 5
# The sync of the metadata log also writes the last allocated block of every other file, so a write must go beyond that.
RECORD_BYTES = 2000
# The checks need the leader that was elected after the cut, and the partition that has the group.
CONFIGS = {"auto.leader.rebalance.enable": "false", "offsets.topic.num.partitions": "1"}


class Application:
    """Writes and commits offsets with new clients each time, and remembers what was acknowledged."""

    def __init__(self, cluster: SecuredCluster) -> None:
        self.config = {**cluster.librdkafka_config(), "log_level": "0"}
        self.values: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
        self.offset = 0
        self._numbers = itertools.count()

    def _send(self, producer: Producer, is_visible: bool = True) -> None:
        errors: list[KafkaError | None] = []
        for partition, _ in itertools.product(range(PARTITIONS), range(RECORDS_PER_WRITE)):
            value = (b"order %d" % next(self._numbers)).ljust(RECORD_BYTES)
            producer.produce(TOPIC, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
            if is_visible:
                self.values[partition].append(value)
        assert producer.flush(WAIT_SECONDS) == 0 and not any(errors), f"records are not acknowledged: {errors}"

    def _consumer(self) -> contextlib.closing[Consumer]:
        config = {"group.id": "billing", "enable.partition.eof": True, "enable.auto.commit": False}
        return contextlib.closing(Consumer({**self.config, **config}))

    def transact(self) -> None:
        """Aborts one transaction, and commits another."""
        producer = Producer({**self.config, "transactional.id": "app"})
        producer.init_transactions(WAIT_SECONDS)

        producer.begin_transaction()
        self._send(producer, is_visible=False)
        producer.abort_transaction(WAIT_SECONDS)

        producer.begin_transaction()
        self._send(producer)
        producer.commit_transaction(WAIT_SECONDS)

    def write_and_commit(self) -> None:
        self._send(Producer({**self.config, "enable.idempotence": True}))

        self.offset += 1
        with self._consumer() as consumer:

            def is_committed() -> bool:
                try:
                    (result,) = consumer.commit(offsets=[TopicPartition(TOPIC, 0, self.offset)], asynchronous=False)
                except KafkaException:
                    return False
                return result.error is None

            wait_until("the offset is committed", is_committed, seconds=WAIT_SECONDS, pause=1)

    def committed_offset(self) -> int:
        with self._consumer() as consumer:
            return consumer.committed([TopicPartition(TOPIC, 0)], WAIT_SECONDS)[0].offset

    def read(self) -> list[list[bytes]]:
        """Returns the committed values of each partition."""
        values: list[list[bytes]] = [[] for _ in range(PARTITIONS)]
        unread = set(range(PARTITIONS))
        with self._consumer() as consumer:
            consumer.assign([TopicPartition(TOPIC, index, OFFSET_BEGINNING) for index in unread])
            while unread:
                message = consumer.poll(WAIT_SECONDS)
                assert message is not None, f"cannot read the partitions {sorted(unread)} to the end"
                if (error := message.error()) is None:
                    values[message.partition() or 0].append(message.value() or b"")
                elif error.code() == KafkaError._PARTITION_EOF:
                    unread.discard(message.partition() or 0)
                else:
                    raise KafkaException(error)
        return values


def values_on_disk(node: Node, partition: int) -> list[bytes]:
    """Returns the committed values of a replica, up to its first torn batch."""
    intact: list[Batch] = []
    with contextlib.suppress(CorruptBatch):
        for segment in sorted(node.data_dir.glob(f"{TOPIC}-{partition}/*.log")):
            intact.extend(batches(segment.read_bytes()))
    return [record.value or b"" for record in committed(intact)]


def wait_until_in_sync(cluster: SecuredCluster) -> None:
    def is_in_sync() -> bool:
        topics = [topic for node in cluster.brokers for topic in cluster.metadata(node).topics.values()]
        states = [state for topic in topics for state in topic.values()]
        return all(state.leader > 0 and len(state.isr) == len(state.replicas) for state in states)

    cluster.wait_until_stable()
    wait_until("all replicas are in sync", is_in_sync, seconds=WAIT_SECONDS, pause=1)


def check_set_aside(node: Node, lost: list[bytes]) -> None:
    files = b"".join(path.read_bytes() for path in node.data_dir.glob("**/*.log") if OFFSETS not in str(path))
    gone = [value for value in lost if value not in files]
    assert not gone, f"node {node.id} has not set aside {len(gone)} records that its leader lacks, such as {gone[0][:12]!r}"


def cut_power(cluster: SecuredCluster, power: PowerSupply, application: Application) -> None:
    application.transact()
    application.write_and_commit()
    # The markers follow the commit, and a reader waits for them.
    wait_until("all records can be read", lambda: application.read() == application.values, seconds=WAIT_SECONDS)
    power.sync()
    synced_offset = application.offset
    application.write_and_commit()

    power.cut()
    stored = {node: [values_on_disk(node, index) for index in range(PARTITIONS)] for node in cluster.brokers}
    logbus_nodes = [node for node in cluster.brokers if node.logbus]
    for node in logbus_nodes:
        assert stored[node] == application.values, f"node {node.id} runs logbus, and lacks acknowledged records"
    assert any(values != application.values for values in stored.values()), "the power cut had no effect on Kafka"

    for node in cluster.brokers:
        node.start()
    wait_until_in_sync(cluster)
    topics = cluster.metadata().topics

    lost: list[bytes] = []
    for index, served in enumerate(application.read()):
        leader = cluster.nodes[topics[TOPIC][index].leader]
        acknowledged = application.values[index]
        assert served == acknowledged[: len(served)], f"{TOPIC}-{index} has a gap, a duplicate or an aborted record"
        min_count = max(len(acknowledged) - RECORDS_PER_WRITE, len(stored[leader][index]))
        assert len(served) >= min_count, f"{TOPIC}-{index} lacks records that were on the disk of leader {leader.id}"
        lost += acknowledged[len(served) :]
        application.values[index] = served
    for node in logbus_nodes:
        check_set_aside(node, lost)

    coordinator = cluster.nodes[topics[OFFSETS][0].leader]
    allowed = {application.offset} if coordinator.logbus else {application.offset, synced_offset}
    offset = application.committed_offset()
    assert offset in allowed, f"the group is at offset {offset}, and not at {application.offset}"

    software = ", ".join(map(software_of, cluster.brokers))
    log(f"power cut of {software}: Kafka's leaders lost {len(lost)} records and {application.offset - offset} commits")


def migrate_and_return(cluster: SecuredCluster, power: PowerSupply) -> None:
    """Follows the steps of docs/broker/migration.md."""
    cluster.run("topics", "create", TOPIC, "-p", str(PARTITIONS))
    application = Application(cluster)
    application.write_and_commit()

    for software in ("logbus", "kafka"):
        for node in cluster.brokers:
            node.stop()
            cluster.start_node(node, software)
            wait_until_in_sync(cluster)
            log(f"node {node.id} runs {software}")
            if node is not cluster.brokers[-1]:
                cut_power(cluster, power, application)

        application.write_and_commit()
        assert application.read() == application.values, f"the records differ after the migration to {software}"
    assert not cluster.crashes(), cluster.crashes()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", type=os.path.abspath)
    options = parser.parse_args()

    use_private_mounts()
    home = Path(tempfile.mkdtemp(prefix="logbus-migration-power-cuts-"))
    isolate(home)
    log(f"logs and disk images in {home}")

    cluster = SecuredCluster(options.logbus, home, "combined")
    for node in cluster.nodes.values():
        node.configs |= CONFIGS
    with PowerSupply(cluster) as power, cluster:
        migrate_and_return(cluster, power)

    log("passed")
    shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
