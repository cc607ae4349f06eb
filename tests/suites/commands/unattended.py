"""Runs commands on a terminal that nobody types in, as under `ssh -tt` or `docker run -t`.

Silence is a no: a question keeps waiting, and changes nothing. A command that cannot ask is refused, and a confirmed or
harmless one acts without a question. All commands run at the same time, each on its own resource.
"""

import argparse
import json
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from enum import Enum
from pathlib import Path
from typing import NamedTuple

from tests.harness import Cluster, isolate
from tests.suites.commands import effects, shell
from tests.suites.commands.fixtures import CONFIGS, Fixtures
from tests.suites.commands.state import TOPIC, Key

# Leaves time for a slow machine to start the commands and to make their changes.
TIMEOUT_S = 25
SHA_256, SHA_512 = 1, 2


class Outcome(Enum):
    WAITS = "wait for the answer"
    REFUSES = "refuse"
    ACTS = "act without a question"


class Case(NamedTuple):
    # A shell script, in which `logbus` connects to the cluster.
    line: str
    # The part of the state that the command would change.
    key: Key
    expected: Outcome = Outcome.WAITS


CASES = (
    Case("logbus topics alter orders --partitions 4", Key("partitions", "orders")),
    Case(
        "logbus acls add --topic orders --deny User:dave --operation read",
        Key("acl", "User:dave", (2, "orders", 3, "*", 3, 2)),
    ),
    Case(
        "logbus users set-scram carol --mechanism sha-256 --password-file password", Key("credential", "carol", SHA_256)
    ),
    Case("logbus users delete-scram erin --mechanism sha-512", Key("credential", "erin", SHA_512)),
    Case("logbus apply --file grow.json", Key("partitions", "grown")),
    # `timeout` runs its command in a background process group.
    Case(
        'timeout 60 "$BINARY" topics alter timed --partitions 4 -b "$SERVERS" --command-config "$FILE"; exit $?',
        Key("partitions", "timed"),
        Outcome.REFUSES,
    ),
    Case("echo record | logbus produce missing", Key("partitions", "missing"), Outcome.REFUSES),
    Case("logbus configs set --topic set retention.ms=1000", Key("config", "set", (TOPIC, "retention.ms"))),
    Case("logbus topics alter altered -c retention.ms=1000", Key("config", "altered", (TOPIC, "retention.ms"))),
    Case("logbus apply --file shorten.json", Key("partitions", "applied")),
    Case("logbus topics alter agreed --partitions 4 --execute", Key("partitions", "agreed"), Outcome.ACTS),
    Case("logbus configs set --topic kept retention.ms=30d", Key("config", "kept", (TOPIC, "retention.ms")), Outcome.ACTS),
)
FILES = {
    "password": "new",
    "grow.json": json.dumps({"topics": {"grown": {"partitions": 4}}}),
    "shorten.json": json.dumps({"topics": {"applied": {"partitions": 4, "configs": {"retention.ms": "1000"}}}}),
}


def outcome(result: shell.Result, has_changed: bool) -> Outcome | None:
    if result.has_asked:
        return Outcome.WAITS if result.code == shell.HANGS and not has_changed else None
    return {(0, True): Outcome.ACTS, (1, False): Outcome.REFUSES}.get((result.code, has_changed))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--broker", help="the binary that runs the cluster (default: the same)")
    parser.add_argument("--kafka", metavar="RELEASE", help="run the cluster with this release of Apache Kafka")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    software = {"release": options.kafka} if options.kafka else {"logbus": options.broker or options.logbus}
    with Cluster(users=[], configs=CONFIGS, **software) as cluster:
        isolate(cluster.home)
        fixtures = Fixtures(cluster)
        fixtures.add_topics(["grown", "timed", "set", "altered", "applied", "agreed", "kept"])
        fixtures.add_credential("erin", SHA_512)
        for name, text in FILES.items():
            (cluster.home / name).write_text(text)
        variables = {"BINARY": str(options.logbus), "SERVERS": cluster.bootstrap, "FILE": str(cluster.client_file())}

        def run(case: Case) -> shell.Result:
            script = f'logbus() {{ "$BINARY" "$@" -b "$SERVERS" --command-config "$FILE"; }}; {case.line}'
            return shell.run_on_terminal(["sh", "-c", script], cluster.home, variables, None, TIMEOUT_S)

        before = fixtures.inspector.state()
        with ThreadPoolExecutor(len(CASES)) as pool:
            results = list(pool.map(run, CASES))
        changes = effects.difference(before, fixtures.inspector.state())
    violations = 0
    for case, result in zip(CASES, results, strict=True):
        if outcome(result, case.key in changes) is not case.expected:
            violations += 1
            print(f"FAILED {case.line}: it did not {case.expected.value}\n{result.text}[exit code {result.code}]\n")
    print(f"{len(CASES)} commands on an unattended terminal: {violations} violations")
    return int(violations > 0)


if __name__ == "__main__":
    sys.exit(main())
