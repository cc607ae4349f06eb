"""Moves live applications from Apache Kafka 3.6 with ZooKeeper to logbus with `logbus copy`, in two runs.

The first run is a rehearsal and a planned cutover: every group must continue at exactly its next record. The second
is a failover to a standby after the source was killed: groups may repeat records, but must skip none that was copied.
"""

import argparse
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from confluent_kafka import KafkaException

from tests.harness import ROOT, Cluster, LaunchError, LogbusCluster, WaitError, free_port
from tests.suites.migration.operator_tools import CheckFailedError, expect, expect_in, log
from tests.suites.mirror.cutover_clients import (
    CODECS,
    LIVE_GROUPS,
    SUBJECT,
    TIMEOUT_S,
    TOPICS,
    Applications,
    Endpoints,
    Logs,
    Partition,
    Record,
    Sequences,
    order,
    wait_until,
)
from tests.suites.versions.daemon import Daemon, environment

RELEASE = "3.6.2"
SYNC_INTERVAL_S = 2
EXIT_PARTIAL, EXIT_DIFFERENT = 4, 5


class Mirror:
    """A logbus broker, and the commands that copy the source to it."""

    def __init__(self, logbus: Path, source: Endpoints, cluster: Cluster, registry_port: int) -> None:
        self.logbus, self.cluster = logbus, cluster
        self.destination = Endpoints(cluster.bootstrap, registry_port)
        self.common = ["copy", "*", "*", "-b", source.bootstrap, "--to-bootstrap-server", cluster.bootstrap]
        self.common += ["--schema-registry", source.registry, "--to-schema-registry", self.destination.registry]
        self.copy = [*self.common, "--create-topics", "--state", str(cluster.home / "state"), "--translate-offsets"]
        self.standby_log = cluster.home / "standby.log"

    def run(self, words: list[str], code: int = 0) -> str:
        """Runs a command, checks its exit code, and returns its stdout and stderr."""
        home = self.cluster.home
        done = subprocess.run(
            [self.logbus, *words], capture_output=True, text=True, env=environment(home), timeout=TIMEOUT_S, check=False
        )
        transcript = f"$ logbus {' '.join(words)}\n{done.stdout}{done.stderr}"
        with open(home / "commands.log", "a") as file:
            print(transcript, file=file)
        if done.returncode != code:
            raise CheckFailedError(f"expected exit code {code}, found {done.returncode}:\n{transcript}")
        return done.stdout + done.stderr

    def start_standby(self) -> subprocess.Popen[bytes]:
        command = [str(self.logbus), *self.copy, "--follow", "--sync-interval", f"{SYNC_INTERVAL_S}s"]
        standby = self.cluster.processes.start(command, self.standby_log, environment(self.cluster.home))
        wait_until("the standby reports", lambda: "group" in self.standby_output(standby))
        return standby

    def standby_output(self, standby: subprocess.Popen[bytes]) -> str:
        """Returns the output of a standby, which must still be running."""
        if standby.poll() is not None:
            raise CheckFailedError(f"the standby exited with {standby.returncode}:\n{self.standby_log.read_text()}")
        return self.standby_log.read_text()

    def stop_standby(self, standby: subprocess.Popen[bytes]) -> None:
        self.standby_output(standby)
        started = time.monotonic()
        standby.send_signal(signal.SIGTERM)
        code = standby.wait(TIMEOUT_S)
        log(f"the standby stopped in {time.monotonic() - started:.1f} s, with exit code {code}")
        expect(f"exit code of the standby, after\n{self.standby_log.read_text()}", code, 0)

    def codecs(self, topic: str) -> set[str]:
        """Returns the codecs of the batches in the broker's segment files."""
        found = set()
        for segment in self.cluster.nodes[1].data_dir.glob(f"{topic}-*/*.log"):
            data, position = segment.read_bytes(), 0
            while position < len(data):
                length, attributes = struct.unpack_from(">8xi9xh", data, position)
                if length == 0:
                    break
                found.add(CODECS[attributes & 7])
                position += 12 + length
        return found


@contextmanager
def empty_destination(logbus: Path, source: Endpoints, home: Path) -> Iterator[Mirror]:
    port = free_port()
    configs = {"logbus.admin.listener": f"127.0.0.1:{port}"}
    with LogbusCluster(logbus, nodes=1, configs=configs, home=home) as cluster:
        yield Mirror(logbus, source, cluster, port)


def sequences(logs: Logs, starts: dict[Partition, int] | None = None) -> Sequences:
    """Returns the records of each partition, or only those from the given offsets on."""
    starts = starts or dict.fromkeys(logs, 0)
    return {at: [record for offset, record in logs[at].items() if offset >= start] for at, start in starts.items()}


def total(records: Sequences) -> int:
    return sum(map(len, records.values()))


def expect_records(what: str, found: Sequences, expected: Sequences) -> None:
    expect(f"partitions of {what}", sorted(found), sorted(expected))
    for at, records in expected.items():
        for index, (one, other) in enumerate(zip(found[at], records, strict=False)):
            expect(f"{what}, record {index} of {at}", one, other)
        expect(f"{what}, number of records in {at}", len(found[at]), len(records))


def expect_prefix(what: str, found: Sequences, whole: Sequences) -> None:
    expect_records(what, found, {at: records[: len(found[at])] for at, records in whole.items()})


def check_formats(mirror: Mirror, copied: Sequences, schema_ids: list[int]) -> None:
    """Checks the schemas and the codecs without the source."""
    destination = mirror.destination
    versions = destination.request(f"/subjects/{SUBJECT}/versions")
    expect("schema IDs", [destination.request(f"/subjects/{SUBJECT}/versions/{n}")["id"] for n in versions], schema_ids)
    orders = [record for at, records in copied.items() if at[0] == "orders" for record in records]
    for record, decoded in zip(orders, destination.decode(record.value or b"" for record in orders), strict=True):
        expect("decoded order", decoded, order(int(record.key or b"")))
    expect("codecs of logs", mirror.codecs("logs"), set(CODECS))
    log(f"{len(orders)} Avro records decode with the destination's registry, and all {len(CODECS)} codecs are kept")


def resume_without_skips(mirror: Mirror, copied: Sequences, group: str, unread: Sequences) -> Sequences:
    """Resumes a group that has yet to process `unread`, and returns the records that it repeats."""
    resumed = sequences(mirror.destination.resume(group, {topic for topic, _ in unread}))
    expect_records(f"group {group}", resumed, {at: copied[at][len(copied[at]) - len(resumed[at]) :] for at in unread})
    repeated = {}
    for at, records in resumed.items():
        due = set(unread[at])
        expect(f"copied records of {at} that {group} skips", len((due & set(copied[at])) - set(records)), 0)
        repeated[at] = [record for record in records if record not in due]
    return repeated


def rehearse(mirror: Mirror, applications: Applications, history: Sequences) -> None:
    source = applications.source
    expect_in("rehearsal", mirror.run(mirror.copy, EXIT_PARTIAL), "a cutover now would leave records behind")
    offsets = {group: source.committed(group, topics) for group, topics in applications.groups.items()}
    copied, logs = sequences(mirror.destination.read()), source.read()
    expect_prefix("history, compared with the rehearsal", history, copied)
    expect_prefix("rehearsal", copied, sequences(logs))
    for group, starts in offsets.items():
        resume_without_skips(mirror, copied, group, sequences(logs, starts))
    mirror.run([*mirror.common, "--verify"], EXIT_DIFFERENT)
    log(f"the rehearsal copied {total(copied)} records, and {len(offsets)} groups were tried on them")

    mirror.run(["topics", "delete", *TOPICS, "--yes", "-b", mirror.destination.bootstrap])
    # Deleting a topic deletes its offsets, and a group without offsets may be gone already.
    listed = mirror.run(["groups", "list", "-o", "name", "-b", mirror.destination.bootstrap]).split()
    if remaining := [group for group in listed if group in offsets]:
        mirror.run(["groups", "delete", *remaining, "--yes", "-b", mirror.destination.bootstrap])
    mirror.run(mirror.copy, EXIT_PARTIAL)
    again = sequences(mirror.destination.read())
    expect_prefix("second copy", again, sequences(source.read()))
    expect_prefix("rehearsal, compared with the second copy", copied, again)
    log(f"the second copy started over, and copied {total(again)} records")


def wait_for_standby(mirror: Mirror, standby: subprocess.Popen[bytes], applications: Applications) -> None:
    """Waits until the destination has the records that were sent until now, and the live groups' progress."""
    applications.wait_for_traffic()
    sent = {at: records[-1] for at, records in applications.sent.items()}
    processed: dict[str, set[Record]] = {
        group: {record for records in read.values() for record in list(records)}
        for group, read in applications.processed.items()
    }

    def has_caught_up() -> bool:
        mirror.standby_output(standby)
        offsets = {group: mirror.destination.committed(group, topics) for group, topics in LIVE_GROUPS.items()}
        logs = mirror.destination.read()
        return all(record in logs[at].values() for at, record in sent.items()) and all(
            min(starts.values()) >= 0 and all(map(processed[group].isdisjoint, sequences(logs, starts).values()))
            for group, starts in offsets.items()
        )

    wait_until("the standby has caught up", has_caught_up)


def cut_over(mirror: Mirror, applications: Applications) -> None:
    source, destination = applications.source, mirror.destination
    history = sequences(source.read())
    applications.start()
    rehearse(mirror, applications, history)
    standby = mirror.start_standby()
    wait_for_standby(mirror, standby, applications)
    applications.stop()
    mirror.stop_standby(standby)
    started = time.monotonic()
    mirror.run(mirror.copy)
    verdict = f"the copy is equal: {len(TOPICS)} topics, {len(applications.groups)} groups, their schemas\n"
    expect_in("verification", mirror.run([*mirror.common, "--verify"]), verdict)
    log(f"the last copy and --verify passed in {time.monotonic() - started:.1f} s")

    logs, copied = source.read(), sequences(destination.read(isolation="read_uncommitted"))
    expect_records("source", sequences(logs), {at: history[at] + applications.sent[at] for at in history})
    expect_records("copy", copied, sequences(logs))
    check_formats(mirror, copied, applications.schema_ids)
    for group, topics in applications.groups.items():
        resumed = sequences(destination.resume(group, topics))
        expect_records(f"group {group}", resumed, sequences(logs, source.committed(group, topics)))
        if processed := applications.processed.get(group):
            both = {at: processed[at] + resumed[at] for at in resumed}
            expect_records(f"group {group} on both clusters", both, {at: copied[at] for at in resumed})
        log(f"group {group} continued at its next record, and read {total(resumed)} more")
    log(f"cutover: all {total(copied)} records are equal")


def fail_over(mirror: Mirror, applications: Applications, kafka: Cluster, registry: Daemon) -> None:
    source = applications.source
    logs = source.read()
    unread = {group: sequences(logs, source.committed(group, topics)) for group, topics in applications.groups.items()}
    applications.start()
    standby = mirror.start_standby()
    wait_for_standby(mirror, standby, applications)
    # The groups move on after the sync, so that they have records to repeat.
    applications.wait_for_traffic()
    reported = len(mirror.standby_output(standby))
    assert kafka.zookeeper is not None
    kafka.nodes[1].kill()
    kafka.zookeeper.kill()
    registry.stop()
    killed = time.monotonic()
    log("killed Kafka, ZooKeeper and the source's registry")

    def since_kill() -> str:
        return mirror.standby_output(standby)[reported:]

    wait_until("the standby reports the outage", lambda: "waiting for the source" in since_kill())
    log(f"the standby reported the outage after {time.monotonic() - killed:.1f} s")
    applications.abandon()
    # The standby must outlast the default --timeout, after which its requests have failed.
    time.sleep(max(0, killed + 32 - time.monotonic()))
    summaries = since_kill().count("waiting: ")
    wait_until("the standby reports that it still waits", lambda: since_kill().count("waiting: ") > summaries)
    mirror.stop_standby(standby)

    copied = sequences(mirror.destination.read(isolation="read_uncommitted"))
    sent = {at: records + applications.sent[at] for at, records in sequences(logs).items()}
    expect_prefix("standby", copied, sent)
    check_formats(mirror, copied, applications.schema_ids)
    for group, before in unread.items():
        processed = applications.processed.get(group, {})
        done = {record for records in processed.values() for record in records}
        due = {at: [r for r in records + applications.sent[at] if r not in done] for at, records in before.items()}
        repeated = resume_without_skips(mirror, copied, group, due)
        older = [record for records in repeated.values() for record in records if record not in done]
        expect(f"records from before the standby's start that {group} repeats", len(older), 0)
        log(f"group {group} skipped no record, and repeated {total(repeated)} ({len(done)} processed in this run)")
    log(f"failover: the standby has {total(copied)} of the {total(sent)} records that were sent")


def run(logbus: Path, home: Path) -> None:
    with Cluster(RELEASE, nodes=1, configs={"log.cleaner.backoff.ms": "200"}, home=home / "source") as kafka:
        registry = Daemon(logbus, ["--serve-schema-registry", "-b", kafka.bootstrap], kafka.home, kafka.processes)
        applications = Applications(Endpoints(kafka.bootstrap, registry.port))
        applications.fill()
        log(f"Kafka {RELEASE} is filled, compacted and trimmed")
        try:
            with empty_destination(logbus, applications.source, home / "cutover") as mirror:
                cut_over(mirror, applications)
            with empty_destination(logbus, applications.source, home / "failover") as mirror:
                fail_over(mirror, applications, kafka, registry)
        finally:
            applications.abandon()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=Path, default=ROOT / "target/release/logbus", metavar="BIN")
    parser.add_argument("--keep", action="store_true", help="keep the logs even if the test passes")
    options = parser.parse_args()
    home = Path(tempfile.mkdtemp(prefix="logbus-cutover-"))
    log(f"logs in {home}")
    try:
        run(options.logbus.resolve(), home)
    except (CheckFailedError, KafkaException, LaunchError, WaitError, subprocess.TimeoutExpired) as error:
        print(f"FAIL: {error}")
        return 1
    log("passed")
    if not options.keep:
        shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
