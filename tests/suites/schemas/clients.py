"""Tests three Schema Registry clients against `logbus broker`, `consume` and `produce`, with the flights data.

Run scripts/setup/schema-clients first. Each client is a program that takes flights as JSON lines:

    CLIENT BOOTSTRAP URL TOPIC avsc|proto|json write SCHEMA_DIRECTORY prefix|header      from stdin
    CLIENT BOOTSTRAP URL TOPIC avsc|proto|json read COUNT                                to stdout
"""

import argparse
import itertools
import json
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from datetime import datetime

from tests.harness import ROOT, StandaloneBroker, create_topic, isolate, run
from tests.harness.flights import Flight, json_lines, typed_flights
from tests.harness.schema_clients import CLIENTS, SCHEMAS

PARTITIONS = 3


def comparable(flight: Flight) -> Flight:
    """Removes the differences in notation: Protobuf's JSON omits nulls and quotes an int64, and times have many forms."""
    present = {name: value for name, value in flight.items() if value is not None}
    return present | {"row": int(flight["row"]), "time_hour": datetime.fromisoformat(flight["time_hour"])}


@dataclass
class Case:
    """One client with one format and one framing."""

    node: StandaloneBroker
    rows: list[Flight]
    client: str
    kind: str
    framing: str

    @property
    def topic(self) -> str:
        return f"{self.client}-{self.kind}-{self.framing}"

    def logbus(self, *arguments: str, stdin: str = "") -> str:
        servers = ["-b", self.node.address, "--schema-registry", f"http://{self.node.admin_address}"]
        return run(self.node.logbus, *arguments, *servers, stdin=stdin)

    def create(self, topic: str) -> None:
        create_topic(self.node.logbus, self.node.address, topic, PARTITIONS)

    def consume(self, topic: str, *options: str) -> str:
        return self.logbus("consume", topic, "--from", "earliest", "--until", "end", *options)

    def run_client(self, client: str, topic: str, *arguments: str, stdin: str = "") -> str:
        servers = [self.node.address, f"http://{self.node.admin_address}"]
        return run(*CLIENTS[client], *servers, topic, self.kind, *arguments, stdin=stdin)

    def expect_flights(self, lines: str) -> None:
        found = sorted((comparable(json.loads(line)) for line in lines.splitlines()), key=lambda flight: flight["row"])
        for actual, expected in itertools.zip_longest(found, map(comparable, self.rows)):
            assert actual == expected, f"expected {expected}, but got {actual}"

    def expect_client_reads(self, client: str, topic: str) -> None:
        self.expect_flights(self.run_client(client, topic, "read", str(len(self.rows))))

    def consume_decodes_what_the_client_writes(self) -> None:
        self.create(self.topic)
        self.run_client(self.client, self.topic, "write", str(SCHEMAS), self.framing, stdin=json_lines(self.rows))
        first = json.loads(self.consume(self.topic, "-f", "json", "-n", "1"))
        assert "value_error" not in first, first["value_error"]
        assert ("guid" if self.framing == "header" else "id") in first["value_schema"], f"wrong framing: {first}"
        self.expect_flights(self.consume(self.topic))

    def the_client_reads_what_produce_encodes(self) -> None:
        topic = f"{self.topic}-produced"
        self.create(topic)
        message = ["--message", "flights.Flight"] if self.kind == "proto" else []
        self.logbus("produce", topic, "--subject", f"{self.topic}-value", *message, stdin=json_lines(self.rows))
        self.expect_client_reads(self.client, topic)

    def the_client_reads_a_copy_made_from_json(self) -> None:
        topic = f"{self.topic}-copy"
        self.create(topic)
        original = self.consume(self.topic, "-f", "json")
        self.logbus("produce", topic, "--input-format", "json", stdin=original)
        self.expect_client_reads(self.client, topic)
        copy = self.consume(topic, "-f", "json").replace(f'"topic":"{topic}"', f'"topic":"{self.topic}"')
        if self.client == "franz":
            # Its Protobuf fields have another order and its JSON has whitespace, which a replay does not keep.
            copy, original = (re.sub(r',"value_crc":\d+', "", text) for text in (copy, original))
        for actual, expected in itertools.zip_longest(sorted(copy.splitlines()), sorted(original.splitlines())):
            assert actual == expected, f"expected {expected}, but got {actual}"

    def franz_reads_what_the_client_writes(self) -> None:
        """Python registers Protobuf as a descriptor, so franz-go compiles the text that the registry prints for it."""
        self.expect_client_reads("franz", self.topic)

    def run_checks(self) -> list[bool]:
        checks = [self.consume_decodes_what_the_client_writes, self.the_client_reads_a_copy_made_from_json]
        if self.framing == "prefix":
            checks.append(self.the_client_reads_what_produce_encodes)
        if self.client == "confluent":
            checks.append(self.franz_reads_what_the_client_writes)
        results = []
        for check in checks:
            failure = ""
            try:
                check()
            except (AssertionError, RuntimeError, ValueError, KeyError, subprocess.TimeoutExpired) as error:
                failure = f"\n     {type(error).__name__}: {error}"
            print(f"{'FAIL' if failure else 'ok':4} {self.topic}: {check.__name__}{failure}", flush=True)
            results.append(not failure)
        return results


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", metavar="BIN", help="the binary")
    parser.add_argument("--rows", type=int, default=3000, help="number of flights, up to 336776")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only matching cases, such as franz-proto")
    given = parser.parse_args()
    rows, results = typed_flights(given.rows), []
    with tempfile.TemporaryDirectory(prefix="schema-clients-") as directory:
        isolate(directory)
        with StandaloneBroker(given.logbus, directory, {"group.initial.rebalance.delay.ms": "0"}, admin=True) as node:
            for client, kind, framing in itertools.product(CLIENTS, ("avsc", "proto", "json"), ("prefix", "header")):
                case = Case(node, rows, client, kind, framing)
                # The kafkajs client has no header framing.
                if given.only in case.topic and (client, framing) != ("kafkajs", "header"):
                    results += case.run_checks()
    print(f"{sum(results)} of {len(results)} checks passed, with {len(rows)} flights each")
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
