#!/usr/bin/env python3
"""Compares brokers by loading them alternately, so that the noise of a shared machine affects both alike.

    bench/pairs.py kafka target/release/logbus --rows secured-java
    bench/pairs.py floor old/logbus new/logbus --rows produce-1k --pairs 12

All contestants keep running, and are loaded in the order A B B A. The table compares the last one with each of the
others: the median ratio of adjacent runs, and its 95% confidence interval. A difference is sure if the interval does
not include 1. CPU time is that of the broker processes.
"""

import argparse
import contextlib
import glob
import importlib
import itertools
import json
import math
import os
import statistics
import sys
import tempfile
import time
from collections.abc import Iterator

import artifacts
import brokers
import deployments
from deployments import Deployment
from java_client import JavaClient
from replicated_rows import REPLICATED_ROWS
from rows import SINGLE_NODE_ROWS, Clients, Readings, Row

import machine

# Another folder has a module of this name, which type checkers find first.
clients = importlib.import_module("clients")

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# On two cores, Kafka's rate more than doubles between its first minute and its fifth.
JVM_WARM_UP_SECONDS = 300
# Each burst of the warm-up has a topic of its own, so that the disk does not fill up.
WARM_UP_BURST_RECORDS = 1_000_000
WARM_UP_BURST_SECONDS = 20
ROWS = SINGLE_NODE_ROWS + REPLICATED_ROWS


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
    wait_for_removal(side, topic)


def wait_for_removal(side: brokers.Process, topic: str) -> None:
    deadline = time.monotonic() + 300
    while any(glob.glob(os.path.join(log_dir, f"{topic}-*")) for log_dir in deployments.log_dirs(side)):
        if time.monotonic() > deadline:
            raise RuntimeError(f"{side.title} does not remove the files of {topic}")
        time.sleep(0.05)


def compare(row: Row, by: Clients, sides: list[brokers.Process], pairs: int) -> list[list[Readings]]:
    """Returns the readings of each side, run by run."""
    read: list[list[Readings]] = [[] for _ in sides]
    measure, warm_up_runs = row.measure, 1
    if row.calibrate:
        for side in sides:
            side.create(row.name, row.partitions, **row.configs)
        measure, warm_up_runs = row.calibrate(by, sides, row.name), 0
        for side in sides:
            remove(side, row.name)
    if row.prepare:
        for side in sides:
            side.create(row.name, row.partitions, **row.configs)
            row.prepare(by, side, row.name)
        os.sync()
    for turn in range(warm_up_runs + pairs):
        for side, readings in list(zip(sides, read, strict=True))[:: -1 if turn % 2 else 1]:
            topic = row.name if row.prepare else f"{row.name}-{turn}"
            if not row.prepare:
                side.create(topic, row.partitions, **row.configs)
            readings.append(measure(by, side, topic))
            if not row.prepare:
                remove(side, topic)
    if row.prepare:
        for side in sides:
            remove(side, row.name)
    return [readings[warm_up_runs:] for readings in read]


def warm_up(side: brokers.Process, deployment: Deployment, by: Clients, seconds: float) -> None:
    """Loads a JVM until its compiler has had this much time."""
    deadline = time.monotonic() + seconds
    for burst in itertools.count():
        if time.monotonic() >= deadline:
            return
        if deployment is Deployment.ONE_NODE:
            clients.warm_up(by.light, side, WARM_UP_BURST_SECONDS)
            wait_for_removal(side, "warm-up")
        else:
            topic = f"warm-up-{burst}"
            side.create(topic, deployment.nodes)
            by.java.produce(side, topic, 1000, WARM_UP_BURST_RECORDS)
            remove(side, topic)


@contextlib.contextmanager
def running(
    deployment: Deployment, names: list[str], tools: brokers.Tools, by: Clients, warm_up_seconds: float
) -> Iterator[list[brokers.Process]]:
    """Starts the deployment for each contestant, and warms up the JVMs."""
    with contextlib.ExitStack() as stack:
        sides = []
        for name in names:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            side = stack.enter_context(deployments.build(deployment, name, tools, directory))
            sides.append(side)
            # The handshake rows warm up on their own load.
            if side.is_jvm and deployment is not Deployment.ONE_NODE_TLS:
                warm_up(side, deployment, by, warm_up_seconds)
        yield sides


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def lines(row: Row, names: list[str], read: list[list[Readings]]) -> list[str]:
    said = []
    for figure in read[-1][0]:
        own = [reading[figure] for reading in read[-1]]
        start = f"| {row.title}: {figure} | {rounded(statistics.median(own))} ({'–'.join(map(rounded, interval(own)))})"
        others = [(name, its) for name, its in zip(names[:-1], read, strict=False) if figure in its[0]]
        for name, its in others:
            other = [reading[figure] for reading in its]
            ratios = [b / a if a else math.inf for a, b in zip(other, own, strict=True)]
            low, high = interval(ratios)
            ratio = f"{statistics.median(ratios):.2f} ({low:.2f}–{high:.2f})"
            sure = "yes" if low > 1 or high < 1 else "no"
            said.append(f"{start} | {name}: {rounded(statistics.median(other))} | {ratio} | {sure} |")
        if not others:
            said.append(f"{start} | | | |")
    return said


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    who = "`kafka`, `kafka-tuned`, `null` (keeps nothing), `floor` (the bytes alone), or a logbus binary"
    parser.add_argument("contestants", nargs="+", help=who)
    parser.add_argument("--rows", help=f"(default: all that the contestants support) {', '.join(r.name for r in ROWS)}")
    parser.add_argument("--pairs", type=int, default=8, help="of each row; six at least (default: %(default)s)")
    parser.add_argument(
        "--warm-up", type=float, default=JVM_WARM_UP_SECONDS, help="seconds of load for a JVM (default: %(default)s)"
    )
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
    if given.pairs < 6:
        parser.error("a 95% confidence interval needs at least six pairs")
    machine.raise_file_limit()
    if not given.group_commit and "floor" in given.contestants and any("synced" in row.name for row in rows):
        (given.group_commit,) = artifacts.built("--bench group_commit")
    tools = brokers.Tools(given.load, given.jars, given.librdkafka, given.group_commit)
    by = Clients(clients.Light(tools, clients.Meter()), clients.Librdkafka(tools, clients.Meter()), JavaClient(tools))
    if tools.missing("librdkafka") and any("librdkafka" in row.name for row in rows):
        parser.error("there is no librdkafka: scripts/setup-bench-env builds it")
    kept: dict[str, list[list[Readings]]] = {}
    print(f"| figure | {given.contestants[-1]} | beside | ratio | sure |\n|---|---|---|---|---|", flush=True)
    with contextlib.closing(by.java):
        for deployment, its_rows in itertools.groupby(rows, lambda row: row.deployment):
            with running(deployment, given.contestants, tools, by, given.warm_up) as sides:
                for row in its_rows:
                    kept[row.name] = compare(row, by, sides, given.pairs)
                    print("\n".join(lines(row, given.contestants, kept[row.name])), flush=True)
    if given.output:
        with open(given.output, "w", encoding="utf-8") as out:
            json.dump(kept, out, indent=1)
    return 0


if __name__ == "__main__":
    sys.exit(main())
