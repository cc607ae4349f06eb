"""A broker for the SQL tests, which is logbus or Apache Kafka, and the commands that run against it."""

import argparse
import json
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.harness import ROOT, AdminDaemon, Cluster, create_topic, isolate
from tests.suites.groups.servers import SwitchingCluster

Row = dict[str, Any]


@dataclass
class Testbed:
    binary: str
    directory: Path
    cluster: Cluster

    def create(self, topic: str, partitions: int) -> None:
        create_topic(self.binary, self.cluster.bootstrap, topic, partitions, {"retention.ms": -1})

    def registry(self) -> AdminDaemon:
        return AdminDaemon(self.binary, self.directory, self.cluster.bootstrap, "--serve-schema-registry")

    def command(self, *arguments: str) -> list[str]:
        return [self.binary, *arguments, "-b", self.cluster.bootstrap]

    def query(self, statement: str, *options: str) -> list[Row]:
        """Returns the rows of a query. A warning is an error, because all records of the tests are valid."""
        command = self.command("sql", "-o", "json", *options, statement)
        done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        if done.returncode != 0 or done.stderr:
            raise RuntimeError(f"logbus sql exited with {done.returncode}: {done.stderr.strip()}")
        return [json.loads(line) for line in done.stdout.splitlines()]


def argument_parser(description: str) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", metavar="BIN", help="the binary")
    parser.add_argument("--kafka", action="store_true", help="use Apache Kafka as the broker")
    return parser


@contextmanager
def start_testbed(given: argparse.Namespace) -> Iterator[Testbed]:
    """Starts a broker, and removes it with its data at the end, also after SIGTERM."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    binary = str(Path(given.logbus).resolve())
    with tempfile.TemporaryDirectory(prefix="logbus-sql-") as directory:
        isolate(directory)
        with SwitchingCluster(binary, Path(directory), 1, given.kafka, {}) as cluster:
            yield Testbed(binary, Path(directory), cluster)
            if crashes := cluster.crashes():
                raise RuntimeError("\n".join(crashes))
