"""Runs every command with generated arguments on a populated cluster, and compares the cluster before and after.

A read, a preview, a refusal and a read-only profile change nothing. A real run changes what its preview names, prints
the same warnings, and asks on a terminal before a loss. `logbus undo` restores the state, and does so only once.
"""

import argparse
import json
import re
import shlex
import shutil
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from random import Random

from tests.harness import Cluster, isolate
from tests.suites.commands import arguments, effects, shell
from tests.suites.commands.arguments import Names
from tests.suites.commands.effects import Difference, describe
from tests.suites.commands.fixtures import CONFIGS, Fixtures
from tests.suites.commands.shell import Result
from tests.suites.commands.tree import Command, cluster_commands

# A server, and the commands that only save a cluster's address.
SKIPPED = ("admin", "profiles create", "profiles import")
# These write without a preview, because their name or this argument says so.
WRITERS = re.compile(r"produce|bench |consume .*--group|doctor .*--write")
# These read their input from stdin.
READ_STDIN = ("produce", "users set-scram")
# `logbus undo` does not list these, as docs/tools/README.md says.
NOT_LISTED = re.compile(r"copy|redrive|failover|backup|features|tokens|quorum")
# A line that reports a change.
CLAIM = re.compile(r"^(changed|added|removed|deleted|created|set|moved|done|fixed)\b(?!: restored 0 )", re.MULTILINE)
# The attempts to generate ordinary arguments with which a command changes something.
ATTEMPTS = 4
# The checks that a run must have exercised.
CHECKS = ("read", "preview", "read-only", "refusal", "change", "warning", "loss", "question", "undo")


class ViolationError(Exception):
    pass


def require(condition: object, problem: str) -> None:
    if not condition:
        raise ViolationError(problem)


@dataclass(frozen=True)
class Case:
    command: Command
    words: list[str]
    has_empty_name: bool
    has_terminal: bool
    is_protected: bool


class Walk:
    """Runs cases on one cluster."""

    def __init__(self, cluster: Cluster, logbus: Path, counts: Counter[str]) -> None:
        self.cluster, self.logbus, self.counts = cluster, str(logbus), counts
        self.fixtures, self.directory = Fixtures(cluster), cluster.home / "work"
        self.state = self.fixtures.inspector.state()
        self.history: list[str] = []
        self.has_lost_coordinator = False
        self.directory.mkdir()
        isolate(cluster.home)
        plaintext = cluster.nodes[1].configs["listeners"].partition("PLAINTEXT://")[2]
        for prefix, connection in (("", cluster.connection()), ("bench-", ["-b", plaintext])):
            for name, guard in (("full", []), ("read-only", ["--read-only"]), ("protected", ["--protect", "*"])):
                self.step(["profiles", "create", prefix + name, *connection, *guard], None)
        self.step(["backup", "create", "backup"], "full")
        self.step(["tokens", "create"], "full")
        self.has_undo = self.step(["undo"], "full")[0].code == 0

    def step(self, words: list[str], profile: str | None, reply: str | None = None) -> tuple[Result, Difference]:
        """Runs a command line, and returns what it has changed. With `reply`, it runs on a terminal."""
        connection = ["-C", f"bench-{profile}" if words[0] == "bench" else profile] if profile else []
        command = [self.logbus, *words, *connection]
        if reply is None:
            result = shell.run(command, self.directory, {}, "new\n")
        else:
            result = shell.run_on_terminal(command, self.directory, {}, reply)
        self.history.append(f"$ {shlex.join(command[1:])}\n{result.text[:1500]}[exit code {result.code}]")
        before, self.state = self.state, self.fixtures.inspector.state()
        changes = effects.difference(before, self.state)
        self.has_lost_coordinator |= bool(effects.damage_to_coordinators(changes))
        require(0 <= result.code <= 5, "the command crashed")
        return result, changes

    def unchanged(self, check: str, words: list[str], profile: str) -> Result:
        result, changes = self.step(words, profile)
        require(not changes, f"the {check} changed the cluster: {describe(changes)}")
        self.counts[check] += result.code != 2
        return result

    def would_change(self, command: Command, words: list[str]) -> bool:
        """The next step notices if this preview changes the cluster."""
        line = [self.logbus, *command.name.split(), *words, "--dry-run", "-C", "full"]
        if command.name.startswith("runbook"):
            return True
        return "othing was changed:" in shell.run(line, self.directory, {}, "new\n").text

    def run(self, case: Case) -> None:
        self.history.clear()
        hmac = next((key.detail for key in self.state if key.kind == "token"), "AAAA")
        broker = next((word[-1] for word in case.words if word.startswith("--broker=")), "1")
        log_dir = self.cluster.nodes[int(broker) if broker.isdigit() else 1].home / "data2"
        words = [word.replace("{hmac}", hmac).replace("{log_dir}", str(log_dir)) for word in case.words]
        profile = "protected" if case.is_protected else "full"
        if case.command.is_change:
            self.change(case, words, profile)
        elif WRITERS.match(" ".join(words)):
            self.unchanged("read-only", words, "read-only")
            before = self.state
            lost = effects.losses(self.step(words, profile)[1], before) - (
                {"offsets"} if words[0] == "consume" else set()
            )
            require(not lost, f"it lost {lost}")
        else:
            self.unchanged("read", words, profile)

    def change(self, case: Case, words: list[str], profile: str) -> None:
        confirmed = [*words, *case.command.confirmation]
        preview = self.unchanged("preview", [*words, "--dry-run"], profile)
        if preview.code == 2:
            self.unchanged("refusal", confirmed, profile)
            return
        self.unchanged("read-only", confirmed, "read-only")
        before, last_id = self.state, self.last_change()["id"]
        has_terminal = case.has_terminal and case.command.name not in READ_STDIN
        result, changes = self.step(words, profile, "n" if has_terminal else None)
        if result.has_asked:
            require(not changes, f"it changed the cluster after a no: {describe(changes)}")
            self.counts["question"] += 1
            result, changes = self.step(words, profile, "y")
        elif changes:
            lost = effects.losses(changes, before)
            require(not (lost and has_terminal), f"it lost {lost} on a terminal without asking")
        elif case.command.confirmation:
            result, changes = self.step(confirmed, profile)
        self.check_run(case, preview, result, before)
        last = self.last_change()
        if last["id"] == last_id:
            is_due = changes and self.has_undo and not NOT_LISTED.match(case.command.name)
            require(not is_due, f"`logbus undo` does not list the change: {describe(changes)}")
            return
        require(before != self.state, "`logbus undo` lists a change, but the cluster is as before")
        if last["undo"] == "possible":
            self.undo(before)

    def check_run(self, case: Case, preview: Result, result: Result, before: effects.State) -> None:
        changes = effects.difference(before, self.state)
        lost = effects.losses(changes, before)
        if not changes:
            claim = result.code == 0 and CLAIM.search(result.text)
            require(not claim or before != self.state, "it reports a change, but the cluster is as before")
            self.counts["refusal"] += result.code == 1
            return
        changed = describe(changes)
        self.counts.update(["change", case.command.name])
        require(result.code in (0, 4, 5), f"it failed, but changed the cluster: {changed}")
        require("othing was changed" not in result.text, f"it reports no change, but made one: {changed}")
        require(preview.code != 1 or result.code != 0, f"its preview failed, but it changed the cluster: {changed}")
        require(not case.has_empty_name, f"an empty name selected something: {changed}")
        damage = effects.damage_to_coordinators(changes)
        require(not damage or case.command.name == "topics delete", f"it damaged a coordinator: {describe(damage)}")
        others = effects.unannounced(changes, preview.text + " ".join(case.words))
        require(not others, f"its preview does not name: {describe(others)}")
        differing = effects.warnings(preview.text) ^ effects.warnings(result.text)
        require(not differing, f"only the preview or only the run warns: {differing}")
        require(
            not lost or re.search(r"^warning: |skip", result.text, re.MULTILINE), f"it lost {lost} without a warning"
        )
        require(not (case.is_protected and lost & {"records", "offsets", "compaction"}), f"it lost protected {lost}")
        self.counts.update(["warning"] * bool(effects.warnings(result.text)) + ["loss"] * bool(lost))

    def last_change(self) -> dict[str, object]:
        command = [self.logbus, "undo", "-C", "full", "-o", "json"]
        listed = json.loads(shell.run(command, self.directory, {}).text)["data"] if self.has_undo else []
        return listed[0] if listed else {"id": 0}

    def undo(self, before: effects.State) -> None:
        self.unchanged("preview", ["undo", "last"], "full")
        self.unchanged("read-only", ["undo", "last", "--yes"], "read-only")
        result, _ = self.step(["undo", "last", "--yes"], "full")
        left = effects.difference(before, self.state)
        left = {key: change for key, change in left.items() if key.kind not in effects.PLACEMENT}
        require(result.code == 0 and not left, f"the undo left: {describe(left)}")
        require(self.unchanged("undo", ["undo", "last", "--yes"], "full").code == 0, "a second undo failed")


def cases(commands: list[Command], rounds: int, seed: int) -> Iterator[tuple[Command, Names, Random]]:
    """Each round runs a change with an ordinary name and with another kind, and a read once."""
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", flush=True)
        for command in commands:
            rng = Random(f"{seed} {number} {command.name}")
            unusual = rng.choice(list(Names)[1:])
            for names in [Names.ORDINARY, unusual] if command.is_change else [rng.choice([Names.ORDINARY, unusual])]:
                yield command, names, rng


def walk(options: argparse.Namespace, pending: Iterator[tuple[Command, Names, Random]], counts: Counter[str]) -> bool:
    """Runs cases on a new cluster. Returns false if the remaining ones need another."""
    software = {"release": options.kafka} if options.kafka else {"logbus": options.broker or options.logbus}
    cluster = Cluster(users=[], configs=CONFIGS, **software)
    for node in cluster.nodes.values():
        node.add_listener("PLAINTEXT", "PLAINTEXT")
    with cluster:
        walker = Walk(cluster, options.logbus, counts)
        for command, names, rng in pending:
            for _ in range(ATTEMPTS):
                words, is_unusual = arguments.generate(command, names, rng)
                arguments.write_files(walker.directory, names, rng)
                if names is not Names.ORDINARY or not command.is_change or walker.would_change(command, words):
                    break
            is_empty = is_unusual and names is Names.EMPTY
            case = Case(command, [*command.name.split(), *words], is_empty, rng.random() < 0.6, rng.random() < 0.15)
            counts["cases"] += 1
            try:
                walker.run(case)
            except ViolationError as violation:
                counts["violations"] += 1
                print(f"FAILED {shlex.join(case.words)}: {violation}", *walker.history, "", sep="\n", flush=True)
            if walker.has_lost_coordinator:
                return False
            shutil.rmtree(cluster.home / "state/logbus/undo", ignore_errors=True)
            walker.state = walker.fixtures.restore(walker.state)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--broker", help="the binary that runs the cluster (default: the same)")
    parser.add_argument("--kafka", metavar="RELEASE", help="run the cluster with this release of Apache Kafka")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--sample", type=int, metavar="N", help="run only N commands, which the seed chooses")
    parser.add_argument("--commands", type=re.compile, default="", metavar="REGEX", help="run only these")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    commands = [c for c in cluster_commands(options.logbus) if c.name not in SKIPPED and options.commands.match(c.name)]
    if options.sample:
        commands = Random(options.seed).sample(commands, options.sample)
    pending, counts = cases(commands, options.rounds, options.seed), Counter[str]()
    while not walk(options, pending, counts):
        pass
    checks = ", ".join(f"{counts[check]} {check}" for check in CHECKS)
    print(f"seed {options.seed}: {counts['cases']} cases of {len(commands)} commands; checks: {checks}")
    print("never changed anything:", ", ".join(c.name for c in commands if c.is_change and not counts[c.name]))
    idle = [check for check in CHECKS if not counts[check] and not (options.commands.pattern or options.sample)]
    if counts["violations"] or idle:
        print(f"FAILED: {counts['violations']} violations; checks that never took effect: {idle}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
