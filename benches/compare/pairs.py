#!/usr/bin/env python3
"""Compares brokers by loading them alternately, so that the noise of a shared machine affects both alike.

    bench/pairs.py kafka target/release/logbus --rows secured-java
    bench/pairs.py floor old/logbus new/logbus --rows produce-1k --pairs 12

All contestants keep running, and are loaded in the order A B B A. The table compares the last one with each of the
others: the median ratio of adjacent runs, and its 95% confidence interval. A difference is sure if the interval does
not include 1. CPU time is that of the broker processes. A JVM first runs each row's load until it is warm (warm_up.py).
"""

import argparse
import contextlib
import glob
import importlib
import itertools
import json
import math
import os
import shutil
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import asdict, dataclass, field, replace

import artifacts
import brokers
import deployments
import warm_up
from cost_rows import COST_ROWS
from deployments import Deployment
from java_client import JavaClient
from replicated_rows import REPLICATED_ROWS
from rows import SINGLE_NODE_ROWS, Clients, Measure, Readings, Row
from services_rows import SERVICES_ROWS
from startup_rows import STARTUP_ROWS

import machine

# Another folder has a module of this name, which type checkers find first.
clients = importlib.import_module("clients")

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
ROWS = SINGLE_NODE_ROWS + COST_ROWS + STARTUP_ROWS + SERVICES_ROWS + REPLICATED_ROWS
CLIENT_WARM_UP_SECONDS = 20
TOPIC_NUMBERS = itertools.count()


@dataclass
class Result:
    """What was read of one side in one row."""

    warm_up: list[float]
    # The values of each figure, run by run.
    figures: dict[str, list[float]] = field(default_factory=dict)

    def add(self, readings: Readings) -> None:
        for figure, value in readings.items():
            self.figures.setdefault(figure, []).append(value)


def interval(ratios: list[float]) -> tuple[float, float]:
    """Returns the 95% confidence interval of the median. It uses ranks, so it assumes nothing about the noise."""
    ordered, n = sorted(ratios), len(ratios)
    rank, below = 0, 0.5**n
    while below + math.comb(n, rank + 1) * 0.5**n <= 0.025:
        rank += 1
        below += math.comb(n, rank) * 0.5**n
    return ordered[rank], ordered[n - 1 - rank]


def remove(side: brokers.Process, topic: str) -> None:
    """Deletes a topic, and waits until its files are gone."""
    side.delete(topic)
    deadline = time.monotonic() + 300
    while any(glob.glob(os.path.join(log_dir, f"{topic}-*")) for log_dir in deployments.log_dirs(side)):
        if time.monotonic() > deadline:
            raise RuntimeError(f"{side.title} does not remove the files of {topic}")
        time.sleep(0.05)


@contextlib.contextmanager
def created(row: Row, by: Clients, side: brokers.Process, topic: str) -> Iterator[None]:
    side.create(topic, row.partitions, **row.configs)
    if row.prepare:
        row.prepare(by, side, topic)
        os.sync()
    yield
    if row.finish:
        row.finish(by, side, topic)
    remove(side, topic)


def run(row: Row, measure: Measure, by: Clients, side: brokers.Process) -> Readings:
    """Loads one side once. A prepared row keeps its topic, and any other gets a new one."""
    if row.deployment is Deployment.NEW_NODE:
        shutil.rmtree(side.data, ignore_errors=True)
        with side:
            return measure(by, side, row.name)
    if row.prepare:
        return measure(by, side, row.name)
    topic = f"{row.name}-{next(TOPIC_NUMBERS)}"
    with created(row, by, side, topic):
        return measure(by, side, topic)


def warmed_up(row: Row, measure: Measure, by: Clients, side: brokers.Process) -> list[float]:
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
    end = time.monotonic() + (0 if row.deployment.nodes == 1 else CLIENT_WARM_UP_SECONDS)
    run(row, measure, by, side)
    while time.monotonic() < end:
        run(row, measure, by, side)
    return []


def compare(row: Row, by: Clients, sides: list[brokers.Process], pairs: int) -> list[Result]:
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
            for side, result in list(zip(sides, results, strict=True))[:: -1 if turn % 2 else 1]:
                result.add(run(row, measure, by, side))
        for side, result in zip(sides, results, strict=True):
            if row.long_run:
                result.add(run(row, row.long_run, by, side))
    return results


@contextlib.contextmanager
def running(deployment: Deployment, names: list[str], tools: brokers.Tools) -> Iterator[list[brokers.Process]]:
    """Starts the deployment for each contestant."""
    with contextlib.ExitStack() as stack:
        sides = []
        for name in names:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            side = deployments.build(deployment, name, tools, directory)
            sides.append(side if deployment is Deployment.NEW_NODE else stack.enter_context(side))
        yield sides


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def with_interval(values: list[float], shown: Callable[[float], str]) -> str:
    median = shown(statistics.median(values))
    return f"{median} ({'–'.join(map(shown, interval(values)))})" if len(values) > 1 else median


def lines(row: Row, names: list[str], results: list[Result]) -> list[str]:
    said = []
    for figure, own in results[-1].figures.items():
        start = f"| {row.title}: {figure} | {with_interval(own, rounded)}"
        others = [(name, its) for name, its in zip(names[:-1], results, strict=False) if figure in its.figures]
        for name, its in others:
            other = its.figures[figure]
            ratios = [b / a if a else math.inf for a, b in zip(other, own, strict=True)]
            low, high = interval(ratios)
            sure = "one run" if len(ratios) == 1 else "yes" if low > 1 or high < 1 else "no"
            ratio = with_interval(ratios, "{:.2f}".format)
            said.append(f"{start} | {name}: {rounded(statistics.median(other))} | {ratio} | {sure} |")
        if not others:
            said.append(f"{start} | | | |")
    for name, result in zip(names, results, strict=True):
        if result.warm_up:
            said.append(f"| {row.title}: warm-up cost by minute | | {name}: {', '.join(map(rounded, result.warm_up))} | | |")
    return said


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    who = "`kafka`, `kafka-tuned`, `null` (keeps nothing), `floor` (the bytes alone), or a logbus binary"
    who += "; broker configs may follow, as in logbus,NAME=VALUE"
    parser.add_argument("contestants", nargs="+", help=who)
    parser.add_argument("--rows", help=f"(default: all that the contestants support) {', '.join(r.name for r in ROWS)}")
    parser.add_argument("--pairs", type=int, default=8, help="of each row; six at least (default: %(default)s)")
    parser.add_argument("--pairs-only", action="store_true", help="leave out the runs that take minutes")
    parser.add_argument("--rehearse", action="store_true", help="only check the setup: one small pair, no warm-up")
    parser.add_argument("--load", default=os.path.join(ROOT, "target/release/logbus"), help="the binary that loads both")
    parser.add_argument("--jars", default=os.path.join(ROOT, ".cache/kafka-libs"))
    parser.add_argument("--librdkafka", default=os.path.join(ROOT, ".cache/librdkafka/rdkafka_performance"))
    parser.add_argument("--group-commit", default="", help="the floor of synced rows (default: built when needed)")
    parser.add_argument("--output", help="keep the readings here, as JSON")
    given = parser.parse_args()
    rows = [row for row in ROWS if all(deployments.supports(row.deployment, name) for name in given.contestants)]
    if given.rows:
        if unknown := set(given.rows.split(",")) - {row.name for row in rows}:
            known = ", ".join(row.name for row in rows)
            parser.error(f"these contestants cannot run {', '.join(sorted(unknown))}; choose from {known}")
        rows = [row for row in rows if row.name in given.rows.split(",")]
    if given.pairs_only or given.rehearse:
        rows = [replace(row, long_run=None) for row in rows]
    if given.pairs < 6:
        parser.error("a 95% confidence interval needs at least six pairs")
    machine.raise_file_limit()
    if not given.group_commit and "floor" in given.contestants and any("synced" in row.name for row in rows):
        (given.group_commit,) = artifacts.built("--bench group_commit")
    tools = brokers.Tools(given.load, given.jars, given.librdkafka, given.group_commit)
    light, librdkafka, perf_tools = (c(tools, clients.Meter()) for c in (clients.Light, clients.Librdkafka, clients.Java))
    by = Clients(light, librdkafka, perf_tools, JavaClient(tools), given.rehearse)
    if tools.missing("librdkafka") and any("librdkafka" in row.name for row in rows):
        if given.rows:
            parser.error("there is no librdkafka: scripts/setup/bench-env builds it")
        print("skipping the rows of librdkafka: scripts/setup/bench-env builds it", file=sys.stderr)
        rows = [row for row in rows if "librdkafka" not in row.name]
    kept: dict[str, list[Result]] = {}
    print(f"| figure | {given.contestants[-1]} | beside | ratio | sure |\n|---|---|---|---|---|", flush=True)
    with contextlib.closing(by.java):
        for deployment, its_rows in itertools.groupby(rows, lambda row: row.deployment):
            with running(deployment, given.contestants, tools) as sides:
                for row in its_rows:
                    kept[row.name] = compare(row, by, sides, 1 if given.rehearse else given.pairs)
                    print("\n".join(lines(row, given.contestants, kept[row.name])), flush=True)
    if given.output:
        with open(given.output, "w", encoding="utf-8") as out:
            json.dump(kept, out, indent=1, default=asdict)
    return 0


if __name__ == "__main__":
    sys.exit(main())
