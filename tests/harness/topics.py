"""Creates topics on logbus or Apache Kafka, with logbus's tools, through a plaintext listener."""

import subprocess
from collections.abc import Mapping

from . import wire
from .commands import run
from .waits import wait_until

# Kafka's controller refuses a request that results in more than 10,000 records.
MAX_PARTITIONS_PER_REQUEST = 5_000
TIMEOUT_S = 300


def create_topic(
    logbus: str,
    address: str,
    topic: str,
    partitions: int = 1,
    configs: Mapping[str, object] | None = None,
    replicas: int | None = None,
) -> None:
    """Creates a topic through the broker at `address`, and waits until all its partitions are served."""
    step = MAX_PARTITIONS_PER_REQUEST
    options = [f"--config={name}={value}" for name, value in (configs or {}).items()]
    if replicas is not None:
        options += ["-r", str(replicas)]
    run(logbus, "topics", "create", topic, "-p", str(min(partitions, step)), *options, "-b", address)
    for count in range(2 * step, partitions + step, step):
        run(logbus, "topics", "alter", topic, "-p", str(min(count, partitions)), "--yes", "-b", address)
    wait_for_leaders(logbus, address, topic)


def wait_for_leaders(logbus: str, address: str, topic: str) -> None:
    """Waits until every partition responds. Kafka names a partition's leader before that broker knows of it."""

    def has_leaders() -> bool:
        try:
            with wire.connect(address, timeout=5) as connection:
                return wire.metadata(connection, [topic]).has_leaders(topic)
        except OSError:
            return False

    def has_offsets() -> bool:
        command = [logbus, "offsets", "get", topic, "-b", address]
        return subprocess.run(command, capture_output=True, timeout=TIMEOUT_S, check=False).returncode == 0

    wait_until(f"{topic} has leaders", has_leaders, TIMEOUT_S, pause=0.01)
    wait_until(f"the leaders of {topic} respond", has_offsets, TIMEOUT_S, pause=0.1)
