"""Polls a condition until it holds."""

import os
import time
from collections.abc import Callable
from pathlib import Path


class WaitError(AssertionError):
    """A condition did not hold in time."""


def wait_until(what: str, condition: Callable[[], object], seconds: float = 180, pause: float = 0.2) -> None:
    """Raises `WaitError` unless the condition holds within the time. `what` completes "waited 180 s until …"."""
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise WaitError(f"waited {seconds:g} s until {what}")
        time.sleep(pause)


def holds_within(condition: Callable[[], object], seconds: float, pause: float = 0.1) -> bool:
    """Returns whether the condition held in time. The time passes more slowly while the machine is overloaded."""
    left, since = seconds, time.monotonic()
    while not condition():
        if left <= 0:
            return False
        time.sleep(pause)
        now = time.monotonic()
        left, since = left - (now - since) / overload(), now
    return True


def overload() -> float:
    """Returns the number of runnable threads for each core, and at least 1."""
    runnable = int(Path("/proc/loadavg").read_text().split()[3].split("/")[0])
    return max(1, runnable / (os.cpu_count() or 1))
