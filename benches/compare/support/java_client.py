"""Apache Kafka's Java client, in JVMs that stay warm between runs (java/LoadClient.java and java/Services.java)."""

import json
import os
import subprocess
from pathlib import Path
from typing import Any

from benches.compare.support import brokers
from tests.harness.programs import java_classes

SOURCES = Path(__file__).resolve().parent / "java"
# The same batches as the other clients. Everything else is the default, which includes acks=all and idempotence.
BULK_CONFIG = {
    "batch.size": "1000000",
    "linger.ms": "5",
    "max.request.size": "4194304",
    "buffer.memory": "134217728",
    "send.buffer.bytes": "-1",
    "receive.buffer.bytes": "-1",
}


class Program:
    """A Java program that takes one command per line. The JVM starts on first use."""

    def __init__(self, name: str, jars: str, config: dict[str, str]) -> None:
        self.name, self.jars, self.config = name, jars, config
        self.process: subprocess.Popen[str] | None = None

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def run(self, verb: str, broker: brokers.Broker, *arguments: object) -> Any:
        path = os.path.join(broker.directory, f"{self.name}.properties")
        config = self.config | {"bootstrap.servers": broker.client_address} | broker.java_security
        with open(path, "w", encoding="utf-8") as file:
            file.writelines(f"{name}={value}\n" for name, value in config.items())
        self.process = self.process or self.start()
        assert self.process.stdin and self.process.stdout
        print(verb, path, *arguments, sep="\t", file=self.process.stdin, flush=True)
        for line in self.process.stdout:
            if line.startswith("{"):
                return json.loads(line)
        raise RuntimeError(f"the Java client failed on {broker.title}; its error is printed above")

    def start(self) -> subprocess.Popen[str]:
        classes = java_classes(SOURCES / f"{self.name}.java")
        # A small young generation keeps the client's own pauses short.
        options = ["-Xms1g", "-Xmx1g", "-Xmn128m", "-XX:+UseSerialGC", "-XX:+AlwaysPreTouch"]
        command = ["java", *options, "-cp", f"{classes}:{self.jars}/*", self.name]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


class JavaClient:
    """The loads of the Java client. Latencies are reported as `p50_ms`, `p99_ms` and `max_ms`."""

    def __init__(self, tools: brokers.Tools) -> None:
        self.bulk = Program("LoadClient", tools.jars, BULK_CONFIG)
        self.defaults = Program("LoadClient", tools.jars, {})
        self.services = Program("Services", tools.jars, {})

    def close(self) -> None:
        self.bulk.close()
        self.defaults.close()
        self.services.close()

    def produce(self, broker: brokers.Broker, topic: str, size: int, records: int) -> float:
        """Produces as fast as possible, and returns the seconds that it took."""
        return float(self.bulk.run("produce", broker, topic, size, records)["seconds"])

    def produce_with_defaults(self, broker: brokers.Broker, topic: str, size: int, records: int) -> float:
        """Like `produce`, with a producer that has no config. Its batches have 16 KB."""
        return float(self.defaults.run("produce", broker, topic, size, records)["seconds"])

    def latency(self, broker: brokers.Broker, topic: str, size: int, rate: float, seconds: float) -> Any:
        """Produces at a fixed rate while a consumer reads. Returns the latencies `ack` and `end_to_end`."""
        return self.bulk.run("latency", broker, topic, size, int(rate * seconds), rate)

    def start_services(self, broker: brokers.Broker, topics: list[str]) -> None:
        """Connects a producer and a consumer group to each topic."""
        self.services.run("start", broker, *topics)

    def run_services(self, broker: brokers.Broker, size: int, rate: float, seconds: float) -> Any:
        """Sends records through the services at a fixed total rate. Returns the end-to-end latency."""
        return self.services.run("send", broker, size, int(rate * seconds), rate)

    def stop_services(self, broker: brokers.Broker) -> None:
        self.services.run("stop", broker)
