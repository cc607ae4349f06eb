"""Runs loads in alternating order, and reports the ratios of adjacent runs with their confidence intervals."""

import math
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

# A 95% confidence interval of a median needs this many values.
MIN_PAIRS = 6
# The figures of one run, by name.
Readings = dict[str, float]


@dataclass
class Result:
    """What was read of one side in one row."""

    warm_up: list[float] = field(default_factory=list)
    # The values of each figure, run by run.
    figures: dict[str, list[float]] = field(default_factory=dict)

    def add(self, readings: Readings) -> None:
        for figure, value in readings.items():
            self.figures.setdefault(figure, []).append(value)


def take_turn[Side](turn: int, sides: Sequence[Side], results: list[Result], measure: Callable[[Side], Readings]) -> None:
    """Measures each side once. Consecutive turns have the order A B, B A."""
    for side, result in list(zip(sides, results, strict=True))[:: -1 if turn % 2 else 1]:
        result.add(measure(side))


def ratios(own: list[float], other: list[float]) -> list[float]:
    return [a / b if b else math.inf if a else 1.0 for a, b in zip(own, other, strict=True)]


def interval(values: list[float]) -> tuple[float, float]:
    """Returns the 95% confidence interval of the median. It uses ranks, so it assumes nothing about the noise."""
    ordered, n = sorted(values), len(values)
    rank, below = 0, 0.5**n
    while below + math.comb(n, rank + 1) * 0.5**n <= 0.025:
        rank += 1
        below += math.comb(n, rank) * 0.5**n
    return ordered[rank], ordered[n - 1 - rank]


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def with_interval(values: list[float], shown: Callable[[float], str] = rounded) -> str:
    median = shown(statistics.median(values))
    return f"{median} ({'–'.join(map(shown, interval(values)))})" if len(values) > 1 else median


def header(name: str) -> str:
    return f"| figure | {name} | beside | ratio | sure |\n|---|---|---|---|---|"


def table_rows(title: str, names: Sequence[str], results: list[Result], decimals: int = 2) -> str:
    """Returns Markdown rows that compare the last side with each of the others."""
    rows = []
    for figure, own in results[-1].figures.items():
        start = f"| {title}: {figure} | {with_interval(own)}"
        others = [(name, its) for name, its in zip(names[:-1], results, strict=False) if figure in its.figures]
        for name, its in others:
            other = its.figures[figure]
            found = ratios(own, other)
            low, high = interval(found)
            sure = "one run" if len(found) == 1 else "yes" if low > 1 or high < 1 else "no"
            ratio = with_interval(found, lambda value: f"{value:.{decimals}f}")
            rows.append(f"{start} | {name}: {rounded(statistics.median(other))} | {ratio} | {sure} |")
        if not others:
            rows.append(f"{start} | | | |")
    for name, result in zip(names, results, strict=True):
        if result.warm_up:
            costs = ", ".join(map(rounded, result.warm_up))
            rows.append(f"| {title}: warm-up cost by minute | | {name}: {costs} | | |")
    return "\n".join(rows)
