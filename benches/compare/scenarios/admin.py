#!/usr/bin/env python3
"""Measures the CPU time, memory and response times of `logbus admin`, on a small cluster and on a large one.

    bench/admin.py                                                 40,000 partitions, 2,000 groups: ten minutes
    bench/admin.py /api/clusters /metrics                          also the response times of these paths
    bench/admin.py --partitions 4000 --groups 200 --seconds 30     a rehearsal
    bench/admin.py -- --exporters none                             options for the daemon

The figures are JSON on stdout. The exit code is 1 if one misses its target. `make release` builds the binary.
"""

import argparse
import gzip
import http.client
import json
import os
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import brokers
import watched

import machine
import wire

PRODUCE = 0
SCRAPE_SECONDS = 15
# How often the active groups commit. This is the default of auto.commit.interval.ms.
COMMIT_SECONDS = 5
# The records that each partition has at the start. No group ever consumes them all.
BACKLOG = 3
TARGETS = {"idle: peak RSS, MB": 30, "large: CPU, % of a core": 10, "large: peak RSS, MB": 150}
RESPONSE_TARGET_MS = 1_000


@dataclass
class Daemon:
    """A running `logbus admin`."""

    pid: int
    authority: str

    def get(self, path: str) -> bytes:
        """Returns the body of a response. Accepts gzip, as Prometheus and browsers do."""
        connection = http.client.HTTPConnection(self.authority, timeout=60)
        try:
            connection.request("GET", path, headers={"Accept-Encoding": "gzip"})
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise RuntimeError(f"{path}: {response.status} {body[:500]!r}")
            return gzip.decompress(body) if response.getheader("Content-Encoding") == "gzip" else body
        finally:
            connection.close()

    def peak_mb(self) -> float:
        return round(machine.memory_bytes(self.pid)[1] / 1e6, 1)


@contextmanager
def start_daemon(binary: str, bootstrap: str, options: list[str]) -> Iterator[Daemon]:
    command = [binary, "admin", "-b", bootstrap, "--listen", "127.0.0.1:0", *options]
    with tempfile.TemporaryDirectory(prefix="admin-state-") as state:
        environment = os.environ | {"XDG_STATE_HOME": state}
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment) as process:
            try:
                ready = process.stdout.readline() if process.stdout else ""
                if "://" not in ready:
                    raise RuntimeError("logbus admin did not start")
                yield Daemon(process.pid, ready.strip().split("/")[2])
            finally:
                process.terminate()


def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def record_batch() -> bytes:
    """Returns a batch with one record that has no key and a value of 50 bytes."""
    record = bytes([0, 0, 0, 1, 50 * 2]) + b"x" * 50 + b"\0"
    now = int(time.time() * 1000)
    body = struct.pack(">hiqqqhii", 0, 0, now, now, -1, -1, -1, 1) + bytes([len(record) * 2]) + record
    return struct.pack(">qiibI", 0, len(body) + 9, -1, 2, crc32c(body)) + body


def produce(sock: socket.socket, topics: list[str]) -> None:
    """Appends a record to every partition of the topics."""
    batch = record_batch()
    partitions = b"".join(struct.pack(">ii", index, len(batch)) + batch for index in range(watched.WIDE))
    for topic in topics:
        head = struct.pack(">hhii", -1, 1, 30_000, 1) + watched.string(topic) + struct.pack(">i", watched.WIDE)
        response = wire.exchange(sock, PRODUCE, 3, head + partitions)
        if error := struct.unpack_from(">h", response, 4 + len(watched.string(topic)) + 8)[0]:
            raise RuntimeError(f"producing to {topic} failed with error code {error}")


class Traffic:
    """Gives every group a lag, and lets some groups advance as fast as their topics grow."""

    def __init__(self, sock: socket.socket, topics: list[str], active_groups: int) -> None:
        self.sock, self.topics, self.active_groups, self.offset = sock, topics, active_groups, 0
        for _ in range(BACKLOG):
            produce(sock, topics)

    def advance(self) -> None:
        self.offset += 1
        produce(self.sock, self.topics[: self.active_groups])
        for number in range(self.active_groups):
            if not watched.commit(self.sock, f"group-{number}", self.topics[number % len(self.topics)], self.offset):
                raise RuntimeError(f"the commit of group-{number} failed")


def scrape_for(daemon: Daemon, seconds: float, groups: int) -> dict[str, float]:
    """Scrapes like Prometheus. A scrape without the lag of every group is an error, because it would cost less."""
    started, cpu, times, size = time.monotonic(), machine.cpu_seconds(daemon.pid), [], 0
    for number in range(1, max(1, round(seconds / SCRAPE_SECONDS)) + 1):
        time.sleep(max(0.0, started + number * SCRAPE_SECONDS - time.monotonic()))
        sent = time.monotonic()
        body = daemon.get("/metrics")
        times.append(time.monotonic() - sent)
        size, found = len(body), body.count(b"\nlogbus_group_lag_records{")
        if found < groups:
            raise RuntimeError(f"a scrape has the lag of only {found} of {groups} groups")
    share = (machine.cpu_seconds(daemon.pid) - cpu) / (time.monotonic() - started)
    return {
        "CPU, % of a core": round(share * 100, 2),
        "peak RSS, MB": daemon.peak_mb(),
        "scrape, ms": round(statistics.median(times) * 1e3),
        "scrape, MB": round(size / 1e6, 2),
    }


def response_times(daemon: Daemon, paths: list[str]) -> dict[str, float]:
    """Returns the slowest of five responses for each path. The first request counts, because a user waits for it."""
    figures: dict[str, float] = {}
    for path in paths:
        times = []
        for _ in range(5):
            sent = time.monotonic()
            daemon.get(path)
            times.append(time.monotonic() - sent)
            time.sleep(1)
        figures[f"GET {path}: slowest, ms"] = round(max(times) * 1e3)
    return figures | {"after these requests: peak RSS, MB": daemon.peak_mb()} if paths else {}


def measure(given: argparse.Namespace, options: list[str], node: watched.Node) -> dict[str, float]:
    node.create("small", 12)
    with start_daemon(given.logbus, node.address, options) as daemon:
        idle = scrape_for(daemon, min(given.seconds, 60), 0)
    figures = {f"idle: {name}": value for name, value in idle.items()}
    topics = watched.fill(node, given.partitions, given.groups)
    with wire.connect(node.address) as sock:
        traffic = Traffic(sock, topics, given.groups * given.active // 100)
        with (
            watched.again_and_again(traffic.advance, COMMIT_SECONDS),
            start_daemon(given.logbus, node.address, options) as daemon,
        ):
            time.sleep(SCRAPE_SECONDS)
            large = scrape_for(daemon, given.seconds, given.groups)
            figures |= {f"large: {name}": value for name, value in large.items()}
            figures |= response_times(daemon, given.paths)
    return figures | {"large: commits of each active group": traffic.offset}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("paths", nargs="*", metavar="PATH", help="paths whose response time is measured")
    parser.add_argument("--partitions", type=int, default=40_000)
    parser.add_argument("--groups", type=int, default=2_000)
    parser.add_argument("--active", type=int, default=25, metavar="PERCENT", help="groups that keep committing")
    parser.add_argument("--seconds", type=float, default=360, help="how long the large cluster is scraped")
    parser.add_argument("--logbus", default=os.path.join(watched.ROOT, "target/release/logbus"), help="the binary")
    parser.add_argument("--broker", metavar="LOGBUS", help="another binary for the broker")
    split = sys.argv.index("--") if "--" in sys.argv else len(sys.argv)
    given = parser.parse_args(sys.argv[1:split])
    machine.raise_file_limit()
    tools = brokers.Tools(given.broker or given.logbus, "", "", "")
    with tempfile.TemporaryDirectory(prefix="admin-") as directory, watched.Node(tools, directory) as node:
        figures = measure(given, sys.argv[split + 1 :], node)
    print(json.dumps(figures, indent=2), flush=True)
    targets = TARGETS | {name: RESPONSE_TARGET_MS for name in figures if name.startswith("GET ")}
    missed = [name for name, target in targets.items() if figures[name] > target]
    for name in missed:
        watched.say(f"missed: {name} is {figures[name]}, and the target is {targets[name]}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
