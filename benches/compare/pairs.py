"""Compares brokers by loading them alternately, so that the noise of a shared machine affects both alike.

    benches/run pairs kafka target/release/logbus --rows secured-java
    benches/run pairs floor old/logbus new/logbus --rows produce-1k --pairs 12
    benches/run pairs target/release/logbus,log.flush.interval.messages=9223372036854775807 target/release/logbus

All contestants keep running, and are loaded in the order A B B A. The table compares the last one with each of the
others: the median ratio of adjacent runs, and its 95% confidence interval. A difference is sure if the interval does
not include 1. CPU time is that of the broker processes. A JVM first runs each row's load until it is warm (warm_up.py).
A row that fails does not stop the others, and makes the exit code 1.
"""

import argparse
import contextlib
import itertools
import json
import os
import subprocess
import tempfile
import time
import traceback
from collections.abc import Iterator
from dataclasses import asdict, replace

from benches.compare.support import artifacts, brokers, clients, deployments, paired, warm_up
from benches.compare.support.deployments import Deployment
from benches.compare.support.java_client import JavaClient
from benches.compare.support.paired import Readings, Result
from benches.compare.support.progress import say
from benches.compare.workloads.costs import COST_ROWS
from benches.compare.workloads.one_node import ONE_NODE_ROWS
from benches.compare.workloads.replicated import REPLICATED_ROWS
from benches.compare.workloads.row import Clients, Measure, Row
from benches.compare.workloads.services import SERVICES_ROWS
from benches.compare.workloads.startup import STARTUP_ROWS
from tests.harness import WaitError, wait_until
from tests.harness.paths import KAFKA_JARS

ROWS = ONE_NODE_ROWS + COST_ROWS + STARTUP_ROWS + SERVICES_ROWS + REPLICATED_ROWS
CLIENT_WARM_UP_SECONDS = 20
TOPIC_NUMBERS = itertools.count()


def remove(side: brokers.Broker, topic: str) -> None:
    """Deletes a topic, and waits until its files are gone."""

    def is_removed() -> bool:
        return not any(any(node.data_dir.glob(f"{topic}-*")) for node in side.nodes)

    side.delete(topic)
    wait_until(f"{side.title} has removed the files of {topic}", is_removed, 300, pause=0.05)


@contextlib.contextmanager
def created(row: Row, by: Clients, side: brokers.Broker, topic: str) -> Iterator[None]:
    side.create(topic, row.partitions, **row.configs)
    if row.prepare:
        row.prepare(by, side, topic)
        os.sync()
    yield
    if row.finish:
        row.finish(by, side, topic)
    remove(side, topic)


def run(row: Row, measure: Measure, by: Clients, side: brokers.Broker) -> Readings:
    """Loads one side once. A prepared row keeps its topic, and any other gets a new one."""
    if row.deployment is Deployment.NEW_NODE:
        try:
            with side:
                return measure(by, side, row.name)
        finally:
            side.remove_files()
    if row.prepare:
        return measure(by, side, row.name)
    topic = f"{row.name}-{next(TOPIC_NUMBERS)}"
    with created(row, by, side, topic):
        return measure(by, side, topic)


def warmed_up(row: Row, measure: Measure, by: Clients, side: brokers.Broker) -> list[float]:
    """Runs the row's own load until the side is warm. For a JVM, returns the cost of a run minute by minute."""

    def cost() -> float:
        before = side.cpu()
        read = run(row, measure, by, side)
        return next((value for figure, value in read.items() if figure.startswith("CPU")), side.cpu() - before)

    if by.is_rehearsal or not row.warms_up:
        return []
    if side.is_jvm:
        return warm_up.until_steady(cost, side.title)
    # The Java client, which the rows with three nodes use, has to warm up too.
    end = time.monotonic() + (CLIENT_WARM_UP_SECONDS if len(side.nodes) > 1 else 0)
    run(row, measure, by, side)
    while time.monotonic() < end:
        run(row, measure, by, side)
    return []


def compare(row: Row, by: Clients, sides: list[brokers.Broker], pairs: int) -> list[Result]:
    """Returns the result of each side."""
    with contextlib.ExitStack() as stack:
        for side in sides if row.prepare else []:
            stack.enter_context(created(row, by, side, row.name))

        measure = row.measure
        if row.calibrate:
            for side in sides:
                warmed_up(row, measure, by, side)
            measure = row.calibrate(sides, lambda side, load: run(row, load, by, side))
        results = [Result(warmed_up(row, measure, by, side)) for side in sides]

        for turn in range(pairs):
            paired.take_turn(turn, sides, results, lambda side: run(row, measure, by, side))
        for side, result in zip(sides, results, strict=True):
            if row.long_run:
                result.add(run(row, row.long_run, by, side))
    return results


@contextlib.contextmanager
def running(deployment: Deployment, names: list[str], tools: brokers.Tools) -> Iterator[list[brokers.Broker]]:
    """Starts the deployment for each contestant."""
    with contextlib.ExitStack() as stack:
        sides = []
        for name in names:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            side = deployments.build(deployment, name, tools, directory)
            sides.append(side if deployment is Deployment.NEW_NODE else stack.enter_context(side))
        yield sides


def parse_options() -> tuple[argparse.Namespace, list[Row]]:
    """Returns the options, and the rows that they select."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    who = "`kafka`, `kafka-tuned`, `null` (keeps nothing), `floor` (the bytes alone), or a logbus binary"
    who += "; broker configs may follow, as in logbus,NAME=VALUE"
    parser.add_argument("contestants", nargs="+", help=who)
    parser.add_argument("--rows", help=f"(default: all that the contestants support) {', '.join(r.name for r in ROWS)}")
    parser.add_argument("--pairs", type=int, default=8, help="of each row; six at least (default: %(default)s)")
    parser.add_argument("--pairs-only", action="store_true", help="leave out the runs that take minutes")
    parser.add_argument("--rehearse", action="store_true", help="only check the setup: one small pair, no warm-up")
    parser.add_argument("--load", default=brokers.RELEASE_BINARY, help="the binary that loads both")
    parser.add_argument("--jars", default=KAFKA_JARS)
    parser.add_argument("--librdkafka", default=brokers.RDKAFKA_PERFORMANCE)
    parser.add_argument("--group-commit", default="", help="the floor of the rows synced-N (default: built when needed)")
    parser.add_argument("--output", help="keep the readings here, as JSON")
    given = parser.parse_args()
    if given.pairs < paired.MIN_PAIRS:
        parser.error("a 95% confidence interval needs at least six pairs")
    rows = [row for row in ROWS if all(deployments.supports(row.deployment, name) for name in given.contestants)]
    if given.rows:
        if unknown := set(given.rows.split(",")) - {row.name for row in rows}:
            known = ", ".join(row.name for row in rows)
            parser.error(f"these contestants cannot run {', '.join(sorted(unknown))}; choose from {known}")
        rows = [row for row in rows if row.name in given.rows.split(",")]
    if not os.path.exists(given.librdkafka) and any("librdkafka" in row.name for row in rows):
        problem = "there is no librdkafka: scripts/setup/bench-env builds it"
        if given.rows:
            parser.error(problem)
        say(f"skipping its rows, because {problem}")
        rows = [row for row in rows if "librdkafka" not in row.name]
    if given.pairs_only or given.rehearse:
        rows = [replace(row, long_run=None) for row in rows]
    return given, rows


def measure_rows(
    given: argparse.Namespace, rows: list[Row], tools: brokers.Tools
) -> Iterator[tuple[Row, list[Result]]]:
    """Yields the rows that succeed. After a failure, the remaining rows get new brokers and clients."""
    left = list(rows)
    while left:
        deployment, meter = left[0].deployment, clients.Meter()
        light, librdkafka = clients.Light(tools, meter), clients.Librdkafka(tools, meter)
        by = Clients(light, librdkafka, clients.Java(tools, meter), JavaClient(tools), given.rehearse)
        with contextlib.closing(by.java), running(deployment, given.contestants, tools) as sides:
            while left and left[0].deployment is deployment:
                row = left.pop(0)
                try:
                    results = compare(row, by, sides, 1 if given.rehearse else given.pairs)
                except (RuntimeError, OSError, WaitError, subprocess.TimeoutExpired):
                    say(f"{row.name} failed:\n{traceback.format_exc()}")
                    break
                yield row, results


def main() -> int:
    given, rows = parse_options()
    if not given.group_commit and "floor" in given.contestants and any(row.name.startswith("synced") for row in rows):
        (given.group_commit,) = artifacts.built("--bench group_commit")
    tools = brokers.Tools(given.load, given.jars, given.librdkafka, given.group_commit)
    kept: dict[str, list[Result]] = {}
    print(paired.header(given.contestants[-1]), flush=True)
    for row, results in measure_rows(given, rows, tools):
        kept[row.name] = results
        print(paired.table_rows(row.title, given.contestants, results), flush=True)
        if given.output:
            with open(given.output, "w", encoding="utf-8") as out:
                json.dump(kept, out, indent=1, default=asdict)
    return 0 if len(kept) == len(rows) else 1
