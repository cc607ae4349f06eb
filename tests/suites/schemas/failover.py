"""Registers schemas through all nodes at once while nodes are killed, then checks that no ID or version was lost or reused.

    scripts/python tests/suites/schemas/failover.py              three logbus nodes
    scripts/python tests/suites/schemas/failover.py --kafka      one Apache Kafka node and two `logbus admin --serve-schema-registry` daemons
"""

import argparse
import itertools
import json
import random
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple

from tests.harness import ROOT, AdminDaemon, Cluster, LogbusCluster, Server, isolate, run
from tests.harness.rest import request, until_ok

CLIENTS_PER_SERVER = 3
SHARED_SUBJECTS = 4
# Clients move on to new subjects at this interval, so that they also race for first versions.
SUBJECT_SECONDS = 5


class Version(NamedTuple):
    subject: str
    version: int
    id: int
    # The name of the schema's only field, which identifies the schema.
    field: str


@dataclass
class Servers:
    cluster: Cluster
    registries: list[str]
    # The processes to kill.
    processes: list[Server]


@contextmanager
def logbus_nodes(logbus: str, directory: str) -> Iterator[Servers]:
    configs = {"default.replication.factor": "3", "min.insync.replicas": "2"}
    with LogbusCluster(logbus, admin=True, cheap=False, configs=configs, home=directory) as cluster:
        yield Servers(cluster, [node.admin_address for node in cluster.brokers], [*cluster.brokers])


@contextmanager
def kafka_with_daemons(logbus: str, directory: str) -> Iterator[Servers]:
    with Cluster(nodes=1, dynamic_quorum=True, home=directory) as kafka, ExitStack() as stack:
        daemons = [
            stack.enter_context(AdminDaemon(logbus, directory, kafka.bootstrap, "--serve-schema-registry", name=name))
            for name in ("daemon-1", "daemon-2")
        ]
        # Kafka is slow to start, and no client makes progress without it, so it is killed less often.
        yield Servers(kafka, [daemon.address for daemon in daemons], [*daemons * 3, kafka.nodes[1]])


def register(registry: str, subject: str, field: str) -> tuple[int, Any]:
    # The only field has a default, so that any two of these schemas are compatible.
    schema = {"type": "record", "name": "Event", "fields": [{"name": field, "type": "int", "default": 0}]}
    return request(registry, f"/subjects/{subject}/versions", {"schema": json.dumps(schema)})


def to_version(entry: dict[str, Any]) -> Version:
    return Version(entry["subject"], entry["version"], entry["id"], json.loads(entry["schema"])["fields"][0]["name"])


def register_until(stop: threading.Event, registry: str, client: int) -> tuple[list[Version], Counter[int]]:
    """Returns the acknowledged versions, and the number of responses by status."""
    acknowledged, statuses = [], Counter[int]()
    for number in itertools.count():
        now = time.monotonic()
        subject = random.choice([f"own-{client}", f"shared-{random.randrange(SHARED_SUBJECTS)}"])
        subject += f"-{now // SUBJECT_SECONDS:.0f}"
        # One time in five, it is a schema that other clients register at the same moment.
        field = f"common_{now * 5:.0f}" if random.random() < 0.2 else f"client_{client}_{number}"
        status, body = register(registry, subject, field)
        statuses[status] += 1
        if status == 200:
            acknowledged.append(Version(subject, body["version"], body["id"], field))
        elif 400 <= status < 500:
            print(f"{registry} rejected {field} in {subject}: {body}", flush=True)
        if stop.wait(0.01 if status == 200 else 0.2):
            break
    return acknowledged, statuses


def kill_and_restart(servers: Servers, seconds: float) -> int:
    """Kills the processes in turn, so that the leader is among them, and returns the number of kills."""
    deadline, kills = time.monotonic() + seconds, 0
    while time.monotonic() < deadline:
        for process in random.sample(servers.processes, len(servers.processes)):
            time.sleep(random.uniform(2, 4))
            process.kill()
            time.sleep(random.uniform(0, 4))
            process.start()
            process.wait_until_ready()
            servers.cluster.wait_until_ready()
            kills += 1
    return kills


def conflicts(versions: Iterable[Version]) -> Iterator[str]:
    """Finds IDs, schemas and version numbers that are ambiguous."""
    seen: dict[str, set[object]] = defaultdict(set)
    for subject, version, schema_id, field in versions:
        seen[f"ID {schema_id} has several schemas"].add(field)
        seen[f"schema {field} has several IDs"].add(schema_id)
        seen[f"version {version} of {subject} has several schemas"].add(field)
        seen[f"schema {field} has several versions in {subject}"].add(version)
    return (f"{problem}: {values}" for problem, values in seen.items() if len(values) > 1)


def verify(registries: list[str], acknowledged: set[Version]) -> Iterator[str]:
    for number, registry in enumerate(registries):
        last = until_ok(register, registry, "last", f"last_{number}")
        acknowledged.add(Version("last", last["version"], last["id"], f"last_{number}"))
    everything = set(acknowledged)
    for registry in registries:
        # A node may serve reads a moment behind the writer.
        until_ok(request, registry, f"/subjects/last/versions/{last['version']}")
        stored: list[Version] = []
        while page := until_ok(request, registry, f"/schemas?offset={len(stored)}&limit=1000"):
            stored += map(to_version, page)
        yield from (f"{registry} has lost {version}" for version in acknowledged.difference(stored))
        yield from (f"{registry} lists {version} twice" for version, count in Counter(stored).items() if count > 1)
        everything.update(stored)
    yield from conflicts(everything)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", metavar="BIN", help="the binary")
    parser.add_argument("--seconds", type=float, default=60, help="minimum time for which nodes are killed")
    parser.add_argument("--kafka", action="store_true", help="use Apache Kafka and two admin daemons")
    given = parser.parse_args()
    start = kafka_with_daemons if given.kafka else logbus_nodes
    with tempfile.TemporaryDirectory(prefix="schema-failover-") as directory:
        isolate(directory)
        with start(given.logbus, directory) as servers, ThreadPoolExecutor(32) as pool:
            stop = threading.Event()
            targets = enumerate(servers.registries * CLIENTS_PER_SERVER)
            clients = [pool.submit(register_until, stop, registry, number) for number, registry in targets]
            try:
                kills = kill_and_restart(servers, given.seconds)
            finally:
                stop.set()
            results = [client.result() for client in clients]
            acknowledged = {version for versions, _ in results for version in versions}
            statuses = sum((counts for _, counts in results), Counter[int]())
            problems = list(verify(servers.registries, acknowledged))
            # Another registry may take the topic over, so its records must not conflict either.
            bootstrap = servers.cluster.bootstrap
            log = run(given.logbus, "consume", "_schemas", "--grep", '"keytype":"SCHEMA"', "-b", bootstrap)
            records = [to_version(json.loads(line)) for line in log.splitlines() if line]
            problems += [f"in _schemas, {problem}" for problem in conflicts(records)]
    problems += [f"client {number} never succeeded" for number, (versions, _) in enumerate(results) if not versions]
    problems += [f"{count} requests got status {status}" for status, count in statuses.items() if 400 <= status < 500]
    for problem in problems[:20]:
        print(f"FAIL {problem}")
    print(f"{kills} kills, {len(acknowledged)} acknowledged versions, {len(records)} records, {len(problems)} problems")
    print(f"responses by status (0 is no response): {dict(statuses)}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
