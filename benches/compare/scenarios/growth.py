"""The same load on ten times as much: how time, CPU and memory of a broker grow with what it holds.

    benches/run growth                       partitions, groups, connections and bytes: ten minutes
    benches/run growth --only groups

Every size gets a broker of its own, in a fresh directory. The table is Markdown on stdout; `make release` builds the binary.
"""

import argparse
import tempfile
import time
from collections.abc import Callable
from typing import Any

from benches.compare.support import brokers, clients, probes, wide_cluster
from benches.compare.support.cost import cost_of
from tests.harness import wire

TIMES = 10
Figures = dict[str, float]


def again(broker: brokers.Logbus) -> float:
    """Milliseconds from the end of an orderly stop to the first answer."""
    broker.stop()
    return float(broker.start() * 1e3)


def tool(broker: brokers.Logbus, *words: str) -> float:
    """Milliseconds of a command against the broker."""
    return cost_of([broker.tools.logbus, *words, "-b", broker.address]).seconds * 1e3


def partitions(by: Any, broker: brokers.Logbus, count: int) -> Figures:
    """A gigabyte goes through all of them in turn, sixteen records at a time."""
    broker.create("held", count)
    first = by.produce(broker, "held", count * 16, 1000, batch_records=16)
    load = by.produce(broker, "held", 1_000_000, 1000, batch_records=16)
    return {
        "first records, s": first.seconds,
        "1 GB through all, CPU s": load.broker_cpu,
        "RSS, MB": broker.rss() / 1e6,
        "`topics describe`, ms": tool(broker, "topics", "describe", "held"),
        "ready again, ms": again(broker),
    }


def groups(_: Any, broker: brokers.Logbus, count: int) -> Figures:
    """Each commits twenty offsets."""
    broker.create("held", wide_cluster.WIDE)
    wide_cluster.create_offsets_topic(broker, "held")
    before = broker.cpu()
    with wire.connect(broker.address) as sock:
        for number in range(count):
            if not wide_cluster.commit(sock, f"group-{number}", "held"):
                raise RuntimeError(f"the offsets of group-{number} were refused")
    return {
        "commits, CPU s": broker.cpu() - before,
        "RSS, MB": broker.rss() / 1e6,
        "`lag --all`, ms": tool(broker, "lag", "--all"),
        "ready again, ms": again(broker),
    }


def connections(by: Any, broker: brokers.Logbus, count: int) -> Figures:
    """They do nothing, while one produces a gigabyte."""
    broker.create("held")
    hold = 8
    words = by.command("connections", broker, count, "--hold", f"{hold}s", "--broker-pid", broker.pid)
    with by.meter.background(words):
        time.sleep(hold / 2)
        load = by.produce(broker, "held", 1_000_000, 1000)
        return {"1 GB beside them, CPU s": load.broker_cpu, "RSS, MB": broker.rss() / 1e6}


def gigabytes(by: Any, broker: brokers.Logbus, count: int) -> Figures:
    """One partition."""
    broker.create("held")
    load = by.produce(broker, "held", count * 1_000_000, 1000)
    return {
        "in, s": load.seconds,
        "in, CPU s": load.broker_cpu,
        "RSS, MB": broker.rss() / 1e6,
        "`offsets get`, ms": tool(broker, "offsets", "get", "held"),
        "ready again, ms": again(broker),
    }


GROWS: dict[str, tuple[int, Callable[[Any, brokers.Logbus, int], Figures]]] = {
    "partitions": (1_000, partitions),
    "groups": (500, groups),
    "connections": (500, connections),
    "GB": (1, gigabytes),
}


def rounded(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.2g}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=GROWS, action="append", help="what grows; may be repeated (default: all)")
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    given = parser.parse_args()
    tools = brokers.Tools(given.logbus)
    by = clients.Light(tools, clients.Meter())
    print("| what grows | figure | least | ten times that | factor |\n|---|---|---|---|---|", flush=True)
    for name in given.only or GROWS:
        least, load = GROWS[name]
        found = []
        for count in (least, least * TIMES):
            if name == "GB":
                # Pages that the host has to find first would cost more than all that the broker does.
                probes.prewarm(count * 1_200_000_000)
            with tempfile.TemporaryDirectory(prefix="growth-") as directory, brokers.Logbus(tools, directory) as broker:
                found.append(load(by, broker, count))
        for figure, small in found[0].items():
            large = found[1][figure]
            factor = f"{large / small:.1f}" if small > 0 else "-"
            print(f"| {least:,} {name} | {figure} | {rounded(small)} | {rounded(large)} | {factor} |", flush=True)
    return 0
