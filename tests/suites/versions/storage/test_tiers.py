"""Sizes, previews and uploads of tiered topics, on Kafka 3.9.1 with LocalTieredStorage."""

import json
import shlex
from typing import Any

from tests.harness import TIERED_STORAGE_JARS, Cluster, wait_until
from tests.suites.versions.storage.support import ClusterTest

RECORDS, RECORD_BYTES = 20_000, 1_000
# Batch and record headers add about 1%.
TOTAL_BYTES = RECORDS * RECORD_BYTES
BROKER = {
    "remote.log.storage.system.enable": "true",
    "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
    "rsm.config.dir": "{home}/remote",
    "remote.log.manager.task.interval.ms": "500",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "remote.log.metadata.manager.listener.name": "CLIENTS",
    "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
    "rlmm.config.remote.log.metadata.common.client.sasl.mechanism": "PLAIN",
    "rlmm.config.remote.log.metadata.common.client.sasl.jaas.config": (
        'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin";'
    ),
}
# About 1 MiB of the first two stays local, and nothing of the third.
TOPICS = {
    "app-tiered": "local.retention.bytes=1",
    "app-shrunk": "local.retention.bytes=1",
    "app-cold": "local.retention.ms=1000",
}


class Tiers(ClusterTest):
    @classmethod
    def setUpClass(cls) -> None:
        cluster = Cluster("3.9.1", nodes=1, users=["app", "ops"], configs=BROKER, extra_jars=TIERED_STORAGE_JARS)
        cls.cluster = cls.enterClassContext(cluster)
        grant = "--add --allow-principal User:app --operation All --topic app- --resource-pattern-type prefixed"
        # `ops` may also describe the cluster, but may not read the metadata topic either.
        cluster.tool("kafka-acls", *grant.split(), "--allow-principal", "User:ops")
        cluster.tool("kafka-acls", "--add", "--allow-principal", "User:ops", "--operation", "Describe", "--cluster")
        for topic, config in TOPICS.items():
            cls.run_logbus(
                f"topics create {topic} -p 1 -r 1 -c remote.storage.enable=true -c segment.bytes=1048576 -c {config}"
            )
            cls.kcat("-P", "-t", topic, "-Xbatch.size=100000", stdin=f"{'x' * RECORD_BYTES}\n" * RECORDS)
        for topic in TOPICS:
            limit = 0 if topic == "app-cold" else 1 << 20
            wait_until(f"{topic} is tiered", lambda topic=topic, limit=limit: cls.local_bytes(topic) <= limit)  # type: ignore[misc]

    @classmethod
    def local_bytes(cls, topic: str) -> int:
        try:
            return sum(path.stat().st_size for path in (cls.cluster.nodes[1].data_dir / f"{topic}-0").glob("*.log"))
        except FileNotFoundError:
            return TOTAL_BYTES

    def assert_near(self, actual: float, expected: float) -> None:
        self.assertAlmostEqual(actual / expected, 1, delta=0.03)

    def listed(self, topic: str, user: str = "admin") -> Any:
        return next(row for row in self.data("topics list", user) if row["name"] == topic)

    def test_list_and_describe_count_the_remote_tier(self) -> None:
        for topic in ("app-tiered", "app-cold"):
            (described,) = self.data(f"topics describe {topic}")
            for size in (self.listed(topic), described["extents"][0]):
                self.assertEqual(size["bytes"], self.local_bytes(topic))
                self.assert_near(size["bytes"] + size["remote"]["estimated_bytes"], TOTAL_BYTES)
        self.assertRegex(self.run_logbus("topics list").stdout, r"app-tiered .* 19\.\d MiB")

    def test_the_remote_size_is_that_of_the_stored_segments(self) -> None:
        for topic in ("app-tiered", "app-cold"):
            stored = sum(path.stat().st_size for path in self.cluster.home.glob(f"**/remote/**/{topic}-0-*/*.log"))
            (described,) = self.data(f"topics describe {topic}")
            self.assertEqual((described["tiers"]["remote_bytes"], described["tiers"]["is_estimate"]), (stored, False))
            self.assertEqual(described["extents"][0]["uploads"], {"state": "ok"})
            polled = next(row for row in self.data("top --once")["topics"] if row["topic_name"] == topic)
            self.assertEqual(polled["tiers"], described["tiers"])

    def test_without_the_metadata_topic_sizes_are_estimates_and_uploads_unknown(self) -> None:
        self.assertRegex(self.run_logbus("topics list", user="ops").stdout, r"app-tiered .* ~19\.\d MiB")
        (described,) = self.data("topics describe app-tiered", "ops")
        self.assertTrue(described["tiers"]["is_estimate"])
        self.assert_near(described["tiers"]["total_bytes"], TOTAL_BYTES)
        self.assertIn(
            "needs the Read ACL",
            self.run_logbus("runbook stalled-uploads --topic app-tiered", user="ops", code=5).stdout,
        )

    def test_failing_uploads_are_found_and_their_repair_is_proven(self) -> None:
        self.run_logbus("topics create app-stuck -p 1 -r 1 -c remote.storage.enable=true -c segment.bytes=1048576")
        self.kcat("-P", "-t", "app-stuck", "-Xbatch.size=100000", stdin=f"{'x' * RECORD_BYTES}\n" * 1_500)

        def extent() -> Any:
            return self.data("topics describe app-stuck")[0]["extents"][0]

        wait_until("a segment is uploaded", lambda: extent()["tiers"]["remote_bytes"])
        (directory,) = self.cluster.home.glob("**/remote/**/app-stuck-0-*")
        away = directory.rename(self.cluster.home / "away")
        directory.touch()
        self.kcat("-P", "-t", "app-stuck", "-Xbatch.size=100000", stdin=f"{'x' * RECORD_BYTES}\n" * 2_000)
        wait_until("uploads fail", lambda: extent()["uploads"].get("cause") == "failing")
        checks = json.loads(self.run_logbus("health --sample 0s -o json", code=5).stdout)["data"]
        (finding,) = next(check for check in checks if check["check"] == "delayed uploads")["findings"]
        last_tiered = self.data("offsets get app-stuck --at latest-tiered")[0]["offset"]
        self.assertEqual((finding["id"], finding["evidence"]["offset"]), ("uploads-failing", last_tiered + 1))
        repair = shlex.quote(f"rm {directory} && mv -T {away} {directory}")
        self.assertEqual(self.data(f"runbook stalled-uploads --repair-with {repair} --execute")["outcome"], "fixed")

    def test_deletion_previews_count_the_remote_tier(self) -> None:
        self.assertRegex(
            self.run_logbus("topics delete app-tiered").stdout, r"records, 19\.\d MiB including remote storage"
        )
        self.assertIn("size unknown", self.run_logbus("topics delete app-tiered", user="app").stdout)
        self.assertIn("would delete 20,000 records", self.run_logbus("topics trim app-tiered --all").stdout)

    def test_the_retention_preview_matches_what_kafka_deletes(self) -> None:
        (change,) = self.data("configs set --topic app-shrunk retention.bytes=3000000 --execute")
        (risk,) = change["records_at_risk"]
        self.assertFalse(risk.get("remote_size_estimated"))
        self.assert_near(risk["records"], 17_000)

        def deleted() -> int:
            return int(self.kcat("-Q", "-t", "app-shrunk:0:-2").split()[-1])

        # Kafka deletes whole segments, of about 1,000 records.
        wait_until("retention has run", lambda: deleted() > risk["records"] - 1_100)
        self.assertLessEqual(deleted(), risk["records"] + 100)

    def test_an_estimated_or_unknown_size_is_not_taken_as_safe(self) -> None:
        preview = "configs set --topic app-tiered --dry-run"
        self.assertNotIn("estimate", self.run_logbus(f"{preview} retention.bytes=30000000").stdout)
        self.assertIn("only an estimate", self.run_logbus(f"{preview} retention.bytes=30000000", user="ops").stdout)
        self.assertIn(
            "unknown number of records", self.run_logbus(f"{preview} retention.bytes=30000000", user="app").stdout
        )
        self.assertIn("up to 20,000 of 20,000 records", self.run_logbus(f"{preview} retention.ms=1000").stdout)

    def test_local_retention_deletes_no_records(self) -> None:
        done = self.run_logbus("configs set --topic app-tiered local.retention.ms=1000 --dry-run")
        self.assertIn("local.retention.ms deletes no records", done.stderr)
        self.assertNotIn("warning", done.stdout + done.stderr)

    def test_capacity_has_the_record_size_with_and_without_cluster_acls(self) -> None:
        for user in ("admin", "app"):
            for row in self.data("report capacity app-tiered app-cold", user)["topics"]:
                with self.subTest(user=user, topic=row["topic"]):
                    self.assert_near(row["record_bytes"], RECORD_BYTES)
                    self.assertGreater(row["needs"]["bytes_in_per_second"], 0)
                    self.assertEqual(row["disk_bytes"] is None, user == "app")

    def test_the_metadata_topic_is_internal(self) -> None:
        self.assertNotIn("__remote_log_metadata", [row["name"] for row in self.data("topics list")])
        self.assertTrue(self.data("topics describe __remote_log_metadata")[0]["internal"])
        self.assertNotIn("__remote_log_metadata", self.run_logbus("report stale --older-than 1ms").stdout)

    def test_a_topic_with_only_remote_records_is_not_stale(self) -> None:
        self.assertNotIn("app-cold", self.run_logbus("report stale --older-than 1h").stdout)
