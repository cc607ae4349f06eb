#!/usr/bin/env python3
"""Brokers side by side, loaded in turns of seconds: the ratio of neighbours holds also where the host is noisy.

    make bench-row ROW=librdkafka-consume-100                       a row beside Apache Kafka, in under ten minutes
    bench/pairs.py floor old/logbus new/logbus --rows produce-1k --pairs 12

All stand all the time. A turn loads one of them for some seconds, the next turn another, in the order A B B A. What is told is
the last beside each of the others: the median of all pairs, and the interval that holds it in 95 of 100 cases, whatever the noise
looks like. A claim holds where the whole interval is on one side of 1. CPU comes from the brokers' own clocks.
"""

import argparse
import contextlib
import glob
import importlib
import json
import math
import os
import statistics
import sys
import tempfile
import time
from typing import Any

import artifacts
import brokers
from rows import ROWS, Clients, Floor, Readings, Row

import machine

# Another folder has a module of this name, which type checkers find first.
clients = importlib.import_module("clients")

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# A turn's topic goes at once, and not in the middle of a later one.
NO_DELAY = {"log.segment.delete.delay.ms": "100", "log.initial.task.delay.ms": "100"}
JVM_WARM_UP_SECONDS = 20


class Binary(brokers.Logbus):
    """A logbus of its own version; the load comes from the newer one."""

    binary = ""

    def command(self) -> list[str]:
        return [self.binary, *super().command()[1:]]


def contestant(name: str, tools: brokers.Tools, directory: str) -> brokers.Process:
    others: dict[str, Any] = {"floor": Floor} | {it: brokers.CONTESTANTS[it] for it in ("kafka", "kafka-tuned", "null")}
    if name in others:
        broker: brokers.Process = others[name](tools, directory, NO_DELAY)
        return broker
    own = Binary(tools, directory, NO_DELAY)
    own.binary = os.path.abspath(name)
    return own


def interval(ratios: list[float]) -> tuple[float, float]:
    """Between which two of the sorted ratios their median lies, in 95 of 100 cases: by counting, without an idea of the noise."""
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
    while glob.glob(os.path.join(side.data, f"{topic}-*")):
        if time.monotonic() > deadline:
            raise RuntimeError(f"{side.title} does not remove the files of {topic}")
        time.sleep(0.05)


def compare(row: Row, by: Clients, sides: list[brokers.Process], pairs: int) -> list[list[Readings]]:
    """The readings of each side, turn by turn."""
    read: list[list[Readings]] = [[] for _ in sides]
    if row.prepare:
        for side in sides:
            side.create(row.name, row.partitions, **row.configs)
            row.prepare(by, side, row.name)
        os.sync()
    for turn in range(pairs + 1):
        for side, readings in list(zip(sides, read, strict=True))[:: -1 if turn % 2 else 1]:
            topic = row.name if row.prepare else f"{row.name}-{turn}"
            if not row.prepare:
                side.create(topic, row.partitions, **row.configs)
            readings.append(row.measure(by, side, topic))
            if not row.prepare:
                remove(side, topic)
    if row.prepare:
        for side in sides:
            remove(side, row.name)
    # The first turn warms each up.
    return [readings[1:] for readings in read]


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
    parser.add_argument("--rows", default=",".join(row.name for row in ROWS), help="(default: all: %(default)s)")
    parser.add_argument("--pairs", type=int, default=8, help="of each row; six at least (default: %(default)s)")
    parser.add_argument("--load", default=os.path.join(ROOT, "target/release/logbus"), help="the binary that loads both")
    parser.add_argument("--jars", default=os.path.join(ROOT, ".cache/kafka-libs"))
    parser.add_argument("--librdkafka", default=os.path.join(ROOT, ".cache/librdkafka/rdkafka_performance"))
    parser.add_argument("--group-commit", default="", help="the floor of synced rows (default: built when needed)")
    parser.add_argument("--output", help="keep the readings here, as JSON")
    given = parser.parse_args()
    rows = [row for row in ROWS if row.name in given.rows.split(",")]
    if len(rows) < len(set(given.rows.split(","))) or given.pairs < 6:
        parser.error(f"there are the rows {', '.join(row.name for row in ROWS)}, and six pairs tell the least")
    machine.raise_file_limit()
    if not given.group_commit and "floor" in given.contestants and any("synced" in row.name for row in rows):
        (given.group_commit,) = artifacts.built("--bench group_commit")
    tools = brokers.Tools(given.load, given.jars, given.librdkafka, given.group_commit)
    by = Clients(clients.Light(tools, clients.Meter()), clients.Librdkafka(tools, clients.Meter()))
    if tools.missing("librdkafka") and any("librdkafka" in row.name for row in rows):
        parser.error("there is no librdkafka: scripts/setup-bench-env builds it")
    kept: dict[str, list[list[Readings]]] = {}
    print(f"| figure | {given.contestants[-1]} | beside | ratio | sure |\n|---|---|---|---|---|", flush=True)
    with contextlib.ExitStack() as stack:
        sides = []
        for name in given.contestants:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-bench-"))
            sides.append(stack.enter_context(contestant(name, tools, directory)))
            if sides[-1].is_jvm:
                clients.warm_up(by.light, sides[-1], JVM_WARM_UP_SECONDS)
        for row in rows:
            kept[row.name] = compare(row, by, sides, given.pairs)
            print("\n".join(lines(row, given.contestants, kept[row.name])), flush=True)
    if given.output:
        with open(given.output, "w", encoding="utf-8") as out:
            json.dump(kept, out, indent=1)
    return 0


if __name__ == "__main__":
    sys.exit(main())
