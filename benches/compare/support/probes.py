"""What memory costs on this machine at the moment."""

import contextlib
import mmap
import os
import statistics
import tempfile
import time

from benches.compare.support import machine

MIB = 1 << 20
MADV_POPULATE_WRITE = 23


def prewarm(size):
    """Touches and frees as much memory as a run will fill with pages, so that the host backs it."""
    size = min(size, int(machine.available_bytes() * 0.8))
    if size < MIB:
        return
    with mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE) as memory:
        # Huge pages are freed in a moment; small ones take so long that the host has the first back before the run begins.
        with contextlib.suppress(OSError):
            memory.madvise(mmap.MADV_HUGEPAGE)
        try:
            memory.madvise(MADV_POPULATE_WRITE)
        except (OSError, ValueError):
            for at in range(0, size, machine.PAGE):
                memory[at] = 1


def append_s_per_gb(directory):
    """CPU of an append of 256 MiB, in pieces of 256 KiB, to a new file."""
    chunk, costs = bytes(256 * 1024), []
    with tempfile.TemporaryFile(dir=directory) as f:
        for _ in range(4):
            started = time.process_time()
            for _ in range(256):
                os.write(f.fileno(), chunk)
            costs.append((time.process_time() - started) / (64 * MIB / 1e9))
    return statistics.median(costs)
