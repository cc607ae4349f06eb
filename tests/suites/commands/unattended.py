"""Runs commands on a terminal that nobody types in, as under `ssh -tt` or `docker run -t`.

A command that acted at once in 0.4.0 shows a countdown, and then acts. A [y/N] question keeps waiting, and changes
nothing. All commands run at the same time, each on its own resource.
"""

import argparse
import json
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.harness import Cluster, isolate
from tests.suites.commands import effects, shell
from tests.suites.commands.fixtures import CONFIGS, Fixtures
from tests.suites.commands.state import TOPIC, Key

COUNTDOWN_S = 10
# Leaves time for a slow machine to start the commands and to make their changes.
TIMEOUT_S = 25
SHA_256, SHA_512 = 1, 2


class Case(NamedTuple):
    # A shell script, in which `logbus` connects to the cluster.
    line: str
    # The part of the state that the command would change.
    key: Key
    acts: bool = True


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
    ),
    Case("echo record | logbus produce missing", Key("partitions", "missing")),
    Case("logbus configs set --topic set retention.ms=1000", Key("config", "set", (TOPIC, "retention.ms")), False),
    Case("logbus topics alter altered -c retention.ms=1000", Key("config", "altered", (TOPIC, "retention.ms")), False),
    Case("logbus apply --file shorten.json", Key("partitions", "applied"), False),
)
FILES = {
    "password": "new",
    "grow.json": json.dumps({"topics": {"grown": {"partitions": 4}}}),
    "shorten.json": json.dumps({"topics": {"applied": {"partitions": 4, "configs": {"retention.ms": "1000"}}}}),
}


def violation(case: Case, result: shell.Result, seconds: float, has_changed: bool) -> str | None:
    # With its input from a pipe, a command may take itself for part of a script.
    must_ask = "|" not in case.line
    if must_ask and not result.has_asked:
        return "it did not ask"
    if not case.acts:
        return None if result.code == shell.HANGS and not has_changed else "it did not wait for the answer"
    if result.code == shell.HANGS:
        return "it hangs"
    if "[y/N]" in result.text:
        return "it showed No as the default, and went ahead"
    if result.code != 0 or not has_changed:
        return f"it did not make the change (exit code {result.code})"
    return f"it acted after only {seconds:.1f} s" if result.has_asked and seconds < COUNTDOWN_S - 1 else None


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
        fixtures.add_topics(["grown", "timed", "set", "altered", "applied"])
        fixtures.add_credential("erin", SHA_512)
        for name, text in FILES.items():
            (cluster.home / name).write_text(text)
        variables = {"BINARY": str(options.logbus), "SERVERS": cluster.bootstrap, "FILE": str(cluster.client_file())}

        def run(case: Case) -> tuple[shell.Result, float]:
            script = f'logbus() {{ "$BINARY" "$@" -b "$SERVERS" --command-config "$FILE"; }}; {case.line}'
            start = time.monotonic()
            result = shell.run_on_terminal(["sh", "-c", script], cluster.home, variables, None, TIMEOUT_S)
            return result, time.monotonic() - start

        before = fixtures.inspector.state()
        with ThreadPoolExecutor(len(CASES)) as pool:
            outcomes = list(pool.map(run, CASES))
        changes = effects.difference(before, fixtures.inspector.state())
    violations = 0
    for case, (result, seconds) in zip(CASES, outcomes, strict=True):
        if problem := violation(case, result, seconds, case.key in changes):
            violations += 1
            print(f"FAILED {case.line}: {problem}\n{result.text}\n")
    print(f"{len(CASES)} commands on an unattended terminal: {violations} violations")
    return int(violations > 0)


if __name__ == "__main__":
    sys.exit(main())
