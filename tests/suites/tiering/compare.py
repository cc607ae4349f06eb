"""Runs the same steps on Apache Kafka 4.4 with LocalTieredStorage and on logbus with file://, and compares the results.

    compare.py --logbus BIN                        both brokers, one after the other
    compare.py --record FILE                       only Kafka; writes its results to FILE
    compare.py --logbus BIN --stored FILE          only logbus, against recorded results

Each cluster has two nodes. The exit code is 1 if a scenario fails or a result differs, other than in the ways
that deliberate.py lists.
"""

import argparse
import json
import os
import sys
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from tests.harness import Cluster, LogbusCluster, WaitError
from tests.suites.tiering import scenarios
from tests.suites.tiering.deliberate import reason_for
from tests.suites.tiering.observer import Observer
from tests.suites.tiering.raw_client import Client, Failed

Scenario = Callable[[Observer], None]
Results = dict[str, Any]

KAFKA_JARS = ("org.apache.kafka:kafka-storage:{}:test-fixtures", "org.apache.kafka:kafka-clients:{}:test-fixtures")
CONFIGS = {
    "remote.log.storage.system.enable": "true",
    "remote.log.manager.task.interval.ms": "500",
    "log.retention.check.interval.ms": "500",
    "log.initial.task.delay.ms": "500",
    "auto.leader.rebalance.enable": "false",
    "broker.session.timeout.ms": "60000",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "7",
    "rlmm.config.remote.log.metadata.topic.replication.factor": "2",
}
FAILURE = "the scenario failed"


def kafka(home: Path, store: Path) -> Cluster:
    configs = CONFIGS | {
        "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        "rsm.config.dir": str(store),
        "remote.log.metadata.manager.listener.name": "CLIENTS",
    }
    return Cluster("4.4.0", 2, configs=configs, extra_jars=KAFKA_JARS, home=home)


def logbus(binary: str) -> Callable[[Path, Path], Cluster]:
    def create(home: Path, store: Path) -> Cluster:
        return LogbusCluster(binary, 2, configs=CONFIGS | {"logbus.remote.storage.url": store.as_uri()}, home=home)

    return create


def observe(create: Callable[[Path, Path], Cluster], home: Path, chosen: Sequence[Scenario]) -> Results:
    """Runs the scenarios at the same time, because they mostly wait."""
    store = home / "store"
    store.mkdir(parents=True)
    with create(home, store) as cluster, ThreadPoolExecutor(len(chosen)) as pool:

        def run(scenario: Scenario) -> Results:
            observer = Observer(Client(cluster), store, scenario.__name__)
            try:
                scenario(observer)
            except (Failed, WaitError, OSError) as error:
                observer.note(FAILURE, str(error))
            return observer.seen

        results = {name: value for seen in pool.map(run, chosen) for name, value in seen.items()}
        for node in cluster.nodes.values():
            node.check_alive()
        return results


def report(expected: Results, actual: Results) -> bool:
    """Prints the differences, and returns whether all of them are deliberate."""
    names = list(expected | actual)
    different = [name for name in names if expected.get(name) != actual.get(name)]
    deliberate = {name: reason for name in different if (reason := reason_for(name, expected, actual))}
    wrong = [name for name in different if name not in deliberate]
    for name in wrong:
        print(name)
        for broker, results in (("Kafka", expected), ("logbus", actual)):
            value = results.get(name, "(not reached)")
            is_long = isinstance(value, list) and any(isinstance(line, str) for line in value)
            for line in value if is_long else [value]:
                print(f"    {broker:6}  {line}")
    for name, reason in deliberate.items():
        print(f"{name} differs on purpose: {reason}")
    print(f"{len(names)} results: {len(names) - len(different)} agree, {len(deliberate)} differ on purpose", end=", ")
    print(f"{len(wrong)} are wrong")
    return not wrong


def main() -> int:
    by_name = {scenario.__name__: scenario for scenario in scenarios.ALL}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", type=os.path.abspath, metavar="BIN")
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--record", type=Path, metavar="FILE", help="write Kafka's results to this file")
    source.add_argument("--stored", type=Path, metavar="FILE", help="read Kafka's results from this file")
    parser.add_argument("--only", action="append", choices=by_name, help="one scenario; may be repeated")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="leave data and logs in this new directory")
    options = parser.parse_args()
    if not options.logbus and not options.record:
        parser.error("pass --logbus, --record or both")
    names = options.only or list(by_name)
    chosen = [by_name[name] for name in names]
    with tempfile.TemporaryDirectory(prefix="logbus-tiering-") as scratch:
        home = (options.keep or Path(scratch)).resolve()
        if options.stored:
            stored = json.loads(options.stored.read_text())
            expected = {name: value for name, value in stored.items() if name.split(" / ")[0] in names}
        else:
            expected = observe(kafka, home / "kafka", chosen)
        if options.record:
            options.record.write_text(json.dumps(expected, indent=1) + "\n")
        if failures := [f"{name}: {error}" for name, error in expected.items() if name.endswith(FAILURE)]:
            print("On Apache Kafka:", *failures, sep="\n")
            return 1
        if not options.logbus:
            return 0
        actual = observe(logbus(options.logbus), home / "logbus", chosen)
    return 0 if report(expected, actual) else 1


if __name__ == "__main__":
    sys.exit(main())
