"""Runs the connectors of `logbus copy --mirror-maker` on a real Kafka Connect worker, between two logbus brokers.

    scripts/python tests/suites/mirror/mirror_maker.py --logbus target/release/logbus

Both brokers require SASL, with different passwords. The worker stores its state in a third broker, so a record arrives
only if the connector overrides the worker's address and credentials. Needs Java and Maven.
"""

import argparse
import contextlib
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.harness import StandaloneBroker, waits
from tests.harness.connect import ConnectWorker

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
PROVIDERS = {
    "config.providers": "file",
    "config.providers.file.class": "org.apache.kafka.common.config.provider.FileConfigProvider",
}
TIMEOUT_SECONDS = 90
# MirrorMaker's default of offset.lag.max.
OFFSET_LAG_MAX = 100


def expect_soon(what: str, condition: Callable[[], object]) -> None:
    waits.wait_until(what, condition, TIMEOUT_SECONDS, pause=0.5)
    print(f"ok: {what}", flush=True)


class Broker(StandaloneBroker):
    """A broker with a SASL listener, which its profile uses, and a plaintext listener for the test's own clients."""

    def __init__(self, logbus: str, name: str, directory: Path) -> None:
        self.directory = directory
        self.password = f"{name}-s3cret"
        configs = {
            "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN} required user_mm="{self.password}";',
            "auto.create.topics.enable": "false",
            "group.initial.rebalance.delay.ms": "0",
        }
        super().__init__(logbus, directory, configs, listeners=["SASL_PLAINTEXT"], name=name)
        self.sasl_address = self.addresses["SASL_PLAINTEXT"]

    def create_profile(self, password: str, configs: dict[str, str]) -> None:
        configs = configs | {
            "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "PLAIN",
            "sasl.jaas.config": f'{PLAIN} required username="mm" password="{password}";',
        }
        settings = [f"--set={key}={value}" for key, value in configs.items()]
        self.attempt("profiles", "create", self.name, "-b", self.sasl_address, *settings).check_returncode()

    def attempt(self, *words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        env = {key: value for key, value in os.environ.items() if not key.startswith("LOGBUS_")}
        env["XDG_CONFIG_HOME"] = str(self.directory)
        command = [self.logbus, *words]
        return subprocess.run(command, input=stdin, env=env, capture_output=True, text=True, timeout=120, check=False)

    def run(self, line: str, stdin: str = "") -> str:
        """Runs a command with this broker's profile, and returns its stdout."""
        done = self.attempt(*line.split(), "-C", self.name, stdin=stdin)
        assert done.returncode == 0, f"{line}\n{done.stdout}{done.stderr}"
        assert "s3cret" not in done.stdout + done.stderr, f"{line} printed a secret"
        return done.stdout

    def topics(self) -> set[str]:
        return set(self.run("topics list -o name").split())

    def records(self, topic: str) -> list[dict[str, Any]]:
        """Returns the committed records, ordered by partition and offset."""
        if topic not in self.topics():
            return []
        lines = self.run(f"consume {topic} --from-beginning --until end --read-committed -f json -q").splitlines()
        return sorted(map(json.loads, lines), key=lambda record: (record["partition"], record["offset"]))

    def content(self, topic: str) -> list[dict[str, Any]]:
        return [record | {"topic": None, "offset": None} for record in self.records(topic)]

    def consumer(self, group: str) -> contextlib.closing[Consumer]:
        return contextlib.closing(Consumer({"bootstrap.servers": self.address, "group.id": group}))

    def commit(self, group: str, offset: int) -> None:
        with self.consumer(group) as consumer:
            consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)

    def committed(self, group: str) -> int:
        with self.consumer(group) as consumer:
            return consumer.committed([TopicPartition("orders", 0)], timeout=30)[0].offset


def fill(source: Broker) -> None:
    """Writes an aborted transaction between two committed ones, so that the offsets of the copy differ."""
    source.run("topics create orders -p 2 -c retention.ms=864000000")
    source.run("topics create orders.replica _schemas")
    source.run("produce orders.replica", "one\n")
    producer = Producer({"bootstrap.servers": source.address, "transactional.id": "fill"})
    producer.init_transactions(30)
    for label in ("first", "aborted", "last"):
        producer.begin_transaction()
        for n in range(1000):
            value = None if n == 7 else f"{label}-{n}".encode() + b"\xff\x00"
            producer.produce("orders", value, f"k{n}", partition=n % 2, headers=[("trace", b"\xfe1.0")])
        producer.flush(30)
        (producer.abort_transaction if label == "aborted" else producer.commit_transaction)(30)


def check_submitted_connectors(source: Broker, destination: Broker) -> None:
    expected = source.content("orders")
    assert len(expected) == 2000
    position = 800
    for group in ("billing.eu", "billing-eu"):
        source.commit(group, source.records("orders")[position]["offset"])
    topics = source.topics()

    copy = "copy * * --to-profile destination --follow --create-topics --translate-offsets=billing.* -z zstd"
    copy += " --sync-interval 1s --mirror-maker --execute"
    assert source.run(copy).count("created connector") == 2
    expect_soon("the committed records arrive unchanged", lambda: destination.content("orders") == expected)
    expect_soon("a topic that MirrorMaker excludes by default arrives", lambda: destination.records("orders.replica"))
    assert "864000000" in destination.run("configs describe --topic orders -o json")

    expect_soon("the group's offset is translated", lambda: destination.committed("billing.eu") > 0)
    # MirrorMaker keeps fewer offset pairs for older records, so the group may read some again. It must skip none.
    assert destination.committed("billing.eu") <= position
    source.commit("billing.eu", source.records("orders")[999]["offset"] + 1)
    expect_soon("the offset follows the group", lambda: destination.committed("billing.eu") >= 1000 - OFFSET_LAG_MAX)
    assert destination.committed("billing.eu") <= 1000
    assert destination.committed("billing-eu") < 0

    source.run("topics create late -p 3")
    source.run("produce late -k :", "a:1\nb:2\nc:3\n")
    expect_soon("a new topic arrives", lambda: destination.content("late") == source.content("late"))
    assert "_schemas" not in destination.topics()
    assert source.topics() == topics | {"late"}, "MirrorMaker wrote to the source"

    assert source.run(copy).count("already has this config") == 2
    assert ": tasks.max\n" in source.run(f"{copy} --tasks 2")
    print("ok: the same command changes only what differs")


def check_printed_connector(source: Broker, destination: Broker) -> None:
    printed = source.run("copy la?e la?e --to-profile destination --follow --mirror-maker=source")
    refused = destination.attempt("connect", "create", "-f", "-", "-C", destination.name, stdin=printed)
    assert refused.returncode == 2 and "contains a mask" in refused.stderr, refused.stderr
    # Only the destination has a literal password, so a copy within the source needs no editing.
    printed = source.run("copy l* dr-l* --follow --create-topics --mirror-maker=source")
    destination.run("connect create -f -", printed)
    expect_soon("a printed connector adds its prefix", lambda: source.content("dr-late") == source.content("late"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default="target/release/logbus", metavar="BIN")
    logbus = os.path.abspath(parser.parse_args().logbus)
    with tempfile.TemporaryDirectory(prefix="logbus-mm2-") as path, contextlib.ExitStack() as stack:
        directory = Path(path)
        source, destination, state = (
            stack.enter_context(Broker(logbus, name, directory)) for name in ("source", "destination", "state")
        )
        with ConnectWorker(state.address, directory, PROVIDERS | {"offset.flush.interval.ms": "1000"}) as worker:
            (directory / "secrets").write_text(f"password={source.password}\n")
            source.create_profile(f"${{file:{directory}/secrets:password}}", PROVIDERS)
            destination.create_profile(destination.password, {"logbus.connect.url": worker.url})
            try:
                fill(source)
                check_submitted_connectors(source, destination)
                check_printed_connector(source, destination)
                assert destination.run("connect list --failed -o name") == ""
            except AssertionError:
                print(worker.log_tail(), file=sys.stderr)
                raise
    return 0


if __name__ == "__main__":
    sys.exit(main())
