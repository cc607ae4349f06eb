"""Sends single requests to chosen brokers. A client library would hide errors and choose the batches itself."""

import socket
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from kafka.errors import for_code
from kafka.protocol import admin, consumer, metadata, producer
from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecords

from tests.harness import Cluster, waits

TIMEOUT_S = 120
LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD = range(-1, -7, -1)
CONSUMER, DEBUGGING_REPLICA = -1, -2
TOPIC_RESOURCE, TOPIC_CONFIG_SOURCE = 2, 1
# A partition or a coordinator is moving or loading, or the previous transaction is still being completed.
TRANSIENT_ERRORS = {3, 5, 6, 14, 15, 16, 19, 51}


class Failed(Exception):
    """A step of a suite failed."""


wait_until = partial(waits.wait_until, seconds=TIMEOUT_S, pause=0.25)


def error_name(code: int) -> str:
    return f"{for_code(code).message} ({code})" if code else "NONE"


def expect_success(what: str, send: Callable[[], Any]) -> Any:
    """Repeats a request while its error is transient, and returns the part of the response that `send` selects."""
    deadline = time.monotonic() + TIMEOUT_S
    while (result := send()).error_code in TRANSIENT_ERRORS and time.monotonic() < deadline:
        time.sleep(0.1)
    if result.error_code:
        raise Failed(f"{what} failed with {error_name(result.error_code)}: {result}")
    return result


def batches(fetched: Any) -> Iterator[Any]:
    """Returns the complete batches of one partition of a Fetch response."""
    return iter(MemoryRecords(bytes(fetched.records or b"")))


class Client:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def send(self, request: Any, version: int, broker: int | None = None) -> Any:
        node = self.cluster.nodes[broker] if broker else self.cluster.running_nodes()[0]
        request.API_VERSION = version
        request.with_header(correlation_id=1, client_id="tiering")
        with socket.create_connection(("127.0.0.1", node.port), timeout=TIMEOUT_S) as connection:
            connection.sendall(request.encode(header=True, framed=True))
            with connection.makefile("rb") as stream:
                response = stream.read(int.from_bytes(stream.read(4)))
        if not response:
            raise Failed(f"{node.name} closed the connection after a {request.name} of version {version}")
        return request.header.get_response_class().decode(response, header=True)

    def describe(self, topic: str, broker: int | None = None) -> Any:
        kind = metadata.MetadataRequest
        request = kind(topics=[kind.MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
        return self.send(request, 12, broker).topics[0]

    def create_topic(self, topic: str, replicas: Sequence[Sequence[int]], configs: Mapping[str, str]) -> int:
        """Returns the error code. After a success, it waits until all replicas are in sync."""
        kind = admin.CreateTopicsRequest.CreatableTopic
        entry = kind(
            name=topic,
            num_partitions=-1,
            replication_factor=-1,
            assignments=[
                kind.CreatableReplicaAssignment(partition_index=index, broker_ids=list(ids))
                for index, ids in enumerate(replicas)
            ],
            configs=[kind.CreatableTopicConfig(name=name, value=value) for name, value in configs.items()],
        )
        code: int = self.send(admin.CreateTopicsRequest(topics=[entry]), 7).topics[0].error_code
        if not code:
            self.wait_until_in_sync(topic)
        return code

    def delete_topic(self, topic: str) -> int:
        request = admin.DeleteTopicsRequest(topic_names=[topic], timeout_ms=TIMEOUT_S * 1000)
        return int(self.send(request, 5).responses[0].error_code)

    def alter(self, topic: str, configs: Mapping[str, str]) -> int:
        """Sets topic configs, and returns the error code."""
        kind = admin.IncrementalAlterConfigsRequest.AlterConfigsResource
        changes = [kind.AlterableConfig(name=name, config_operation=0, value=value) for name, value in configs.items()]
        resource = kind(resource_type=TOPIC_RESOURCE, resource_name=topic, configs=changes)
        return int(self.send(admin.IncrementalAlterConfigsRequest(resources=[resource]), 1).responses[0].error_code)

    def overrides(self, topic: str) -> dict[str, str]:
        kind = admin.DescribeConfigsRequest
        resource = kind.DescribeConfigsResource(
            resource_type=TOPIC_RESOURCE, resource_name=topic, configuration_keys=None
        )
        result = expect_success("DescribeConfigs", lambda: self.send(kind(resources=[resource]), 4).results[0])
        return {entry.name: entry.value for entry in result.configs if entry.config_source == TOPIC_CONFIG_SOURCE}

    def wait_until_in_sync(self, topic: str) -> None:
        """Waits until every running broker reports leaders and full ISRs."""

        def is_in_sync(broker: int) -> bool:
            states = self.describe(topic, broker).partitions
            return bool(states) and all(p.leader_id > 0 and len(p.isr_nodes) == len(p.replica_nodes) for p in states)

        wait_until(f"{topic} is in sync", lambda: all(is_in_sync(node.id) for node in self.cluster.running_nodes()))


@dataclass
class Transactional:
    """The state of a transactional producer that writes to one partition."""

    name: str
    coordinator: int
    producer_id: int
    epoch: int
    sequence: int = 0
    is_open: bool = False


class Partition:
    """Sends requests for one partition, to its leader unless a broker is given."""

    def __init__(self, client: Client, topic: str, index: int = 0) -> None:
        self.client, self.topic, self.index = client, topic, index
        self.topic_id: uuid.UUID = expect_success(f"describing {topic}", lambda: client.describe(topic)).topic_id

    def state(self, broker: int | None = None) -> Any:
        described = expect_success(f"describing {self.topic}", lambda: self.client.describe(self.topic, broker))
        return next(state for state in described.partitions if state.partition_index == self.index)

    def send(self, request: Any, version: int, broker: int | None = None) -> Any:
        return self.client.send(request, version, broker or max(self.state().leader_id, 0))

    def list_offset(
        self,
        timestamp: int,
        *,
        version: int = 11,
        committed: bool = False,
        epoch: int = -1,
        replica: int = CONSUMER,
        broker: int | None = None,
    ) -> Any:
        kind = consumer.ListOffsetsRequest.ListOffsetsTopic
        wanted = kind.ListOffsetsPartition(partition_index=self.index, current_leader_epoch=epoch, timestamp=timestamp)
        request = consumer.ListOffsetsRequest(
            replica_id=replica,
            isolation_level=int(committed),
            topics=[kind(name=self.topic, partitions=[wanted])],
            timeout_ms=30_000,
        )
        return self.send(request, version, broker).topics[0].partitions[0]

    def offset(self, timestamp: int) -> int:
        return int(expect_success(f"ListOffsets {timestamp}", lambda: self.list_offset(timestamp)).offset)

    def fetch(
        self,
        offset: int,
        *,
        version: int = 14,
        committed: bool = False,
        replica: int = CONSUMER,
        max_bytes: int = 1 << 20,
        broker: int | None = None,
    ) -> Any:
        kind = consumer.FetchRequest.FetchTopic
        wanted = kind.FetchPartition(partition=self.index, fetch_offset=offset, partition_max_bytes=max_bytes)
        request = consumer.FetchRequest(
            replica_id=replica,
            max_wait_ms=100,
            min_bytes=1,
            isolation_level=int(committed),
            topics=[kind(topic=self.topic, topic_id=self.topic_id, partitions=[wanted])],
            forgotten_topics_data=[],
        )
        return self.send(request, version, broker).responses[0].partitions[0]

    def end_of_epoch(self, epoch: int) -> Any:
        kind = consumer.OffsetForLeaderEpochRequest.OffsetForLeaderTopic
        wanted = kind.OffsetForLeaderPartition(partition=self.index, leader_epoch=epoch)
        topics = [kind(topic=self.topic, partitions=[wanted])]
        request = consumer.OffsetForLeaderEpochRequest(replica_id=CONSUMER, topics=topics)
        return self.send(request, 4).topics[0].partitions[0]

    def delete_records(self, offset: int) -> Any:
        kind = admin.DeleteRecordsRequest.DeleteRecordsTopic
        wanted = kind.DeleteRecordsPartition(partition_index=self.index, offset=offset)
        request = admin.DeleteRecordsRequest(topics=[kind(name=self.topic, partitions=[wanted])], timeout_ms=60_000)
        return self.send(request, 2).topics[0].partitions[0]

    def producers(self) -> list[Any]:
        kind = admin.DescribeProducersRequest
        request = kind(topics=[kind.TopicRequest(name=self.topic, partition_indexes=[self.index])])
        described = expect_success("DescribeProducers", lambda: self.send(request, 0).topics[0].partitions[0])
        return list(described.active_producers)

    def assign(self, replicas: Sequence[int]) -> None:
        """Reassigns the partition, and waits until the first replica is the leader."""
        kind = admin.AlterPartitionReassignmentsRequest.ReassignableTopic
        wanted = kind.ReassignablePartition(partition_index=self.index, replicas=list(replicas))
        request = admin.AlterPartitionReassignmentsRequest(topics=[kind(name=self.topic, partitions=[wanted])])
        expect_success("the reassignment", lambda: self.client.send(request, 0).responses[0].partitions[0])
        brokers = [node.id for node in self.client.cluster.running_nodes()]
        wait_until(
            f"{self.topic}-{self.index} has the replicas {replicas}",
            lambda: all(self.state(broker).replica_nodes == list(replicas) for broker in brokers),
        )
        self.client.wait_until_in_sync(self.topic)
        chosen = admin.ElectLeadersRequest.TopicPartitions(topic=self.topic, partitions=[self.index])

        def is_elected() -> bool:
            self.client.send(admin.ElectLeadersRequest(election_type=0, topic_partitions=[chosen]), 2)
            return all(self.state(broker).leader_id == replicas[0] for broker in brokers)

        wait_until(f"broker {replicas[0]} leads {self.topic}-{self.index}", is_elected)

    def produce(self, records: Sequence[tuple[int, bytes]], transactional: Transactional | None = None) -> None:
        """Appends one batch of timestamps and values."""
        state = (-1, -1, -1)
        if transactional:
            self._begin(transactional)
            state = (transactional.producer_id, transactional.epoch, transactional.sequence)
            transactional.sequence += len(records)
        builder = DefaultRecordBatchBuilder(2, 0, transactional is not None, *state, batch_size=1 << 20)
        for delta, (timestamp, value) in enumerate(records):
            builder.append(delta, timestamp, None, value, [])
        kind = producer.ProduceRequest.TopicProduceData
        data = kind.PartitionProduceData(index=self.index, records=bytes(builder.build()))
        request = producer.ProduceRequest(
            transactional_id=transactional.name if transactional else None,
            acks=-1,
            timeout_ms=60_000,
            topic_data=[kind(name=self.topic, partition_data=[data])],
        )
        expect_success("Produce", lambda: self.send(request, 9).responses[0].partition_responses[0])

    def transactional(self, name: str) -> Transactional:
        find = metadata.FindCoordinatorRequest(key=name, key_type=1)
        coordinator = expect_success("FindCoordinator", lambda: self.client.send(find, 3)).node_id
        request = producer.InitProducerIdRequest(transactional_id=name, transaction_timeout_ms=900_000)
        granted = expect_success("InitProducerId", lambda: self.client.send(request, 2, coordinator))
        return Transactional(name, coordinator, granted.producer_id, granted.producer_epoch)

    def end_transaction(self, transactional: Transactional, commit: bool) -> None:
        """Commits or aborts, and waits for the marker."""
        end = self.offset(LATEST)
        request = producer.EndTxnRequest(
            transactional_id=transactional.name,
            producer_id=transactional.producer_id,
            producer_epoch=transactional.epoch,
            committed=commit,
        )
        expect_success("EndTxn", lambda: self.client.send(request, 3, transactional.coordinator))
        transactional.is_open = False
        wait_until("the transaction marker is written", lambda: self.offset(LATEST) > end)

    def _begin(self, transactional: Transactional) -> None:
        if transactional.is_open:
            return
        kind = producer.AddPartitionsToTxnRequest
        request = kind(
            v3_and_below_transactional_id=transactional.name,
            v3_and_below_producer_id=transactional.producer_id,
            v3_and_below_producer_epoch=transactional.epoch,
            v3_and_below_topics=[kind.AddPartitionsToTxnTopic(name=self.topic, partitions=[self.index])],
        )

        def is_added() -> bool:
            response = self.client.send(request, 3, transactional.coordinator)
            code = response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
            if code and code not in TRANSIENT_ERRORS:
                raise Failed(f"AddPartitionsToTxn failed with {error_name(code)}")
            return not code

        wait_until("the partition is added to the transaction", is_added)
        transactional.is_open = True
