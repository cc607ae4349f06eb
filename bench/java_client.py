"""Apache Kafka's Java client in a JVM that stays warm between runs (java/LoadClient.java)."""

import json
import os
import subprocess
from typing import Any

import brokers

HERE = os.path.dirname(os.path.abspath(__file__))
# The same batches as the other clients. Everything else is the default, which includes acks=all and idempotence.
CONFIG = {
    "batch.size": "1000000",
    "linger.ms": "5",
    "max.request.size": "4194304",
    "buffer.memory": "134217728",
    "send.buffer.bytes": "-1",
    "receive.buffer.bytes": "-1",
}


class JavaClient:
    """Starts the JVM on first use."""

    def __init__(self, tools: brokers.Tools) -> None:
        self.jars = tools.jars
        self.process: subprocess.Popen[str] | None = None

    def close(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def produce(self, broker: brokers.Process, topic: str, size: int, records: int) -> float:
        """Produces as fast as possible, and returns the seconds that it took."""
        return float(self.run("produce", broker, topic, size, records)["seconds"])

    def latency(self, broker: brokers.Process, topic: str, size: int, rate: float, seconds: float) -> Any:
        """Produces at a fixed rate while a consumer reads. Returns the percentiles of `ack` and `end_to_end`."""
        return self.run("latency", broker, topic, size, int(rate * seconds), rate)

    def run(self, verb: str, broker: brokers.Process, *arguments: object) -> Any:
        path = os.path.join(broker.directory, "client.properties")
        config = CONFIG | {"bootstrap.servers": broker.client_address} | broker.java_security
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
        classes = brokers.run([f"{HERE}/../scripts/java-classes", f"{HERE}/java/LoadClient.java"]).strip()
        options = ["-Xms1g", "-Xmx1g", "-XX:+UseSerialGC", "-XX:+AlwaysPreTouch"]
        command = ["java", *options, "-cp", f"{classes}:{self.jars}/*", "LoadClient"]
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
