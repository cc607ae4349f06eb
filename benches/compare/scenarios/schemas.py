"""Measures Avro decoding against confluent-kafka-python, searches against plain `consume`, and loading a registry.

    benches/run schemas                                                 under three minutes
    benches/run schemas --flights 5000 --records 50000 --schemas 2000   a rehearsal
    benches/run schemas --baseline OLD_BINARY                           also compares with another build

Times are medians, and include starting the process. The figures are JSON on stdout. The exit code is 1 if one misses
its target. `make release` builds the binary, and scripts/setup/schema-clients installs the Python client.
"""

import argparse
import json
import statistics
import tempfile
import time
from dataclasses import dataclass

from benches.compare.support import brokers
from benches.compare.support.cost import cost_of, median
from benches.compare.support.daemon import start_daemon
from benches.compare.support.progress import say
from tests.harness import isolate, run
from tests.harness.flights import json_lines, typed_flights
from tests.harness.schema_clients import CLIENTS, SCHEMAS

PARTITIONS = 6
VERSIONS_PER_SUBJECT = 10
KEYS = 100_000
# Two runs of one binary differ by about this much.
NOISE = 0.03
WHOLE_TOPIC = ["--from", "earliest", "--until", "end", "--quiet"]

Figures = dict[str, float]


class Node(brokers.Logbus):
    """A broker whose admin listener serves the Schema Registry."""

    has_admin_listener = True


@dataclass
class Rate:
    per_second: int
    per_cpu_second: int

    def figures(self, name: str) -> Figures:
        return {f"{name}, records/s": self.per_second, f"{name}, records per CPU second": self.per_cpu_second}


def race(commands: list[list[str]], records: int, rounds: int) -> list[Rate]:
    """Runs the commands in turn with their output discarded, and returns the median rate of each."""
    costs = map(median, zip(*([cost_of(command) for command in commands] for _ in range(rounds))))
    return [Rate(round(records / cost.seconds), round(records / cost.cpu_seconds)) for cost in costs]


def expect_lines(command: list[str], start: str, count: int) -> None:
    """Checks that a command does the work that is being measured."""
    if (found := sum(line.startswith(start) for line in run(*command).splitlines())) != count:
        raise RuntimeError(f"{' '.join(command)} printed {found} records instead of {count}")


def against(baseline: str | None, name: str, command: list[str], records: int, rounds: int) -> Figures:
    """Runs a command with both binaries in turn, and returns the ratio of their rates."""
    if baseline is None:
        return {}
    old = [baseline, *command[1:]]
    if len(run(*command).splitlines()) != len(run(*old).splitlines()):
        raise RuntimeError(f"{' '.join(command)} prints another number of records than the baseline")
    ours, theirs = race([command, old], records, rounds)
    return {
        **ours.figures(f"{name}: this build"),
        **theirs.figures(f"{name}: baseline"),
        f"{name}: ratio to the baseline": round(ours.per_cpu_second / theirs.per_cpu_second, 2),
    }


def decoding(node: Node, count: int, rounds: int, baseline: str | None) -> Figures:
    logbus, url, rows = node.tools.logbus, f"http://{node.server.admin_address}", typed_flights(count)
    python = [*CLIENTS["confluent"], node.address, url, "flights", "avsc"]
    servers = ["-b", node.address, "--schema-registry", url]
    node.create("flights", PARTITIONS)
    # The Python client registers the schemas with the first flight. logbus writes the others, which is faster.
    run(*python, "write", str(SCHEMAS), "prefix", stdin=json_lines(rows[:1]))
    run(logbus, "produce", "flights", *servers, stdin=json_lines(rows[1:]))
    consume = [logbus, "consume", "flights", *WHOLE_TOPIC, *servers]
    expect_lines(consume, '{"row":', len(rows))
    by_field = [*consume, "--field", f"carrier={rows[0]['carrier']}"]
    expect_lines(by_field, '{"row":', sum(row["carrier"] == rows[0]["carrier"] for row in rows))
    ours, searched, theirs = race([consume, by_field, [*python, "read", str(len(rows))]], len(rows), rounds)
    return {
        **ours.figures("Avro: logbus"),
        **theirs.figures("Avro: Python"),
        "Avro: ratio": round(ours.per_second / theirs.per_second, 2),
        "Avro: ratio per CPU second": round(ours.per_cpu_second / theirs.per_cpu_second, 2),
        **searched.figures("Avro: --field"),
        **against(baseline, "decoding", consume, len(rows), rounds),
        **against(baseline, "decoding to -f json", [*consume, "-f", "json"], len(rows), rounds),
        **against(baseline, "--field", by_field, len(rows), rounds),
    }


def search(node: Node, count: int, rounds: int, baseline: str | None) -> Figures:
    logbus = node.tools.logbus
    node.create("events", PARTITIONS)
    lines = "".join(f"user-{number % KEYS:06}\t{number:0100}\n" for number in range(count))
    run(logbus, "produce", "events", "-k", "\t", "-b", node.address, stdin=lines)
    consume = [logbus, "consume", "events", *WHOLE_TOPIC, "-b", node.address]
    by_key = [*consume, "--key", "user-000007"]
    expect_lines(by_key, "0", len(range(7, count, KEYS)))
    plain, searched = race([consume, by_key], count, rounds)
    return {
        **plain.figures("search: plain consume"),
        **searched.figures("search: --key"),
        "search: ratio": round(searched.per_second / plain.per_second, 2),
        **against(baseline, "--key", by_key, count, rounds),
    }


def schema_record(number: int) -> str:
    """Returns a line with the key and value that Confluent's registry writes for an Avro schema of ten fields."""
    subject, index = divmod(number, VERSIONS_PER_SUBJECT)
    fields = [{"name": f"field_{field}", "type": ["null", "string"], "default": None} for field in range(9)]
    fields.append({"name": f"added_{index}", "type": "string", "default": ""})
    compact = json.JSONEncoder(separators=(",", ":")).encode
    schema = compact({"type": "record", "name": f"Event{subject}", "fields": fields})
    version = {"subject": f"topic-{subject}-value", "version": index + 1}
    value = {**version, "id": number + 1, "schema": schema, "deleted": False}
    return f"{compact({'keytype': 'SCHEMA', **version, 'magic': 1})}\t{compact(value)}\n"


def loading(node: brokers.Broker, count: int, rounds: int) -> Figures:
    logbus = node.tools.logbus
    node.create("_schemas", cleanup_policy="compact")
    run(logbus, "produce", "_schemas", "-k", "\t", "-b", node.address, stdin="".join(map(schema_record, range(count))))
    from_request, from_start, memory = [], [], []
    for _ in range(rounds):
        started = time.monotonic()
        with start_daemon(logbus, node.address, "--serve-schema-registry") as daemon:
            requested = time.monotonic()
            # The response waits for the load. The schema with this ID is the last record.
            daemon.get(f"/schemas/ids/{count}")
            from_request.append(time.monotonic() - requested)
            from_start.append(time.monotonic() - started)
            memory.append(daemon.peak_mb())
    return {
        "load: schemas": count,
        "load: from the first request, s": round(statistics.median(from_request), 3),
        "load: from the start of the daemon, s": round(statistics.median(from_start), 3),
        "load: peak RSS, MB": max(memory),
    }


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--flights", type=int, default=336_776, help="Avro records to decode")
    parser.add_argument("--records", type=int, default=4_000_000, help="records of 100 bytes to search")
    parser.add_argument("--schemas", type=int, default=100_000, help="schemas to load")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, help="the binary")
    parser.add_argument("--baseline", metavar="BINARY", help="a build that this one must be as fast as")
    given = parser.parse_args()
    tools = brokers.Tools(given.logbus)
    with tempfile.TemporaryDirectory(prefix="schemas-") as first, tempfile.TemporaryDirectory() as second:
        isolate(first)
        with Node(tools, first) as node:
            figures = decoding(node, given.flights, given.rounds, given.baseline)
            figures |= search(node, given.records, given.rounds, given.baseline)
        with brokers.Logbus(tools, second) as plain:
            figures |= loading(plain, given.schemas, given.rounds)
    print(json.dumps(figures, indent=2), flush=True)
    targets = {
        "Avro decoding is at least 5 times as fast as Python's": figures["Avro: ratio"] >= 5,
        "key search runs at 80 % of plain consume, or at 1 million records per CPU second": (
            figures["search: ratio"] >= 0.8 or figures["search: --key, records per CPU second"] >= 1e6
        ),
        "the schemas load in 2 s": figures["load: from the first request, s"] <= 2,
    }
    for name, ratio in figures.items():
        if name.endswith(": ratio to the baseline"):
            targets[f"{name.partition(':')[0]} is as fast as in the baseline"] = ratio >= 1 - NOISE
    for target, is_met in targets.items():
        if not is_met:
            say(f"missed: {target}")
    return 0 if all(targets.values()) else 1
