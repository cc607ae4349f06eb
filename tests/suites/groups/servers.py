"""The cluster of the group and SQL tests, which runs logbus or Apache Kafka on the same log directories."""

from pathlib import Path

from tests.harness import Cluster

CONFIG = {
    "broker.session.timeout.ms": "6000",
    "broker.heartbeat.interval.ms": "1000",
    "group.initial.rebalance.delay.ms": "0",
    "log.cleaner.dedupe.buffer.size": "8388608",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": "1000",
}


class SwitchingCluster(Cluster):
    def __init__(self, logbus: str, home: Path, size: int, is_kafka: bool, config: dict[str, str]) -> None:
        self.logbus = str(Path(logbus).resolve())
        replication = {"default.replication.factor": str(size), "min.insync.replicas": str(min(size, 2))}
        configs = CONFIG | config | replication
        super().__init__(nodes=size, logbus=None if is_kafka else self.logbus, cheap=False, configs=configs, home=home)

    def restart_as(self, is_kafka: bool) -> None:
        """Shuts all nodes down cleanly, and starts Apache Kafka or logbus on their directories."""
        self.stop()
        for node in self.nodes.values():
            node.logbus = None if is_kafka else self.logbus
            node.start()
        self.wait_until_ready()
