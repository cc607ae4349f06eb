"""Compares `logbus copy` with a warmed-up MirrorMaker 2 on compressed records, and measures an idle standby.

    benches/run copy --logbus target/release/logbus [--baseline OLD]                            about 3 minutes
    benches/run copy --logbus target/quick/logbus --records 200000 --rounds 1 --idle-seconds 5  a rehearsal

copy           `logbus copy` of one topic to another broker, from process start to exit.
MirrorMaker 2  The connector of `--mirror-maker`, with large batches and the same codec. Its first copy is not measured,
               and the others are measured from the first record that arrives, so its startup is left out.
idle           `copy '*' '*' --create-topics --state DIR --follow --translate-offsets` over 300 idle topics.
idle baseline  The same with the binary OLD, without `--translate-offsets`.

CPU and memory are those of the copier alone. Rates and CPU are the medians of the rounds. The figures are JSON on
stdout. The exit code is 1 unless `copy` has 3 times the rate of MirrorMaker 2 at a quarter of its CPU per record, needs
less than 100 MB, and idles at less than 2 % of a core. Needs Java and Maven.
"""

import argparse
import contextlib
import json
import os
import random
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from benches.compare.support import brokers, machine
from benches.compare.support.cost import cost_of
from tests.harness import Processes, wait_until
from tests.harness.connect import ConnectWorker

MIN_RATE_RATIO, MAX_CPU_RATIO, MAX_RSS_MB, MAX_IDLE_PERCENT = 3, 0.25, 100, 2
PARTITIONS, IDLE_TOPICS, DISTINCT_RECORDS = 8, 300, 20_000
TIMEOUT_SECONDS = 120
MIRROR_MAKER_TUNING = {
    "producer.override.batch.size": 262_144,
    "producer.override.linger.ms": 20,
    "producer.override.send.buffer.bytes": -1,
    "source.consumer.max.poll.records": 5000,
    "source.consumer.receive.buffer.bytes": -1,
}


class Cost(NamedTuple):
    records: int
    seconds: float
    cpu_seconds: float
    peak_rss_mb: float


class Clusters(NamedTuple):
    logbus: str
    directory: Path
    source: str
    destination: str

    def run(self, line: str, stdin: bytes = b"") -> bytes:
        command = [self.logbus, *line.split()]
        done = subprocess.run(command, input=stdin, capture_output=True, timeout=TIMEOUT_SECONDS, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{line} exited with {done.returncode}: {done.stderr.decode()}")
        return done.stdout

    def copy(self, names: str) -> str:
        return f"copy {names} --create-topics -b {self.source} --to-bootstrap-server {self.destination}"

    def arrived(self, topic: str = "") -> int:
        """Returns the number of records in one topic of the destination, or in all."""
        return sum(
            map(
                int, self.run(f"offsets get {topic} -b {self.destination} -o csv --columns offset --no-headers").split()
            )
        )


@contextlib.contextmanager
def two_brokers(logbus: str) -> Iterator[Clusters]:
    with contextlib.ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-copy-")))
        addresses = []
        for name in ("source", "destination"):
            # The rates must not depend on the disk, so the logs stay in the page cache.
            broker = brokers.Logbus(brokers.Tools(logbus), directory / name, brokers.UNBOUNDED_CACHE)
            addresses.append(stack.enter_context(broker).address)
        yield Clusters(logbus, directory, *addresses)


def fill(clusters: Clusters, records: int, codec: str) -> None:
    """Produces JSON records of about 500 bytes. A batch is too small to contain one twice."""
    rng = random.Random(1)
    words = [rng.randbytes(4).hex() for _ in range(200)]

    def line() -> bytes:
        items = [
            {"sku": rng.choice(words), "quantity": rng.randrange(9), "cents": rng.randrange(9999)} for _ in range(8)
        ]
        return (
            f"{json.dumps({'id': rng.randbytes(16).hex(), 'customer': rng.choice(words), 'items': items})}\n".encode()
        )

    lines, path = [line() for _ in range(DISTINCT_RECORDS)], clusters.directory / "records"
    with open(path, "wb") as file:
        file.writelines(lines[n % DISTINCT_RECORDS] for n in range(records))
    clusters.run(f"topics create events -p {PARTITIONS} -b {clusters.source}")
    clusters.run(f"produce events -f {path} -z {codec} --linger 50ms -b {clusters.source}")
    path.unlink()
    os.sync()
    # The first read also loads and verifies the log.
    clusters.run(f"bench consume events -b {clusters.source}")


def copy_with_logbus(clusters: Clusters, topic: str, records: int) -> Cost:
    cost = cost_of([clusters.logbus, *clusters.copy(f"events {topic}").split()])
    if (arrived := clusters.arrived(topic)) != records:
        raise RuntimeError(f"the copy has {arrived} of {records} records")
    return Cost(records, *cost)


def copy_with_mirror_maker(clusters: Clusters, worker: ConnectWorker, topic: str, records: int, codec: str) -> Cost:
    pid, at, tasks = worker.process.pid, f"--connect-url {worker.url}", min(os.cpu_count() or 1, PARTITIONS)
    clusters.run(f"topics create {topic} -p {PARTITIONS} -b {clusters.destination}")
    connector = clusters.run(f"{clusters.copy(f'events {topic}')} -z {codec} --follow --mirror-maker --tasks {tasks}")
    tuning = " ".join(f"--set {key}={value}" for key, value in MIRROR_MAKER_TUNING.items())
    clusters.run(f"connect create -f - {tuning} {at}", connector)
    wait_until("MirrorMaker's first record arrives", lambda: clusters.arrived(topic) > 0, pause=0.1)
    left, started, cpu = records - clusters.arrived(topic), time.monotonic(), machine.cpu_seconds(pid)
    if left <= 0:
        raise RuntimeError("MirrorMaker finished before it could be measured: raise --records")
    wait_until("MirrorMaker's last record arrives", lambda: clusters.arrived(topic) >= records, pause=0.1)
    cost = Cost(left, time.monotonic() - started, machine.cpu_seconds(pid) - cpu, machine.memory_bytes(pid)[1] / 1e6)
    clusters.run(f"connect delete {json.loads(connector)['name']} --yes {at}")
    return cost


def compare(logbus: str, records: int, codec: str, rounds: int) -> dict[str, list[Cost]]:
    with two_brokers(logbus) as clusters:
        fill(clusters, records, codec)
        ours = [copy_with_logbus(clusters, f"copy{n}.events", records) for n in range(rounds)]
        os.sync()
        # The heap is that of bin/connect-distributed.sh.
        jvm = ["-Xms256m", *brokers.KAFKA_JVM]
        with ConnectWorker(clusters.destination, clusters.directory, heap="2g", jvm_options=jvm) as worker:
            theirs = [
                copy_with_mirror_maker(clusters, worker, f"mm{n}.events", records, codec) for n in range(rounds + 1)
            ]
        return {"copy": ours, "MirrorMaker 2": theirs[1:]}


def follow_idle_topics(logbus: str, copier: str, options: list[str], seconds: float) -> tuple[float, float]:
    """Returns the percentage of a core, and the resident megabytes."""
    with two_brokers(logbus) as clusters, contextlib.closing(Processes()) as processes:
        topics, log = [f"idle-{n}" for n in range(IDLE_TOPICS)], clusters.directory / "copy.log"
        clusters.run(f"topics create {' '.join(topics)} -p 1 -b {clusters.source}")
        for topic in topics:
            clusters.run(f"produce {topic} -b {clusters.source}", b"one\n")
        every_topic = " ".join(f"--topic {topic}" for topic in topics)
        undo = clusters.directory / "undo.json"
        clusters.run(
            f"groups reset-offsets readers {every_topic} --to-latest --create --execute --backup {undo} -b {clusters.source}"
        )
        command = [copier, *clusters.copy("* *").split(), "--state", str(clusters.directory / "state"), "--follow"]
        process = processes.start(command + options, log)
        wait_until(
            "the idle topics are copied", lambda: process.poll() is not None or clusters.arrived() == IDLE_TOPICS
        )
        # The first checkpoints are not part of idling.
        time.sleep(min(seconds, 5))
        if process.poll() is not None:
            raise RuntimeError(f"{copier} exited with {process.returncode}: {log.read_text()}")
        started, cpu = time.monotonic(), machine.cpu_seconds(process.pid)
        time.sleep(seconds)
        share = (machine.cpu_seconds(process.pid) - cpu) / (time.monotonic() - started)
        return 100 * share, machine.memory_bytes(process.pid)[0] / 1e6


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, metavar="BIN")
    parser.add_argument("--baseline", metavar="OLD", help="an older binary, for the idle row")
    parser.add_argument("--records", type=int, default=1_000_000)
    parser.add_argument("--codec", default="zstd", choices=["gzip", "snappy", "lz4", "zstd"])
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--idle-seconds", type=float, default=20, help="best a multiple of the 10 s between syncs")
    options = parser.parse_args()
    logbus, figures = os.path.abspath(options.logbus), {}
    rate, cpu = {}, {}
    for name, costs in compare(logbus, options.records, options.codec, options.rounds).items():
        rate[name] = statistics.median(cost.records / cost.seconds for cost in costs)
        cpu[name] = statistics.median(cost.cpu_seconds / cost.records for cost in costs)
        figures[f"{name}: records/s"] = rate[name]
        figures[f"{name}: CPU seconds per million records"] = cpu[name] * 1e6
        figures[f"{name}: peak RSS, MB"] = max(cost.peak_rss_mb for cost in costs)
    rate_ratio, cpu_ratio = rate["copy"] / rate["MirrorMaker 2"], cpu["copy"] / cpu["MirrorMaker 2"]
    figures |= {"copy: ratio of rates": rate_ratio, "copy: ratio of CPU": cpu_ratio}
    copiers = {"idle": (logbus, ["--translate-offsets"])}
    if options.baseline:
        copiers["idle baseline"] = (os.path.abspath(options.baseline), [])
    for name, (copier, more) in copiers.items():
        percent, rss = follow_idle_topics(logbus, copier, more, options.idle_seconds)
        figures |= {f"{name}: % of a core": percent, f"{name}: RSS, MB": rss}
    print(json.dumps({name: round(value, 3) for name, value in figures.items()}, indent=2))
    is_fast = rate_ratio >= MIN_RATE_RATIO and cpu_ratio <= MAX_CPU_RATIO
    is_light = figures["copy: peak RSS, MB"] < MAX_RSS_MB and figures["idle: % of a core"] < MAX_IDLE_PERCENT
    return 0 if is_fast and is_light else 1
