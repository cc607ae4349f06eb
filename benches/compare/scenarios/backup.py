"""Compares the rate of `logbus backup create` with the raw fetch rate of the same broker, and measures its memory.

    benches/run backup --logbus target/release/logbus                       about three minutes
    benches/run backup --logbus target/quick/logbus --megabytes 50          a rehearsal

fetch       `logbus bench consume`, which reads only batch headers.
stream      A backup to /dev/null: fetching, checksums and framing.
directory   A backup to a new directory, including its syncs.
disk        Writing and syncing as many bytes without a broker, which bounds the directory's rate.
bucket      A backup to SeaweedFS on loopback, which is installed on first use. --no-bucket leaves out these four rows.
put         Uploading as many bytes to it with plain PUT requests of 16 MB, one after another.
verify      `logbus backup verify` of the backup in the bucket.
get         Downloading its objects with plain GET requests, one after another.

Each figure is the median of the rounds, from process start to exit. The figures are JSON on stdout. The exit code is 1
if a backup runs at less than 70 % of the fetch rate, or needs 100 MB. For a bucket, the limits are 70 % of the store's
plain rate and 150 MB.
"""

import argparse
import json
import os
import shutil
import statistics
import tempfile
import time

from benches.compare.support import brokers
from benches.compare.support.cost import Cost, cost_of
from tests.harness import SeaweedFS

MIN_RATIO = 0.7
# For each row: the row that it is compared with, and its memory limit in MB.
GOALS = {"stream": ("fetch", 100), "directory": ("fetch", 100), "bucket": ("put", 150), "verify": ("get", 150)}
PUT_MEGABYTES = 16
PARTITIONS, RECORD_BYTES = 8, 1000


def measure(*words: str, env: dict[str, str] | None = None) -> Cost:
    return cost_of(words, env=env)


def write_and_sync(path: str, megabytes: int) -> Cost:
    block = os.urandom(1_000_000)
    started = time.monotonic()
    with open(path, "wb") as file:
        file.writelines(block for _ in range(megabytes))
        file.flush()
        os.fdatasync(file.fileno())
    seconds = time.monotonic() - started
    os.remove(path)
    return Cost(seconds)


def measure_bucket(logbus: str, store: SeaweedFS, address: str, megabytes: int) -> dict[str, Cost]:
    env = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")} | store.environment()
    url, block = store.url("backup"), os.urandom(PUT_MEGABYTES * 1_000_000)
    # The first large write waits more than ten seconds for the store to allocate its volumes.
    store.put("warm-up", block)
    costs = {"bucket": measure(logbus, "backup", "create", url, "--no-schemas", "-b", address, env=env)}
    os.sync()
    costs["verify"] = measure(logbus, "backup", "verify", url, env=env)
    started = time.monotonic()
    for key in store.objects("backup/"):
        with store.request("GET", key) as response:
            while response.read(1 << 20):
                pass
    costs["get"] = Cost(time.monotonic() - started)
    started = time.monotonic()
    for done in range(0, megabytes, PUT_MEGABYTES):
        store.put(f"plain/{done}", block[: (megabytes - done) * 1_000_000])
    costs["put"] = Cost(time.monotonic() - started)
    return costs


def run_rounds(logbus: str, directory: str, megabytes: int, rounds: int, with_bucket: bool) -> list[dict[str, Cost]]:
    # The fetch rate must not depend on the disk, so the log stays in the page cache.
    with brokers.Logbus(brokers.Tools(logbus), directory, brokers.UNBOUNDED_CACHE) as broker:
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
            costs["disk"] = write_and_sync(saved, megabytes)
            if with_bucket:
                # A store frees the space of deleted objects only later, so each round has a new one.
                with SeaweedFS() as store:
                    costs |= measure_bucket(logbus, store, broker.address, megabytes)
            results.append(costs)
        return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, metavar="BIN")
    parser.add_argument("--megabytes", type=int, default=1000, help="size of the topic")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--no-bucket", action="store_true", help="do not start SeaweedFS")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="logbus-backup-") as directory:
        logbus = os.path.abspath(options.logbus)
        results = run_rounds(logbus, directory, options.megabytes, options.rounds, not options.no_bucket)
    rates = {name: options.megabytes / statistics.median(each[name].seconds for each in results) for name in results[0]}
    figures = {f"{name}: MB/s": rate for name, rate in rates.items()}
    passed = True
    for name in [name for name in GOALS if name in rates]:
        baseline, max_rss_mb = GOALS[name]
        ratio, rss = rates[name] / rates[baseline], max(each[name].peak_rss_mb for each in results)
        figures |= {f"{name}: ratio to {baseline}": ratio, f"{name}: peak RSS, MB": rss}
        passed &= ratio >= MIN_RATIO and rss < max_rss_mb
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}, indent=2))
    return 0 if passed else 1
