"""Writes or reads flights with confluent-kafka-python. clients.py describes the arguments."""

import importlib
import json
import sys
from collections.abc import Callable
from datetime import datetime
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    Schema,
    SchemaRegistryClient,
    header_schema_id_serializer,
    prefix_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict, ParseDict

Convert = Callable[[Any, SerializationContext], Any]


def flight_class() -> Any:
    """Returns the class that `setup` has generated with protoc."""
    return importlib.import_module("flight_pb2").Flight


def serializer(registry: SchemaRegistryClient, topic: str, kind: str, directory: Path, framing: str) -> Convert:
    conf = {"schema.id.serializer": header_schema_id_serializer if framing == "header" else prefix_schema_id_serializer}
    if kind == "proto":
        # This serializer registers the imports itself.
        flight = flight_class()
        protobuf = ProtobufSerializer(flight, registry, conf)
        return lambda value, context: protobuf(ParseDict(value, flight()), context)
    schema_type, name = ("AVRO", "flights.Route") if kind == "avsc" else ("JSON", "route.json")
    route = {"schemaType": schema_type, "schema": (directory / f"route.{kind}").read_text()}
    registry.register_schema(f"{topic}-route", Schema.from_dict(route))
    references = [{"name": name, "subject": f"{topic}-route", "version": 1}]
    text = (directory / f"flight.{kind}").read_text()
    schema = Schema.from_dict({"schemaType": schema_type, "schema": text, "references": references})
    if kind == "json":
        return JSONSerializer(schema, registry, conf=conf)
    avro = AvroSerializer(registry, schema, conf=conf)
    return lambda value, context: avro(value | {"time_hour": datetime.fromisoformat(value["time_hour"])}, context)


def deserializer(registry: SchemaRegistryClient, kind: str) -> Convert:
    if kind == "avsc":
        return AvroDeserializer(registry)
    if kind == "json":
        return JSONDeserializer(None, schema_registry_client=registry)
    protobuf = ProtobufDeserializer(flight_class(), schema_registry_client=registry)
    return lambda data, context: MessageToDict(
        protobuf(data, context), always_print_fields_with_no_presence=True, preserving_proto_field_name=True
    )


def write(bootstrap: str, topic: str, serialize: Convert) -> None:
    errors: list[object] = []
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "queue.buffering.max.messages": 0})
    for line in sys.stdin:
        flight = json.loads(line)
        headers: Any = []
        value = serialize(flight, SerializationContext(topic, MessageField.VALUE, headers))
        producer.produce(topic, value, flight["tailnum"], headers=headers, on_delivery=lambda e, _: errors.append(e))
    if producer.flush(60) or any(errors):
        sys.exit(f"not all records were delivered: {next(filter(None, errors), 'timeout')}")


def read(bootstrap: str, topic: str, deserialize: Convert, count: int) -> None:
    # By default, librdkafka stops fetching for a second whenever its queue is full, which would slow the benchmark.
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "fetch.queue.backoff.ms": 10})
    partitions = consumer.list_topics(topic).topics[topic].partitions
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in partitions])
    to_json = json.JSONEncoder(default=datetime.isoformat).encode
    while count > 0:
        for message in consumer.consume(min(count, 1000), 1):
            if message.error():
                sys.exit(str(message.error()))
            context = SerializationContext(topic, MessageField.VALUE, message.headers())
            sys.stdout.write(to_json(deserialize(message.value(), context)) + "\n")
            count -= 1
    consumer.close()


def main(bootstrap: str, url: str, topic: str, kind: str, action: str, argument: str, framing: str = "") -> None:
    registry = SchemaRegistryClient({"url": url})
    if action == "write":
        write(bootstrap, topic, serializer(registry, topic, kind, Path(argument), framing))
    else:
        read(bootstrap, topic, deserializer(registry, kind), int(argument))


if __name__ == "__main__":
    main(*sys.argv[1:])
