"""Warms up a JVM: repeats a load until its CPU time per unit of work stops falling."""

import statistics
import time
from collections.abc import Callable

WINDOW_SECONDS = 60
MAX_WINDOWS = 20
# A window counts as progress if it costs this much less than every earlier one.
PROGRESS = 0.05
STEADY_WINDOWS = 2


def is_steady(costs: list[float]) -> bool:
    """Returns whether none of the latest windows made progress."""
    earlier, latest = costs[:-STEADY_WINDOWS], costs[-STEADY_WINDOWS:]
    return bool(earlier) and min(latest) > min(earlier) * (1 - PROGRESS)


def until_steady(cost_of_run: Callable[[], float], title: str) -> list[float]:
    """Returns the median cost of a run in each window."""
    costs: list[float] = []
    while not is_steady(costs):
        if len(costs) == MAX_WINDOWS:
            raise RuntimeError(f"the cost of {title} is still falling after {MAX_WINDOWS} windows: {costs}")
        end = time.monotonic() + WINDOW_SECONDS
        runs = [cost_of_run()]
        while time.monotonic() < end:
            runs.append(cost_of_run())
        costs.append(statistics.median(runs))
    return costs
