"""Sizes and previews of tiered topics, on Kafka 3.9.1 with LocalTieredStorage."""

from typing import Any

from support import TIERED_STORAGE_JARS, Cluster, ClusterTest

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
        cluster = Cluster("3.9.1", nodes=1, users=["app"], configs=BROKER, extra_jars=TIERED_STORAGE_JARS)
        cls.cluster = cls.enterClassContext(cluster)
        grant = "--add --allow-principal User:app --operation All --topic app- --resource-pattern-type prefixed"
        cluster.tool("kafka-acls", *grant.split())
        for topic, config in TOPICS.items():
            cls.run_logbus(
                f"topics create {topic} -p 1 -r 1 -c remote.storage.enable=true -c segment.bytes=1048576 -c {config}"
            )
            cls.kcat("-P", "-t", topic, "-Xbatch.size=100000", stdin=f"{'x' * RECORD_BYTES}\n" * RECORDS)
        for topic in TOPICS:
            limit = 0 if topic == "app-cold" else 1 << 20
            cls.wait_until(f"{topic} is tiered", lambda topic=topic, limit=limit: cls.local_bytes(topic) <= limit)  # type: ignore[misc]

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
        self.assertRegex(self.run_logbus("topics list").stdout, r"app-tiered .* ~19\.\d MiB")

    def test_deletion_previews_count_the_remote_tier(self) -> None:
        self.assertRegex(
            self.run_logbus("topics delete app-tiered").stdout, r"about 19\.\d MiB including remote storage"
        )
        self.assertIn("size unknown", self.run_logbus("topics delete app-tiered", user="app").stdout)
        self.assertIn("would delete 20,000 records", self.run_logbus("topics trim app-tiered --all").stdout)

    def test_the_retention_preview_matches_what_kafka_deletes(self) -> None:
        (change,) = self.data("configs set --topic app-shrunk retention.bytes=3000000")
        (risk,) = change["records_at_risk"]
        self.assertTrue(risk["remote_size_estimated"])
        self.assert_near(risk["records"], 17_000)

        def deleted() -> int:
            return int(self.kcat("-Q", "-t", "app-shrunk:0:-2").split()[-1])

        # Kafka deletes whole segments, of about 1,000 records.
        self.wait_until("retention has run", lambda: deleted() > risk["records"] - 1_100)
        self.assertLessEqual(deleted(), risk["records"] + 100)

    def test_an_estimated_or_unknown_size_is_not_taken_as_safe(self) -> None:
        preview = "configs set --topic app-tiered --dry-run"
        self.assertIn("only an estimate", self.run_logbus(f"{preview} retention.bytes=30000000").stdout)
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
                    self.assertGreater(row["needs"]["network_in"], 0)
                    self.assertEqual(row["disk_now"] is None, user == "app")

    def test_the_metadata_topic_is_internal(self) -> None:
        self.assertNotIn("__remote_log_metadata", [row["name"] for row in self.data("topics list")])
        self.assertTrue(self.data("topics describe __remote_log_metadata")[0]["internal"])
        self.assertNotIn("__remote_log_metadata", self.run_logbus("report stale --older-than 1ms").stdout)

    def test_a_topic_with_only_remote_records_is_not_stale(self) -> None:
        self.assertNotIn("app-cold", self.run_logbus("report stale --older-than 1h").stdout)
