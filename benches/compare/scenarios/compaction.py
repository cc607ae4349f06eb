"""The log cleaner beside Apache Kafka's on the same records, and what it leaves beside a model.

    benches/run compaction                        ten million records over 100,000 keys: ten minutes, 6 GB of disk
    benches/run compaction --records 1000000      a rehearsal

Records, tombstones and transactions, a fifth of them aborted, are written once to a directory that both can serve. Each then
compacts a copy of it. A third copy is compacted by logbus while it is killed (SIGKILL) again and again; Apache Kafka's dump-log
reads every segment of it, and Apache Kafka serves it and cleans on. What is left is judged record by record. The figures are
JSON on stdout. Nothing else should run meanwhile. `make setup release` has what it needs.
"""

import argparse
import json
import os
import random
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator

from benches.compare.support import brokers
from benches.compare.support.progress import say
from tests.harness import run, wait_until
from tests.harness.paths import KAFKA_JARS

TOPIC = "table"
SEGMENT = 64 << 20
PAD = "x" * 60
# Records of a transaction, and which of the transactions are aborted.
TRANSACTION, ABORTED = 2_000, 5


class Node(brokers.Kafka):
    """One node's directory and properties, which either broker serves."""

    program = "logbus"

    def start(self) -> float:
        self.cluster.nodes[1].logbus = self.tools.logbus if self.program == "logbus" else None
        return super().start()

    def compacted(self) -> int:
        """Up to which offset the partition is compacted."""
        try:
            with open(os.path.join(self.data, "cleaner-offset-checkpoint")) as f:
                lines = [line.split() for line in f]
        except FileNotFoundError:
            return 0
        return next((int(line[2]) for line in lines if line[0] == TOPIC), 0)

    def segments(self) -> list[str]:
        directory = os.path.join(self.data, f"{TOPIC}-0")
        return sorted(os.path.join(directory, name) for name in os.listdir(directory) if name.endswith(".log"))

    def sealed_up_to(self) -> int:
        """The first offset of the segment that is written to, which no cleaner touches."""
        return int(os.path.basename(self.segments()[-1]).removesuffix(".log"))

    def size(self) -> int:
        return sum(os.path.getsize(segment) for segment in self.segments())

    def compact(self) -> None:
        self.tool("configs", "set", "--topic", TOPIC, "cleanup.policy=compact", "--yes")

    def wait_until_compacted(self) -> None:
        what = f"{self.program} has compacted {TOPIC}"
        wait_until(what, lambda: self.compacted() >= self.sealed_up_to(), 600, pause=0.02)


class Records:
    """What is written: record N has a key and a value that follow from N."""

    def __init__(self, count: int, keys: int) -> None:
        self.count, self.keys = count, keys
        # A tenth in the middle is written in transactions.
        self.transactions = range(count * 4 // 10, count * 5 // 10)

    def key(self, n: int) -> int:
        return (n * 2_654_435_761 >> 9) % self.keys

    @staticmethod
    def is_tombstone(n: int) -> bool:
        return n % 37 == 0

    def is_aborted(self, n: int) -> bool:
        return n in self.transactions and (n - self.transactions.start) // TRANSACTION % ABORTED == 0

    def last(self, end: int) -> dict[int, int]:
        """Each key's last committed record before `end`."""
        return {self.key(n): n for n in range(end) if not self.is_aborted(n)}

    def lines(self, numbers: range) -> Iterator[str]:
        for n in numbers:
            yield f"{self.key(n)}:NULL\n" if self.is_tombstone(n) else f"{self.key(n)}:{n} {PAD}\n"

    def write_plain(self, node: Node, numbers: range) -> None:
        words = ["produce", TOPIC, "-k", ":", "--null", "NULL", "-q", "-b", node.address]
        with subprocess.Popen([node.tools.logbus, *words], stdin=subprocess.PIPE, text=True) as process:
            assert process.stdin is not None
            process.stdin.writelines(self.lines(numbers))
            process.stdin.close()
            if process.wait() != 0:
                raise SystemExit("logbus produce failed")

    def write_transactions(self, node: Node) -> None:
        from confluent_kafka import Producer

        producer = Producer({"bootstrap.servers": node.address, "transactional.id": "writer", "linger.ms": 5})
        producer.init_transactions()
        for first in range(self.transactions.start, self.transactions.stop, TRANSACTION):
            producer.begin_transaction()
            for n in range(first, min(first + TRANSACTION, self.transactions.stop)):
                value = None if self.is_tombstone(n) else f"{n} {PAD}"
                producer.produce(TOPIC, value, str(self.key(n)))
            if self.is_aborted(first):
                # Flushed first, so that there is something to abort.
                producer.flush()
                producer.abort_transaction()
            else:
                producer.commit_transaction()

    def write(self, node: Node) -> None:
        self.write_plain(node, range(self.transactions.start))
        self.write_transactions(node)
        self.write_plain(node, range(self.transactions.stop, self.count))


def judge(node: Node, records: Records) -> dict[str, int]:
    """Holds what a reader gets against the model: below what is compacted each key has its last committed record and no other,
    and nothing is missing after it."""
    compacted = node.compacted()
    words = ["consume", TOPIC, "--from-beginning", "--until", "end", "--read-committed", "-q", "-f", "json"]
    read = subprocess.Popen([node.tools.logbus, *words, "-b", node.address], stdout=subprocess.PIPE, text=True)
    assert read.stdout is not None
    left: list[tuple[int, int | None]] = []
    tail: list[tuple[int, int | None]] = []
    for line in read.stdout:
        record = json.loads(line)
        value = None if record["value"] is None else int(record["value"].split()[0])
        (left if record["offset"] < compacted else tail).append((int(record["key"]), value))
    if read.wait() != 0:
        raise SystemExit("logbus consume failed")
    # The first value after what is compacted says which record that offset is; tombstones do not tell theirs.
    first = next((i, value) for i, (_, value) in enumerate(tail) if value is not None)
    boundary = first[1] - first[0]

    def as_read(n: int) -> tuple[int, int | None]:
        return records.key(n), None if records.is_tombstone(n) else n

    expected = sorted(records.last(boundary).values())
    if left != [as_read(n) for n in expected]:
        raise SystemExit(f"{len(left)} records are left where the model has {len(expected)}, or others")
    if tail != [as_read(n) for n in range(boundary, records.count)]:
        raise SystemExit(f"records are missing after offset {compacted}, which nobody has compacted")
    return {"keys": len(left), "tombstones": sum(value is None for _, value in left), "not compacted": len(tail)}


class Copies:
    """The written directory, served anew for each that compacts it."""

    def __init__(self, node: Node) -> None:
        self.node, self.written = node, node.data + ".written"
        os.rename(node.data, self.written)

    def serve(self, program: str) -> Node:
        shutil.rmtree(self.node.data, ignore_errors=True)
        shutil.copytree(self.written, self.node.data)
        self.node.program = program
        self.node.start()
        return self.node


def timed(copies: Copies, program: str, records: Records) -> dict[str, object]:
    node = copies.serve(program)
    # A JVM has compiled what it runs, and both are done with their start.
    time.sleep(20)
    before, cpu, began = node.size(), node.cpu(), time.monotonic()
    node.compact()
    node.wait_until_compacted()
    figures: dict[str, object] = {
        "seconds": round(time.monotonic() - began, 2),
        "cpu seconds": round(node.cpu() - cpu, 2),
        "peak MB": node.peak_rss() // 10**6,
        "MB before": before // 10**6,
    }
    time.sleep(2)
    figures |= {"MB after": node.size() // 10**6, "left": judge(node, records)}
    node.stop()
    return figures


def killed(copies: Copies, records: Records) -> dict[str, object]:
    """Compacted by a logbus that never gets far, then by one that does, then by Apache Kafka."""
    node, kills = copies.serve("logbus"), 0
    node.compact()
    chance = random.Random(4)
    while node.compacted() < node.sealed_up_to() and kills < 12:
        time.sleep(chance.uniform(0.2, 1.5))
        node.kill()
        kills += 1
        node.start()
    node.wait_until_compacted()
    left = judge(node, records)
    node.stop()
    for segment in node.segments():
        words = ["org.apache.kafka.tools.DumpLogSegments", "--deep-iteration", "--files", segment]
        told = run(*node.tools.java("-Xmx512m"), *words, timeout=600)
        if "mismatch" in told.lower() or "not consecutive" in told.lower():
            raise SystemExit(f"Apache Kafka finds a fault in {segment}")
    node.program = "kafka"
    node.start()
    served = judge(node, records)
    before = node.compacted()
    for _ in range(2):
        records.write_plain(node, range(records.count // 5))
    wait_until("Apache Kafka has compacted more", lambda: node.compacted() > before, 120)
    node.stop()
    return {"kills": kills, "left": left, "served by Apache Kafka": served == left, "cleaned on by it": True}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--records", type=int, default=10_000_000)
    parser.add_argument("--keys", type=int, default=100_000)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--jars", default=KAFKA_JARS, help="Apache Kafka's")
    given = parser.parse_args()
    tools = brokers.Tools(given.logbus, given.jars)
    records = Records(given.records, given.keys)
    configs = {"log.cleaner.backoff.ms": "100", "log.segment.delete.delay.ms": "1000"}
    with tempfile.TemporaryDirectory(prefix="compaction-") as directory, Node(tools, directory, configs) as node:
        node.create(TOPIC, segment_bytes=SEGMENT)
        records.write(node)
        say(f"{given.records} records written, {node.size() // 10**6} MB")
        node.stop()
        copies = Copies(node)
        figures: dict[str, object] = {}
        for program in ("logbus", "kafka"):
            figures[program] = timed(copies, program, records)
            say(f"{program}: {figures[program]}")
        figures["killed"] = killed(copies, records)
    print(json.dumps(figures, indent=2))
    return 0
