"""What `executions.py` knows of the cluster. It comes from librdkafka and the harness, and none of it from logbus."""

import threading
import time
from collections.abc import Iterable

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, ConfigSource

from tests.harness import Cluster, wait_until
from tests.harness.wire import PartitionState

Partition = tuple[str, int]
Throttles = dict[tuple[str, str], str]
QUIET = {"log_level": 0}
OWN_SOURCES = (ConfigSource.DYNAMIC_BROKER_CONFIG.value, ConfigSource.DYNAMIC_TOPIC_CONFIG.value)


def partitions(cluster: Cluster, topics: Iterable[str]) -> list[dict[Partition, PartitionState]]:
    """Returns the view of each running broker."""
    views = [cluster.metadata(node, list(topics)).topics for node in cluster.running_nodes()]
    return [{(topic, n): state for topic in view for n, state in view[topic].items()} for view in views]


def replicas(cluster: Cluster, topics: Iterable[str]) -> dict[Partition, set[int]]:
    """Returns the replicas that any broker lists."""
    found: dict[Partition, set[int]] = {}
    for view in partitions(cluster, list(topics)):
        for partition, state in view.items():
            found.setdefault(partition, set()).update(state.replicas)
    return found


def throttles(cluster: Cluster, topics: Iterable[str]) -> Throttles:
    """Returns the throttle configs of the running brokers and of the topics, by resource and name."""
    admin = AdminClient({"bootstrap.servers": ",".join(node.address for node in cluster.running_nodes()), **QUIET})
    requests = [[ConfigResource("broker", str(node.id))] for node in cluster.running_nodes()]
    requests.append([ConfigResource("topic", topic) for topic in topics])
    futures = [each for request in requests if request for each in admin.describe_configs(request).items()]
    return {
        (resource.name, name): entry.value
        for resource, future in futures
        for name, entry in future.result(30).items()
        if ".throttled." in name and entry.source in OWN_SOURCES and entry.value
    }


class Records:
    """Fills the topics, goes on writing a few records to one, and remembers which were acknowledged."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.acknowledged: set[tuple[str, int, int, bytes]] = set()
        configs = {"enable.idempotence": True, "linger.ms": 0, "batch.size": 100_000, "message.timeout.ms": 20_000}
        self.producer = Producer({"bootstrap.servers": cluster.bootstrap, **configs, **QUIET})
        self.sent = 0
        self.is_writing = True
        self.thread: threading.Thread | None = None

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if not error:
            self.acknowledged.add(_identity(message))

    def write(self, partition: Partition, size: int) -> None:
        self.sent += 1
        topic, index = partition
        self.producer.produce(topic, b"x" * size, str(self.sent).encode(), index, on_delivery=self._delivered)

    def keep_writing(self, chosen: list[Partition]) -> None:
        def write() -> None:
            while self.is_writing:
                self.write(chosen[self.sent % len(chosen)], 10)
                self.producer.poll(0)
                time.sleep(0.1)

        self.producer.flush(60)
        self.thread = threading.Thread(target=write, daemon=True)
        self.thread.start()

    def stop(self) -> None:
        self.is_writing = False
        if self.thread:
            self.thread.join()
        self.producer.flush(30)

    def lost(self, topics: Iterable[str]) -> int:
        """Returns the number of acknowledged records that the topics do not have."""
        self.stop()
        missing = {record for record in self.acknowledged if record[0] in topics}
        configs = {"group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True}
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "fetch.wait.max.ms": 10, **configs, **QUIET})
        unread = {(topic, index) for topic, index, _, _ in missing}
        consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for topic, index in unread])

        def read() -> bool:
            for message in consumer.consume(1000, 0.05):
                if not (error := message.error()):
                    missing.discard(_identity(message))
                elif error.code() == KafkaError._PARTITION_EOF:
                    unread.discard((message.topic() or "", message.partition() or 0))
                else:
                    raise KafkaException(error)
            return not unread

        wait_until("all partitions are read", read, 60, 0)
        consumer.close()
        return len(missing)


def _identity(message: Message) -> tuple[str, int, int, bytes]:
    return message.topic() or "", message.partition() or 0, message.offset() or 0, message.key() or b""
