"""What it costs to watch a cluster: `top`, the daemon's picture, scrapes and REST requests, on one broker that holds much.

    benches/run watched                              40,000 partitions, 2,000 groups: five minutes
    benches/run watched --partitions 4000 --groups 200 --seconds 5      a rehearsal

CPU comes from /proc and means something on a busy machine, too. The figures of `produce` are times: they need a machine that does
nothing else (`--latency`). The figures are JSON on stdout. `make release` builds the binary.
"""

import argparse
import http.client
import json
import os
import pty
import statistics
import subprocess
import tempfile
import threading
import time

from benches.compare.support import brokers, machine, wide_cluster
from benches.compare.support.daemon import Daemon
from benches.compare.support.progress import say
from tests.harness import ROOT

# REST requests a second, and the connections that they come on.
RATE, CONNECTIONS = 1_000, 4


class Node(brokers.Logbus):
    """A broker with its admin daemon."""

    has_admin_listener = True

    @property
    def daemon(self) -> Daemon:
        return Daemon(self.pid, self.server.admin_address)

    def get(self, path: str) -> bytes:
        return self.daemon.get(path, compressed=False)


def bench(node: Node, *words: object) -> dict[str, dict[str, float]]:
    """What a `logbus bench` command found."""
    return json.loads(node.tool("bench", *words, "--timeout", "5m", "-o", "json", timeout=1_200))["data"]


def share(pid: int, seconds: float) -> float:
    """CPU of a process for some time, in percent of a core."""
    before = machine.cpu_seconds(pid)
    time.sleep(seconds)
    return round((machine.cpu_seconds(pid) - before) / seconds * 100, 2)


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
    path = f"{node.daemon.cluster_path()}/picture"
    with wide_cluster.again_and_again(lambda: node.get(path), 1):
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
    path = f"{node.daemon.cluster_path()}/topics/load"
    options = ["--ask", node.daemon.address, path, "--seconds", str(seconds)]
    return subprocess.Popen([ROOT / "benches/run", "watched", *options])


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
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--ask", nargs=2, metavar=("ADDRESS", "PATH"), help=argparse.SUPPRESS)
    given = parser.parse_args()
    if given.ask:
        address, path = given.ask
        requests(address, path, given.seconds)
        return 0
    tools = brokers.Tools(given.logbus)
    with tempfile.TemporaryDirectory(prefix="watched-") as directory, Node(tools, directory) as node:
        wide_cluster.fill(node, given.partitions, given.groups)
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
