#!/usr/bin/env python3
"""Compares the rate of `logbus backup create` with the raw fetch rate of the same broker, and measures its memory.

    bench/backup.py --logbus target/release/logbus                       about a minute
    bench/backup.py --logbus target/quick/logbus --megabytes 50          a rehearsal

fetch       `logbus bench consume`, which reads only batch headers.
stream      A backup to /dev/null: fetching, checksums and framing.
directory   A backup to a new directory, including its syncs.
disk        Writing and syncing as many bytes without a broker, which bounds the directory's rate.

Each figure is the median of the rounds, from process start to exit. The figures are JSON on stdout. The exit code is 1
if a backup runs at less than 70 % of the fetch rate, or needs 100 MB.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

import brokers

MIN_RATIO, MAX_RSS_MB = 0.7, 100
PARTITIONS, RECORD_BYTES = 8, 1000


class Cost(NamedTuple):
    seconds: float
    peak_rss_mb: float


def measure(*words: str) -> Cost:
    """Runs a command and discards its output."""
    with tempfile.TemporaryFile() as errors:
        started = time.monotonic()
        process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=errors)
        _, status, usage = os.wait4(process.pid, 0)
        seconds = time.monotonic() - started
        process.returncode = os.waitstatus_to_exitcode(status)
        if process.returncode != 0:
            errors.seek(0)
            raise RuntimeError(f"{' '.join(words)} exited with {process.returncode}: {errors.read().decode()}")
    return Cost(seconds, usage.ru_maxrss * 1024 / 1e6)


def write_and_sync(path: str, megabytes: int) -> Cost:
    block = os.urandom(1_000_000)
    started = time.monotonic()
    with open(path, "wb") as file:
        file.writelines(block for _ in range(megabytes))
        file.flush()
        os.fdatasync(file.fileno())
    seconds = time.monotonic() - started
    os.remove(path)
    return Cost(seconds, 0)


def run_rounds(logbus: str, directory: str, megabytes: int, rounds: int) -> list[dict[str, Cost]]:
    # The fetch rate must not depend on the disk, so the log stays in the page cache.
    with brokers.Logbus(brokers.Tools(logbus, "", "", ""), directory, {brokers.LOG_CACHE: "0"}) as broker:
        at, saved = ("-b", broker.address), os.path.join(directory, "backup")
        records = str(megabytes * 1_000_000 // RECORD_BYTES)
        measure(logbus, "topics", "create", "events", "-p", str(PARTITIONS), *at)
        measure(logbus, "bench", "produce", "events", "-n", records, "-s", str(RECORD_BYTES), *at)
        os.sync()
        # The first read also loads and verifies the log.
        measure(logbus, "bench", "consume", "events", *at)
        results = []
        for _ in range(rounds):
            costs = {
                "fetch": measure(logbus, "bench", "consume", "events", *at),
                "stream": measure(logbus, "backup", "create", "-", "--no-schemas", *at),
                "directory": measure(logbus, "backup", "create", saved, "--no-schemas", *at),
            }
            measure(logbus, "backup", "verify", saved)
            shutil.rmtree(saved)
            results.append({**costs, "disk": write_and_sync(saved, megabytes)})
        return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default="target/release/logbus", metavar="BIN")
    parser.add_argument("--megabytes", type=int, default=1000, help="size of the topic")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="logbus-backup-") as directory:
        results = run_rounds(os.path.abspath(options.logbus), directory, options.megabytes, options.rounds)
    rates = {name: options.megabytes / statistics.median(each[name].seconds for each in results) for name in results[0]}
    figures = {f"{name}: MB/s": rate for name, rate in rates.items()}
    passed = True
    for name in ("stream", "directory"):
        ratio, rss = rates[name] / rates["fetch"], max(each[name].peak_rss_mb for each in results)
        figures |= {f"{name}: ratio to fetch": ratio, f"{name}: peak RSS, MB": rss}
        passed &= ratio >= MIN_RATIO and rss < MAX_RSS_MB
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}, indent=2))
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
