"""The time and memory of one command, from start to exit."""

import os
import shlex
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import IO, NamedTuple


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float = 0
    # Linux counts this script's memory at the time of the fork too, so this is an upper bound.
    peak_rss_mb: float = 0


def cost_of(
    command: Sequence[str],
    *,
    stdin: IO[bytes] | int = subprocess.DEVNULL,
    stdout: IO[bytes] | int = subprocess.DEVNULL,
    env: Mapping[str, str] | None = None,
) -> Cost:
    """Runs a command, which must succeed."""
    with tempfile.TemporaryFile() as errors:
        started = time.monotonic()
        process = subprocess.Popen(command, stdin=stdin, stdout=stdout, stderr=errors, env=env)
        try:
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        finally:
            process.kill()
        seconds = time.monotonic() - started
        if process.returncode != 0:
            errors.seek(0)
            raise RuntimeError(f"{shlex.join(command)} exited with {process.returncode}: {errors.read().decode()}")
    return Cost(seconds, usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6)


def median(costs: Iterable[Cost]) -> Cost:
    return Cost(*map(statistics.median, zip(*costs, strict=True)))
