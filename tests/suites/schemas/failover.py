#!/usr/bin/env python3
"""Registers schemas through all nodes at once while nodes are killed, then checks that no ID or version was lost or reused.

    tests/suites/schemas/failover.py              three logbus nodes
    tests/suites/schemas/failover.py --kafka      one Apache Kafka node and two `logbus admin --serve-schema-registry` daemons
"""

import argparse
import http.client
import itertools
import json
import os
import random
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple

from support import ROOT, isolate, run

# isort: split
import brokers
import clusters

import machine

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


class Node(clusters.LogbusNode):
    """A cluster node with its admin listener."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.admin = f"127.0.0.1:{machine.free_port()}"
        self.more = f"logbus.admin.listener={self.admin}\n"


class Cluster(clusters.LogbusCluster):
    node = Node


class Daemon(brokers.Process):
    """A `logbus admin` that serves the registry of another cluster."""

    def __init__(self, kafka: brokers.Process, directory: str) -> None:
        os.mkdir(directory)
        super().__init__(kafka.tools, directory)
        self.admin, self.bootstrap = self.address, kafka.address

    def command(self) -> list[str]:
        options = ["-b", self.bootstrap, "--listen", self.admin, "--data-dir", self.data]
        return [self.tools.logbus, "admin", "--serve-schema-registry", *options]

    def ready(self, _socket: object) -> bool:
        return True


@dataclass
class Servers:
    bootstrap: str
    registries: list[str]
    # The processes to kill.
    processes: list[brokers.Process]


@contextmanager
def logbus_nodes(tools: brokers.Tools, directory: str) -> Iterator[Servers]:
    with Cluster(tools, directory) as cluster:
        yield Servers(cluster.address, [node.admin for node in cluster.nodes], cluster.nodes)


@contextmanager
def kafka_with_daemons(tools: brokers.Tools, directory: str) -> Iterator[Servers]:
    with brokers.Kafka(tools, directory) as kafka, ExitStack() as stack:
        daemons = [stack.enter_context(Daemon(kafka, f"{directory}/daemon-{number}")) for number in (1, 2)]
        # Kafka is slow to start, and no client makes progress without it, so it is killed less often.
        yield Servers(kafka.address, [daemon.admin for daemon in daemons], [*daemons * 3, kafka])


def request(registry: str, path: str, body: object = None) -> tuple[int, Any]:
    """Returns the status and the JSON of a response. The status is 0 if there was no response."""
    connection = http.client.HTTPConnection(registry, timeout=60)
    try:
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body))
        connection.request(method, path, data, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, json.load(response)
    except (OSError, http.client.HTTPException) as error:
        return 0, str(error)
    finally:
        connection.close()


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


def kill_and_restart(processes: list[brokers.Process], seconds: float) -> int:
    """Kills the processes in turn, so that the leader is among them, and returns the number of kills."""
    deadline, kills = time.monotonic() + seconds, 0
    while time.monotonic() < deadline:
        for process in random.sample(processes, len(processes)):
            time.sleep(random.uniform(2, 4))
            process.kill()
            time.sleep(random.uniform(0, 4))
            process.start(120)
            kills += 1
    return kills


def until_ok(send: Callable[..., tuple[int, Any]], *arguments: str) -> Any:
    deadline = time.monotonic() + 60
    while (response := send(*arguments))[0] != 200:
        if time.monotonic() > deadline:
            raise RuntimeError(f"{arguments} still fails after 60 s: {response}")
        time.sleep(0.5)
    return response[1]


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
    tools = brokers.Tools(given.logbus, f"{ROOT}/.cache/kafka-libs", "", "")
    start = kafka_with_daemons if given.kafka else logbus_nodes
    with tempfile.TemporaryDirectory(prefix="schema-failover-") as directory:
        isolate(directory)
        with start(tools, directory) as servers, ThreadPoolExecutor(32) as pool:
            stop = threading.Event()
            targets = enumerate(servers.registries * CLIENTS_PER_SERVER)
            clients = [pool.submit(register_until, stop, registry, number) for number, registry in targets]
            try:
                kills = kill_and_restart(servers.processes, given.seconds)
            finally:
                stop.set()
            results = [client.result() for client in clients]
            acknowledged = {version for versions, _ in results for version in versions}
            statuses = sum((counts for _, counts in results), Counter[int]())
            problems = list(verify(servers.registries, acknowledged))
            # Another registry may take the topic over, so its records must not conflict either.
            log = run(tools.logbus, "consume", "_schemas", "--grep", '"keytype":"SCHEMA"', "-b", servers.bootstrap)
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
