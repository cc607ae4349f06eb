"""Reads the message formats of Kafka 0.9 and 0.10 from Kafka 2.8.2. kcat writes the records and is the reference."""

import json
import os
import subprocess
import time
from pathlib import Path

from tests.harness import Cluster
from tests.suites.versions.storage.support import ClusterTest

FORMATS = {"v0": "0.9.0", "v1": "0.10.2"}
CODECS = {"none": "uncompressed", "gzip": "gzip", "snappy": "snappy", "lz4": "lz4"}
TOPICS = {
    **{
        f"{magic}-{name}": f"message.format.version={version} compression.type={codec}"
        for magic, version in FORMATS.items()
        for name, codec in CODECS.items()
    },
    "v1-append-time": "message.format.version=0.10.2 compression.type=gzip message.timestamp.type=LogAppendTime",
    "mixed": "message.format.version=0.9.0 compression.type=gzip",
}
# The configs with which `mixed` gets its second and third five records.
UPGRADES = [
    "message.format.version=0.10.2 compression.type=uncompressed",
    "message.format.version=2.8 compression.type=lz4",
]
GROUP_MANAGER = "kafka.coordinator.group.GroupMetadataManager"


def value(offset: int) -> str:
    return f"v{offset}-{'x' * 40}"


def values(topic: str) -> list[str]:
    return [value(offset) for offset in range(15 if topic == "mixed" else 5)]


class OldFormats(ClusterTest):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster("2.8.2", nodes=2))
        for topic, configs in TOPICS.items():
            cls.run_logbus(f"topics create {topic} -p 1 -r 2 " + " ".join(f"-c {config}" for config in configs.split()))
            cls.produce(topic, 0)
        for step, configs in enumerate(UPGRADES, 1):
            cls.cluster.tool("kafka-configs", "--alter", "--topic", "mixed", "--add-config", configs.replace(" ", ","))
            cls.produce("mixed", 5 * step)

    @classmethod
    def produce(cls, topic: str, first: int) -> None:
        for offsets in (range(first, first + 3), range(first + 3, first + 5)):
            cls.kcat("-P", "-t", topic, "-K:", "-Xlinger.ms=300", stdin="".join(f"k{n}:{value(n)}\n" for n in offsets))

    def read(self, topic: str) -> list[str]:
        return self.kcat("-C", "-t", topic, "-e", "-f", "%o %k %s %T\n").splitlines()

    def segment(self, topic: str) -> Path:
        return self.cluster.nodes[1].data_dir / f"{topic}-0" / f"{0:020}.log"

    def test_consume_agrees_with_kcat(self) -> None:
        for topic in TOPICS:
            with self.subTest(topic):
                lines = self.run_logbus(f"consume {topic} --from-beginning --until end -o json").stdout.splitlines()
                records = [json.loads(line) for line in lines]
                self.assertEqual([record["value"] for record in records], values(topic))
                for record, expected in zip(records, self.read(topic), strict=True):
                    # kcat prints 0 or -1 for a record without a timestamp.
                    *fields, timestamp = expected.split()
                    self.assertEqual([str(record["offset"]), record["key"], record["value"]], fields)
                    self.assertEqual(record["timestamp"], int(timestamp) if int(timestamp) > 0 else -1)
                    self.assertEqual(record["time"] is None, record["timestamp"] == -1)

    def test_the_console_consumer_agrees_with_kafkas(self) -> None:
        options = "--topic mixed --partition 0 --offset 1 --max-messages 14"
        options += " --formatter kafka.tools.DefaultMessageFormatter"
        expected = self.cluster.tool("kafka-console-consumer", *options.split(), "--property", "print.timestamp=true")
        actual = self.run_logbus(f"kafka-console-consumer {options} --formatter-property print.timestamp=true")
        self.assertEqual(actual.stdout, expected.stdout)

    def test_responses_that_are_cut_off_lose_nothing(self) -> None:
        for size in (20, 100, 130, 200):
            options = f"--from-beginning --max-messages 15 --command-property max.partition.fetch.bytes={size}"
            self.assertEqual(
                self.run_logbus(f"kafka-console-consumer --topic mixed {options}").stdout.split(), values("mixed")
            )

    def test_copy_and_restore_keep_the_records(self) -> None:
        self.run_logbus("topics create copied restored -p 1 -r 1")
        self.run_logbus("copy mixed copied")
        self.assertEqual(self.read("copied")[5:], self.read("mixed")[5:])
        self.assertEqual([line.split()[2] for line in self.read("copied")], values("mixed"))
        self.run_logbus("backup create saved --topic mixed")
        self.run_logbus("backup restore saved --rename mixed=restored --yes")
        self.assertEqual(self.read("restored"), self.read("copied"))

    def test_sql_and_search_see_every_record(self) -> None:
        self.assertEqual(self.run_logbus("sql 'select count(*) as n from mixed' -o csv").stdout.split(), ["n", "15"])
        timed = self.run_logbus("sql 'select count(timestamp) as n from mixed' -o csv")
        self.assertEqual(timed.stdout.split(), ["n", "10"])
        found = self.run_logbus("consume mixed --from-beginning --until end --grep v1 -o json").stdout.splitlines()
        self.assertEqual(sorted(json.loads(line)["offset"] for line in found), [1, 10, 11, 12, 13, 14])

    def test_lag_has_an_age_only_for_records_with_timestamps(self) -> None:
        for topic in ("v0-none", "v1-gzip"):
            self.run_logbus(f"groups reset-offsets {topic}-reader --topic {topic} --to-offset 1 --create --yes")
        rows = {row["topic"]: row for row in self.data("lag v0-none-reader v1-gzip-reader")}
        self.assertEqual([rows["v0-none"]["lag"], rows["v1-gzip"]["lag"], rows["v0-none"]["lag_ms"]], [4, 4, None])
        written = int(self.read("v1-gzip")[1].split()[-1])
        self.assertAlmostEqual(time.time() * 1000 - rows["v1-gzip"]["lag_ms"], written, delta=60_000)

    def test_a_rate_without_timestamps_is_unknown(self) -> None:
        (row,) = json.loads(self.run_logbus("report capacity v0-none -o json", code=4).stdout)["data"]["topics"]
        needs = row["needs"]
        self.assertEqual([row["records_per_second"], needs["bytes_in_per_second"], needs["disk_bytes"]], [None] * 3)

    def test_replica_verification_reaches_the_end(self) -> None:
        command = [os.environ["LOGBUS_BIN"], "kafka-replica-verification", "--broker-list", self.cluster.bootstrap]
        command += ["--topic-white-list", "mixed", "--time", "-2", "--report-interval-ms", "1000"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as tool:
            assert tool.stdout
            report = next((line for line in tool.stdout if "max lag" in line), "")
            tool.kill()
        self.assertIn("max lag is 0 for partition mixed-0 at offset 15", report)

    def test_dump_log_prints_and_counts_every_record(self) -> None:
        for topic in TOPICS:
            with self.subTest(topic):
                lines = self.run_logbus(f"dump-log {self.segment(topic)} -p -o json", connect=False).stdout.splitlines()
                records = [item for item in map(json.loads, lines) if item["kind"] == "record"]
                self.assertEqual([record["value"] for record in records], values(topic))

    def test_old_coordinator_formatters_agree_with_kafkas(self) -> None:
        self.run_logbus("consume mixed --group formatted --from-beginning -n 15")
        self.kcat("-P", "-t", "mixed-transactions", "-Xtransactional.id=payer", stdin="paid\n")
        for topic, formatter in (
            ("__consumer_offsets", f"{GROUP_MANAGER}$OffsetsMessageFormatter"),
            ("__consumer_offsets", f"{GROUP_MANAGER}$GroupMetadataMessageFormatter"),
            ("__transaction_state", "kafka.coordinator.transaction.TransactionLog$TransactionLogMessageFormatter"),
        ):
            with self.subTest(formatter):
                options = f"--topic {topic} --from-beginning --timeout-ms 8000 --formatter {formatter}"
                options += " --consumer-property enable.auto.commit=false"
                expected = self.cluster.tool("kafka-console-consumer", *options.split(), release="3.6.2").stdout
                actual = self.run_logbus(f"kafka-console-consumer {options}").stdout
                # Each console consumer adds a group of its own.
                kept = [
                    sorted(row for row in out.splitlines() if "::" in row and "console-" not in row)
                    for out in (actual, expected)
                ]
                self.assertEqual(kept[0], kept[1])
                self.assertTrue(kept[0])

    def test_share_and_streams_tools_delete_no_consumer_group(self) -> None:
        self.run_logbus("groups reset-offsets bystander --topic mixed --to-earliest --create --yes")
        for tool, code in (("kafka-share-groups", 0), ("kafka-streams-groups", 1)):
            self.assertIn(
                "UnsupportedVersionException", self.run_logbus(f"{tool} --delete --all-groups", code=code).stdout
            )
        self.assertIn("bystander", self.cluster.tool("kafka-consumer-groups", "--list").stdout.split())

    def test_zookeeper_shell_reads_a_broker_and_rejects_zookeeper(self) -> None:
        shell = self.run_logbus(f"zookeeper-shell {self.cluster.bootstrap} get /controller", connect=False)
        self.assertEqual(json.loads(shell.stdout.splitlines()[-1])["brokerid"], self.cluster.metadata().controller)
        assert self.cluster.zookeeper
        refused = self.run_logbus(f"zookeeper-shell {self.cluster.zookeeper.address} ls /", connect=False, code=1)
        self.assertIn("is a ZooKeeper server", refused.stderr)
        self.assertNotIn("SyncConnected", refused.stdout)
