#!/usr/bin/env python3
"""What it costs to watch a cluster: `top`, the daemon's picture, scrapes and REST requests, on one broker that holds much.

    bench/watched.py                              40,000 partitions, 2,000 groups: five minutes
    bench/watched.py --partitions 4000 --groups 200 --seconds 5      a rehearsal

CPU comes from /proc and means something on a busy machine, too. The figures of `produce` are times: they need a machine that does
nothing else (`--latency`). The figures are JSON on stdout. `make release` builds the binary.
"""

import argparse
import http.client
import json
import os
import pty
import statistics
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import brokers

import machine
import wire

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
OFFSET_COMMIT = 8
# Partitions of a topic. Each group reads one topic.
WIDE = 20
# Partitions that a broker makes for one request, at most.
AT_ONCE = 8_000
# REST requests a second, and the connections that they come on.
RATE, CONNECTIONS = 1_000, 4


def say(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


class Node(brokers.Logbus):
    """A broker with its admin daemon."""

    def prepare(self) -> None:
        self.admin = f"127.0.0.1:{machine.free_port()}"

    def command(self) -> list[str]:
        words = [self.admin if word == "none" else word for word in super().command()]
        return words

    def get(self, path: str) -> bytes:
        connection = http.client.HTTPConnection(self.admin, timeout=60)
        try:
            connection.request("GET", path)
            answer = connection.getresponse()
            body = answer.read()
            if answer.status != 200:
                raise RuntimeError(f"{path}: {answer.status} {body[:500]!r}")
            return body
        finally:
            connection.close()

    def cluster(self) -> str:
        return "/v3/clusters/" + json.loads(self.get("/v3/clusters"))["data"][0]["cluster_id"]


def bench(node: Node, *words: object) -> dict[str, dict[str, float]]:
    """What a `logbus bench` command found."""
    out = brokers.run(
        [node.tools.logbus, "bench", *map(str, words), "-b", node.address, "--timeout", "5m", "-o", "json"],
        timeout=1_200,
    )
    return json.loads(out)["data"]


def string(text: str) -> bytes:
    return struct.pack(">h", len(text)) + text.encode()


def commit(sock: object, group: str, topic: str, offset: int = 0) -> bool:
    """Commits an offset for all partitions of a topic. Returns whether the commit succeeded."""
    partitions = b"".join(struct.pack(">iqh", index, offset, -1) for index in range(WIDE))
    body = string(group) + struct.pack(">i", -1) + string("") + struct.pack(">qi", -1, 1)
    answer = wire.exchange(sock, OFFSET_COMMIT, 2, body + string(topic) + struct.pack(">i", WIDE) + partitions)
    return answer.endswith(struct.pack(">h", 0))


def fill(node: Node, partitions: int, groups: int) -> list[str]:
    """Creates the topics and the groups, and returns the names of the topics."""
    for at in range(0, partitions, AT_ONCE):
        count = min(AT_ONCE, partitions - at)
        held = [
            "--topics",
            count // WIDE,
            "--prefix",
            f"wide-{at}-",
            "--hold",
            "1s",
            "--keep",
            "--broker-pid",
            node.pid,
        ]
        bench(node, "partitions", count, *held)
    names = json.loads(brokers.run([node.tools.logbus, "topics", "list", "-b", node.address, "-o", "json"]))["data"]
    wide = [topic["name"] for topic in names if topic["name"].startswith("wide-")]
    say(f"{partitions} partitions in {len(wide)} topics")
    # The first group makes the broker create the topic that holds groups.
    first = ["groups", "reset-offsets", "first", "--topic", wide[0], "--to-earliest", "--execute"]
    brokers.run([node.tools.logbus, *first, "-b", node.address])
    with wire.connect(node.address) as sock:
        for number in range(groups):
            if not commit(sock, f"group-{number}", wide[number % len(wide)]):
                raise RuntimeError(f"the offsets of group-{number} were refused")
    say(f"{groups} groups")
    return wide


def share(pid: int, seconds: float) -> float:
    """CPU of a process for some time, in percent of a core."""
    before = machine.cpu_seconds(pid)
    time.sleep(seconds)
    return round((machine.cpu_seconds(pid) - before) / seconds * 100, 2)


@contextmanager
def again_and_again(what: Callable[[], object], every: float) -> Iterator[None]:
    """Does something meanwhile."""
    ends = threading.Event()

    def work() -> None:
        while not ends.wait(every):
            what()

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        ends.set()
        thread.join()


def with_top(node: Node, seconds: float) -> dict[str, float]:
    master, slave = pty.openpty()
    command = [node.tools.logbus, "top", "-b", node.address]
    environment = os.environ | {"TERM": "xterm", "LINES": "40", "COLUMNS": "120"}
    top = subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave, env=environment)
    os.close(slave)

    def drain() -> None:
        try:
            while os.read(master, 1 << 16):
                pass
        except OSError:
            pass

    threading.Thread(target=drain, daemon=True).start()
    time.sleep(10)
    before = machine.cpu_seconds(node.pid)
    used = share(top.pid, seconds)
    broker = (machine.cpu_seconds(node.pid) - before) / seconds * 100
    resident = machine.memory_bytes(top.pid)[0] / 1e6
    top.terminate()
    top.wait()
    return {"top: CPU, %": used, "top: RSS, MB": round(resident), "top: CPU of the broker, %": round(broker, 2)}


def with_picture(node: Node, seconds: float) -> dict[str, float]:
    path = f"{node.cluster()}/picture"
    with again_and_again(lambda: node.get(path), 1):
        time.sleep(10)
        used = share(node.pid, seconds)
    return {"picture: CPU of the broker, %": used, "picture: RSS of the broker, MB": round(node.rss() / 1e6)}


def scrapes(node: Node, count: int = 20) -> dict[str, float]:
    size = len(node.get("/metrics"))
    before = node.cpu()
    for _ in range(count):
        node.get("/metrics")
    return {"scrape: CPU, ms": round((node.cpu() - before) / count * 1e3, 1), "scrape: MB": round(size / 1e6, 1)}


def requests(admin: str, path: str, seconds: float) -> None:
    """A process of its own: so many requests a second, on a few connections."""

    def work() -> None:
        connection = http.client.HTTPConnection(admin, timeout=60)
        started = time.monotonic()
        for number in range(int(seconds * RATE / CONNECTIONS)):
            time.sleep(max(0.0, started + number * CONNECTIONS / RATE - time.monotonic()))
            connection.request("GET", path)
            connection.getresponse().read()

    threads = [threading.Thread(target=work) for _ in range(CONNECTIONS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def rest(node: Node, seconds: float) -> subprocess.Popen[bytes]:
    path = f"{node.cluster()}/topics/load"
    return subprocess.Popen([sys.executable, __file__, "--ask", node.admin, path, "--seconds", str(seconds)])


def rest_cpu(node: Node, seconds: float) -> dict[str, float]:
    before = node.cpu()
    if rest(node, seconds).wait() != 0:
        raise RuntimeError("the REST requests failed")
    return {"REST: CPU of a request, µs": round((node.cpu() - before) / (seconds * RATE) * 1e6, 1)}


def latency(node: Node, seconds: float) -> dict[str, float]:
    """The time of a produce request with and without REST requests beside it, in turns."""
    alone, beside = [], []
    once = ("latency", "load", "--rate", RATE, "--duration", f"{seconds}s", "-s", 1_000, "--ack-only")
    for _ in range(5):
        alone.append(bench(node, *once)["ack"]["p99_ms"])
        asking = rest(node, seconds + 2)
        time.sleep(1)
        beside.append(bench(node, *once)["ack"]["p99_ms"])
        asking.wait()
    say(json.dumps({"alone": alone, "beside": beside}))
    return {"produce: p99, ms": statistics.median(alone), "produce beside REST: p99, ms": statistics.median(beside)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--partitions", type=int, default=40_000)
    parser.add_argument("--groups", type=int, default=2_000)
    parser.add_argument("--seconds", type=float, default=30, help="how long each kind of look lasts")
    parser.add_argument("--latency", action="store_true", help="the time of produce requests, too")
    parser.add_argument("--logbus", default=os.path.join(ROOT, "target/release/logbus"), help="the binary")
    parser.add_argument("--ask", nargs=2, metavar=("ADDRESS", "PATH"), help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.ask:
        address, path = given.ask
        requests(address, path, given.seconds)
        return 0
    machine.raise_file_limit()
    tools = brokers.Tools(given.logbus, "", "", "")
    with tempfile.TemporaryDirectory(prefix="watched-") as directory, Node(tools, directory) as node:
        fill(node, given.partitions, given.groups)
        node.create("load")
        time.sleep(10)
        figures = {"nobody looks: CPU of the broker, %": share(node.pid, given.seconds)}
        figures["nobody looks: RSS of the broker, MB"] = round(node.rss() / 1e6)
        figures |= scrapes(node)
        figures |= rest_cpu(node, given.seconds)
        if given.latency:
            figures |= latency(node, given.seconds)
        figures |= with_top(node, given.seconds)
        figures |= with_picture(node, given.seconds)
    print(json.dumps(figures, indent=2, ensure_ascii=False))
    return 0


if __name__ == "__main__":
    sys.exit(main())
