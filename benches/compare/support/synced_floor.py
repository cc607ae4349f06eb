"""The cost of synced writes without a broker: appends to files, each followed by an fdatasync."""

import contextlib
import os
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass


@dataclass(frozen=True)
class Writer:
    """Appends to its files in turn, and syncs after each append."""

    directory: str
    append_bytes: int
    appends: int
    files: int = 1
    # Zero for no pauses.
    interval_seconds: float = 0


@dataclass(frozen=True)
class Cost:
    seconds: float
    cpu_seconds: float


def write(writer: Writer) -> Cost:
    data = os.urandom(writer.append_bytes)

    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(tempfile.TemporaryFile(buffering=0, dir=writer.directory)) for _ in range(writer.files)]
        # The first sync of a file also stores its inode.
        for file in files:
            file.write(data)
            os.fdatasync(file)

        started, cpu_before = time.monotonic(), time.process_time()
        for append in range(writer.appends):
            pause = started + append * writer.interval_seconds - time.monotonic()
            if pause > 0:
                time.sleep(pause)
            file = files[append % len(files)]
            file.write(data)
            os.fdatasync(file)

        return Cost(time.monotonic() - started, time.process_time() - cpu_before)


def concurrently(writer: Writer, count: int) -> Cost:
    """Runs `count` such writers at once. Returns the time of the slowest, and the CPU time of all."""
    with ProcessPoolExecutor(count) as pool:
        costs = list(pool.map(write, [writer] * count))
    return Cost(max(cost.seconds for cost in costs), sum(cost.cpu_seconds for cost in costs))
