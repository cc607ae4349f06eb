"""Runs every command with generated arguments on a populated cluster, and compares the cluster before and after.

A read, a preview, a refusal and a read-only profile change nothing. A real run changes what its preview names, prints
the same warnings, and asks on a terminal before a loss. Whatever deletes records or cannot be undone needs `--execute` or
a yes, and `apply` stays within its `owns`. `logbus undo` restores the state, and does so only once.
A second user acts between a question and its answer, or before an undo, and their change is never lost.
Every record, ACL and user outlives retention and compaction unless a preview has counted its deletion, and a second
team loses nothing to a command that does not name it. Apache Kafka runs with a policy that refuses some topic configs.
With --json, it checks instead that `executed` and `undo` in the JSON of each change agree with the cluster.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import signal
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from random import Random

from tests.harness import Cluster, isolate
from tests.harness.topic_policy import refuse_topic_configs
from tests.suites.commands import arguments, colleague, deletions, effects, scenes, shell
from tests.suites.commands.arguments import Names
from tests.suites.commands.effects import Difference, describe
from tests.suites.commands.fixtures import CONFIGS, Fixtures
from tests.suites.commands.shell import Result
from tests.suites.commands.tally import ViolationError, require
from tests.suites.commands.tree import Command, cluster_commands

# The servers, and the commands that only save a cluster's address.
SKIPPED = ("admin", "mcp", "profiles create", "profiles import", "profiles set")
# These write without a preview, because their name or this argument says so.
WRITERS = re.compile(r"produce|bench |consume .*--group|doctor .*--write|health .*--probe")
# These read their input from stdin.
READ_STDIN = ("produce", "users set-scram")
# `logbus undo` does not list these, as docs/tools/changes.md says.
NOT_LISTED = re.compile(r"copy|redrive|failover|backup")
# A line that reports a change.
CLAIM = re.compile(r"^(changed|added|removed|deleted|created|set|moved|done|fixed)\b(?!: restored 0 | 0 records)", re.MULTILINE)
# An empty topic looks the same after this.
RECREATION = re.compile(r"^created topic \S+ again", re.MULTILINE)
# A runbook describes a loss in its step.
LOSS_WARNING = re.compile(r"^warning: |skip|^step: permanently delete", re.MULTILINE)
REFUSED_OWN_TOPIC = re.compile(r"__logbus_.*The policy does not allow")
# The controller learns of a cordon from the broker's next heartbeats.
CORDON_DELAY_S = 6
# The attempts to generate ordinary arguments with which a command changes something.
ATTEMPTS = 4
# The checks that a run must have exercised.
CHECKS = ("read", "preview", "read-only", "refusal", "change", "warning", "loss", "deletion", "gate", "question", "undo")
JSON_CHECKS = ("preview", "change", "undo")
# Those of the second user. A change of offsets or quotas asks no question.
CHECKS_WITH_COLLEAGUE = ("redo", "config before an answer", *(f"{kind} before an undo" for kind in colleague.KINDS))
# The further cases for a command that has not changed anything yet.
EXTRA_CASES = 12


def envelope(result: Result) -> dict[str, object]:
    """Returns the last JSON document of the output, or an empty one."""
    documents = re.findall(r"^\{$.*?^\}$", result.text, re.MULTILINE | re.DOTALL)
    return dict(json.loads(documents[-1])) if documents else {}


@dataclass(frozen=True)
class Case:
    command: Command
    words: list[str]
    has_empty_name: bool
    has_terminal: bool
    is_protected: bool
    # Makes the choices of the second user, if there is one.
    colleague: Random | None = None
    is_json: bool = False


class Walk:
    """Runs cases on one cluster."""

    def __init__(self, cluster: Cluster, logbus: Path, counts: Counter[str]) -> None:
        self.cluster, self.logbus, self.counts = cluster, str(logbus), counts
        self.fixtures, self.directory = Fixtures(cluster), cluster.home / "work"
        self.state = self.fixtures.inspector.state()
        self.colleague = colleague.Colleague(cluster, self.logbus)
        self.history: list[str] = []
        self.has_lost_coordinator = False
        self.directory.mkdir()
        isolate(cluster.home)
        os.environ[arguments.PASSWORD_VARIABLE] = "new"
        plaintext = cluster.nodes[1].configs["listeners"].partition("PLAINTEXT://")[2]
        for prefix, connection in (("", cluster.connection()), ("bench-", ["-b", plaintext])):
            for name, guard in (("full", []), ("read-only", ["--read-only"]), ("protected", ["--protect", "*"])):
                self.step(["profiles", "create", prefix + name, *connection, *guard], None)
        self.step(["backup", "create", "backup"], "full")
        self.step(["tokens", "create"], "full")
        self.has_undo = self.step(["undo"], "full")[0].code == 0

    def step(
        self, words: list[str], profile: str | None, reply: Callable[[], str] | None = None
    ) -> tuple[Result, Difference]:
        """Runs a command line, and returns what it has changed. With `reply`, it runs on a terminal."""
        command = self.command_line(words, profile)
        if reply is None:
            result = shell.run(command, self.directory, {}, "new\n")
        else:
            result = shell.run_on_terminal(command, self.directory, {}, reply)
        return result, self.observe(command, result)

    def command_line(self, words: list[str], profile: str | None) -> list[str]:
        connection = ["-C", f"bench-{profile}" if words[0] == "bench" else profile] if profile else []
        return [self.logbus, *words, *connection]

    def observe(self, command: list[str], result: Result) -> Difference:
        """Returns what a command that has just ended has changed."""
        self.history.append(f"$ {shlex.join(command[1:])}\n{result.text[:1500]}[exit code {result.code}]")
        changes = self.changes()
        require(result.code != shell.HANGS, "the command hangs")
        require(0 <= result.code <= 5, "the command crashed")
        return changes

    def changes(self) -> Difference:
        """Returns what has changed since the last call."""
        before, self.state = self.state, self.fixtures.inspector.state()
        changes = effects.difference(before, self.state)
        self.has_lost_coordinator |= bool(effects.damage_to_coordinators(changes))
        return changes

    def reset(self) -> None:
        """Puts the fixtures back for the next case."""
        shutil.rmtree(self.cluster.home / "state/logbus/undo", ignore_errors=True)
        self.state = self.fixtures.restore(self.state)

    def fill_in(self, words: list[str]) -> list[str]:
        """Replaces the placeholders for values that only the running cluster knows."""
        hmac = next((key.detail for key in self.state if key.kind == "token"), "AAAA")
        broker = next((word[-1] for word in words if word.startswith("--broker=")), "1")
        log_dir = self.cluster.nodes[int(broker) if broker in arguments.BROKERS else 1].home / "data2"
        return [word.replace("{hmac}", hmac).replace("{log_dir}", str(log_dir)) for word in words]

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
        words = self.fill_in(case.words)
        profile = "protected" if case.is_protected else "full"
        if case.is_json:
            self.change_with_json(case, words, profile)
        elif case.command.is_change:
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
        result, changes = self.step(words, profile, (lambda: "n") if has_terminal else None)
        if result.has_asked:
            require(not changes, f"it changed the cluster after a no: {describe(changes)}")
            self.counts["question"] += 1
            result, changes = self.step(words, profile, lambda: "y")
        elif changes:
            lost = effects.losses(changes, before)
            require(not (lost and has_terminal), f"it lost {lost} on a terminal without asking")
            destroyed = self.destroyed(before)
            require(not destroyed, f"without a confirmation, it destroyed {destroyed}")
        elif case.command.confirmation:
            result, changes = self.step(confirmed, profile)
            self.counts["gate"] += bool(self.destroyed(before))
        self.check_run(case, preview, result, before)
        self.check_undo(case, before, last_id)
        if case.colleague and result.has_asked and changes and not self.has_lost_coordinator:
            self.state = self.fixtures.restore(self.state)
            self.answer_late(words, profile, changes, case.colleague)

    def destroyed(self, before: effects.State) -> str:
        """Describes the deleted records and the permanent changes since the state `before`."""
        deleted = [one for one in deletions.find(before, self.state, self.fixtures.planted) if one.kind == "records"]
        return str(deleted) if deleted else describe(effects.permanent(effects.difference(before, self.state)))

    def change_with_json(self, case: Case, words: list[str], profile: str) -> None:
        words = [*words, "-o", "json"]
        previewed = self.unchanged("preview", [*words, "--dry-run"], profile)
        if previewed.code == 2:
            return
        preview = envelope(previewed)
        is_marked = preview.get("executed") is False and "undo" not in preview
        require(not preview or is_marked, "the JSON of its preview does not say that nothing was executed")

        # A script may have forgotten the flag.
        if self.run_with_json(case, words, profile) is not True:
            require(self.run_with_json(case, [*words, "--yes"], profile) is not False, "a confirmed run is not executed")

    def run_with_json(self, case: Case, words: list[str], profile: str) -> object:
        """Returns the field `executed`, unless the command has failed without a change."""
        last_id = self.last_change()["id"]
        result, changes = self.step(words, profile)
        document, last = envelope(result), self.last_change()

        if changes:
            require(document.get("executed") is True, f"it is not executed, but changed: {describe(changes)}")
            self.counts.update(["change", case.command.name])
        if document:
            expected = last["id"] if last["id"] != last_id and last["undo"] != "impossible" else None
            require(document.get("undo") == expected, f"its undo is not {expected}")
            self.counts["undo"] += expected is not None
        return document.get("executed") if changes or result.code == 0 else None

    def check_undo(self, case: Case, before: effects.State, last_id: object) -> None:
        last, changes = self.last_change(), effects.difference(before, self.state)
        if last["id"] == last_id:
            is_due = changes and self.has_undo and not NOT_LISTED.match(case.command.name)
            require(not is_due, f"`logbus undo` does not list the change: {describe(changes)}")
            return
        if case.command.name == "failback":
            # It recreates the topic, which the state does not show, and which no undo touches.
            return
        require(before != self.state, "`logbus undo` lists a change, but the cluster is as before")
        if last["undo"] != "possible":
            return
        if case.command.name == "brokers decommission":
            # The cordon is a change of its own, and no replica can return before it is undone.
            self.step(["undo", str(int(str(last["id"])) - 1), "--execute"], "full")
            time.sleep(CORDON_DELAY_S)
            self.undo(before)
            return
        if case.command.name == "groups undo-reset":
            # It counts as an undo, which `last` skips.
            self.undo(before, str(last["id"]))
            return
        after, rng = self.state, case.colleague
        if rng and rng.random() < 0.75 and (interference := colleague.choose(changes, after, rng)):
            self.undo_late(interference)
            return
        self.undo(before)
        if rng and changes:
            self.redo(last["id"], after)

    def interfere(self, interference: colleague.Interference) -> Difference:
        """Lets the second user act, and returns what they have changed."""
        before = self.fixtures.inspector.state()
        self.history.append(self.colleague.run(interference.words))
        self.state = self.fixtures.inspector.state()
        return effects.difference(before, self.state)

    def answer_late(self, words: list[str], profile: str, changes: Difference, rng: Random) -> None:
        """Repeats a command that made `changes`, and answers yes after the second user has changed one of them."""
        interference = colleague.choose(changes, self.state, rng)
        if interference is None or interference.kind == "new topic":
            return
        theirs: list[Difference] = []

        def reply() -> str:
            # Only the first question shows the old values.
            if theirs:
                return "n"
            theirs.append(self.interfere(interference))
            return "y"

        self.step(words, profile, reply)
        if theirs and theirs[0]:
            self.counts[f"{interference.kind} before an answer"] += 1
            lost = colleague.overwritten(theirs[0], self.state)
            require(not lost, f"a stale answer overwrote the second user's change: {describe(lost)}")

    def undo_late(self, interference: colleague.Interference) -> None:
        """Undoes the last change after the second user has changed a part of it."""
        if not (theirs := self.interfere(interference)):
            return
        self.counts[f"{interference.kind} before an undo"] += 1
        result, changes = self.step(["undo", "last", "--yes"], "full")
        lost = colleague.overwritten(theirs, self.state)
        require(not lost, f"the undo overwrote the second user's change: {describe(lost)}")
        # The second user's ACL is another one, so the undo has nothing to leave out.
        codes = (0,) if interference.kind == "acl" else (4,) if changes else (1, 4)
        require(result.code in codes, f"after the second user's change, the undo exits with {result.code}, not {codes}")
        self.unchanged("undo", ["undo", "last", "--yes"], "full")

    def redo(self, undone: object, after: effects.State) -> None:
        """Reverts the undo of a change that had left the state `after`."""
        last = self.last_change()
        require(last["id"] != undone, "`logbus undo` does not list the undo")
        if last["undo"] == "possible":
            result, _ = self.step(["undo", str(last["id"]), "--yes"], "full")
            left = effects.difference(after, self.state)
            left = {key: change for key, change in left.items() if key.kind not in effects.PLACEMENT}
            require(result.code == 0 and not left, f"the undo of the undo left: {describe(left)}")
            self.counts["redo"] += 1

    def attempt(self, case: Case, seed: int) -> None:
        """Runs a case, and reports its violation."""
        self.counts["cases"] += 1
        try:
            self.run(case)
        except ViolationError as violation:
            self.counts["violations"] += 1
            print(
                f"FAILED (seed {seed}) {shlex.join(case.words)}: {violation}", *self.history, "", sep="\n", flush=True
            )

    def check_run(self, case: Case, preview: Result, result: Result, before: effects.State) -> None:
        changes = effects.difference(before, self.state)
        lost = effects.losses(changes, before)
        require(not REFUSED_OWN_TOPIC.search(result.text), "the topic policy refused a topic of logbus")
        if not changes:
            claim = result.code == 0 and CLAIM.search(result.text) and not RECREATION.search(result.text)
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
        outside = effects.outside(changes, arguments.owned_prefixes(case.words, self.directory))
        require(not outside, f"it changed a topic outside `owns`: {describe(outside)}")
        others = effects.unannounced(changes, preview.text + " ".join(case.words))
        require(not others, f"its preview does not name: {describe(others)}")
        differing = effects.warnings(preview.text) ^ effects.warnings(result.text)
        if "--translate-offsets" in case.words:
            # As docs/tools/copy.md says, a preview does not translate offsets.
            differing = {line for line in differing if not re.search("no group that|not know of thi run", line)}
        require(not differing, f"only the preview or only the run warns: {differing}")
        require(not lost or LOSS_WARNING.search(result.text), f"it lost {lost} without a warning")
        require(not (case.is_protected and lost & {"records", "offsets", "compaction"}), f"it lost protected {lost}")
        self.counts.update(["warning"] * bool(effects.warnings(result.text)) + ["loss"] * bool(lost))

        deleted = self.check_deletions(before, preview)
        foreign = deletions.of_second_team(deleted)
        is_named = arguments.selects_everything(case.words, self.directory)
        require(not foreign or is_named, f"it deleted what belongs to the second team: {foreign}")

    def check_deletions(self, before: effects.State, preview: Result) -> list[deletions.Deletion]:
        """Returns what has been deleted since the state `before`, all of which the preview must have counted."""
        deleted = deletions.find(before, self.state, self.fixtures.planted)
        uncounted = deletions.uncounted(deleted, preview.text)
        require(not uncounted, f"its preview does not count: {uncounted}")
        self.counts["deletion"] += bool(deleted)
        return deleted

    def last_change(self) -> dict[str, object]:
        command = [self.logbus, "undo", "-C", "full", "-o", "json"]
        listed = json.loads(shell.run(command, self.directory, {}).text)["data"] if self.has_undo else []
        return listed[0] if listed else {"id": 0}

    def undo(self, before: effects.State, change: str = "last") -> None:
        preview = self.unchanged("preview", ["undo", change], "full")
        self.unchanged("read-only", ["undo", change, "--yes"], "read-only")
        changed = self.state
        if any(deletion.kind == "records" for deletion in deletions.find(changed, before, self.fixtures.planted)):
            result, changes = self.step(["undo", change, "--execute"], "full", lambda: "n")
            require(not changes, f"the undo deleted records without asking: {describe(changes)}")
            self.counts["undo that deletes"] += 1

        # `last` does not select an undo that deletes records.
        number = re.search(r"replace `last` with (\d+)", preview.text)
        result, _ = self.step(["undo", number[1] if number else change, "--yes"], "full")
        self.check_deletions(changed, preview)
        left = effects.left_by_undo(before, changed, self.state)
        require(result.code == 0 and not left, f"the undo left: {describe(left)}")
        require(self.unchanged("undo", ["undo", change, "--yes"], "full").code == 0, "a second undo failed")


def cases(commands: list[Command], rounds: int, seed: int) -> Iterator[tuple[Command, Names, Random]]:
    """Each round runs a change with an ordinary name and with another kind, and a read once."""
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", flush=True)
        for command in commands:
            rng = Random(f"{seed} {number} {command.name}")
            unusual = rng.choice(list(Names)[1:])
            for names in [Names.ORDINARY, unusual] if command.is_change else [rng.choice([Names.ORDINARY, unusual])]:
                yield command, names, rng


def extra_cases(commands: list[Command], seed: int, counts: Counter[str]) -> Iterator[tuple[Command, Names, Random]]:
    """Repeats the commands without a scene that have changed nothing so far."""
    for command in commands:
        if command.is_change and command.name not in scenes.SCENES | scenes.CANNOT_CHANGE:
            rng = Random(f"{seed} extra {command.name}")
            yield from ((command, Names.ORDINARY, rng) for _ in range(EXTRA_CASES) if not counts[command.name])


def new_cluster(options: argparse.Namespace, *, for_scene: bool = False) -> Cluster:
    software = {"release": options.kafka} if options.kafka else {"logbus": options.broker or options.logbus}
    configs = CONFIGS | (scenes.CONFIGS if for_scene else {})
    cluster = Cluster(users=[], configs=configs, dynamic_quorum=for_scene, **software)
    for node in cluster.nodes.values():
        node.add_listener("PLAINTEXT", "PLAINTEXT")
    if options.kafka:
        refuse_topic_configs(cluster)
    return cluster


def play(options: argparse.Namespace, command: Command, counts: Counter[str]) -> None:
    """Runs a command in its scene."""
    scene = scenes.SCENES[command.name]
    with new_cluster(options, for_scene=True) as cluster:
        walker = Walk(cluster, options.logbus, counts)
        follower = cluster.nodes[walker.fixtures.follower()]
        values = scenes.feature(bool(options.kafka)) | {
            "follower": follower.id,
            "follower_config": follower.config_file,
            "home": cluster.nodes[1].home,
        }
        for topic, replicas in scene.replicas.items():
            walker.fixtures.reassign(topic, replicas)
        for line in scene.setup:
            walker.step(line.format_map(values).split(), "full")
        setup, walker.state = list(walker.history), walker.fixtures.inspector.state()
        words = [*command.name.split(), *scene.arguments.format_map(values).split()]
        case = Case(command, words, has_empty_name=False, has_terminal=False, is_protected=False, is_json=options.json)
        walker.attempt(case, options.seed)
        if not counts[command.name]:
            print(f"the scene of {command.name} changed nothing:", *setup[-2:], *walker.history[-1:], "", sep="\n")


def play_stale_answer(options: argparse.Namespace, commands: list[Command], counts: Counter[str]) -> None:
    """Changes a config that the second user changes too. Generated arguments rarely lead to that question."""
    command = next((command for command in commands if command.name == "configs set"), None)
    if command is None:
        return
    words = ["configs", "set", "--topic", "orders", "retention.ms=3600000"]
    second = Random(options.seed)
    case = Case(command, words, has_empty_name=False, has_terminal=True, is_protected=False, colleague=second)
    with new_cluster(options) as cluster:
        Walk(cluster, options.logbus, counts).attempt(case, options.seed)


def walk(options: argparse.Namespace, pending: Iterator[tuple[Command, Names, Random]], counts: Counter[str]) -> bool:
    """Runs cases on a new cluster. Returns false if the remaining ones need another."""
    with new_cluster(options) as cluster:
        walker = Walk(cluster, options.logbus, counts)
        for command, names, rng in pending:
            for _ in range(ATTEMPTS):
                words, is_unusual = arguments.generate(command, names, rng)
                arguments.write_files(walker.directory, names, rng)
                if names is not Names.ORDINARY or not command.is_change or walker.would_change(command, words):
                    break
            is_empty = is_unusual and names is Names.EMPTY
            has_terminal, is_protected = rng.random() < 0.6, rng.random() < 0.15
            second = Random(rng.random())
            case = Case(
                command,
                [*command.name.split(), *words],
                is_empty,
                has_terminal,
                is_protected,
                second if second.random() < options.colleague else None,
                options.json,
            )
            walker.attempt(case, options.seed)
            if walker.has_lost_coordinator:
                return False
            walker.reset()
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
    parser.add_argument("--colleague", type=float, default=0.6, metavar="SHARE", help="of the cases have a second user")
    parser.add_argument("--complete", action="store_true", help="fail unless every command changes something")
    parser.add_argument("--json", action="store_true", help="run only the changes, and check their JSON")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    commands = [c for c in cluster_commands(options.logbus) if c.name not in SKIPPED and options.commands.match(c.name)]
    if options.json:
        commands, options.colleague = [command for command in commands if command.is_change], 0
    if options.sample:
        commands = Random(options.seed).sample(commands, options.sample)
    counts = Counter[str]()
    extra = extra_cases(commands if options.complete else [], options.seed, counts)
    pending = chain(cases(commands, options.rounds, options.seed), extra)
    while not walk(options, pending, counts):
        pass
    for command in commands:
        if options.complete and command.name in scenes.SCENES and not counts[command.name]:
            play(options, command, counts)
    if options.complete and options.colleague:
        play_stale_answer(options, commands, counts)
    late = sorted({*CHECKS_WITH_COLLEAGUE, *(check for check in counts if " before an " in check)})
    checks = ", ".join(f"{counts[check]} {check}" for check in (*CHECKS, "undo that deletes", *late))
    print(f"seed {options.seed}: {counts['cases']} cases of {len(commands)} commands; checks: {checks}")
    inert = [c.name for c in commands if c.is_change and not counts[c.name] and c.name not in scenes.CANNOT_CHANGE]
    print("never changed anything:", ", ".join(inert))
    for name in (c.name for c in commands if options.complete and c.name in scenes.CANNOT_CHANGE):
        print(f"{name} cannot change anything here: {scenes.CANNOT_CHANGE[name]}")
    due = [*(JSON_CHECKS if options.json else CHECKS), *(CHECKS_WITH_COLLEAGUE if options.complete and options.colleague else ())]
    idle = [check for check in due if not counts[check] and not (options.commands.pattern or options.sample)]
    idle += inert if options.complete else []
    if counts["violations"] or idle:
        print(f"FAILED: {counts['violations']} violations; checks and commands that never took effect: {idle}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
