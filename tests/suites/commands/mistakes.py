"""Takes a command line that works for every command in the man pages, and repeats it with one mistake at a time.

It mistypes each name, empties each argument, and adds an unknown field to each file. Such a line is refused and changes
nothing, unless the name need not exist. An empty variable before a `*` deletes no topic. With a closed or full output,
exit code 0 still means that all of it happened. The Kafka-named tools that delete get the same mistakes.
"""

import argparse
import json
import os
import re
import shlex
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from enum import Enum
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.harness import Cluster
from tests.suites.commands import arguments, effects, endings, walk
from tests.suites.commands.arguments import Names
from tests.suites.commands.effects import Difference, describe
from tests.suites.commands.endings import Ending, Outcome
from tests.suites.commands.shell import Result
from tests.suites.commands.state import Key
from tests.suites.commands.tally import Tally, require
from tests.suites.commands.tree import Command, cluster_commands
from tests.suites.commands.walk import Walk


class Kind(Enum):
    MISTYPED = "mistyped name"
    EMPTY = "empty argument"
    BARE_PATTERN = "empty variable before *"
    UNKNOWN_FIELD = "unknown field"


# The arguments, as `COMMAND ARGUMENT`, whose name need not exist.
MAY_BE_UNKNOWN = {
    "it creates that name": r"topics create TOPIC|groups clone TO|users set-scram USER|consume --group"
    r"|(copy|redrive) --group|tokens create ",
    "it applies to a name that may come later": r"acls |quotas |groups declare |configs \w+ --group|doctor --group",
    "it filters a listing": r"(clients|tokens|users) list |explain throttle ",
}
# With these options, no name needs to exist.
LENIENT_OPTIONS = {"--if-exists", "--if-not-exists", "--create", "--create-topics"}
CONFIG_ARGUMENTS = ("NAME=VALUE", "NAME", "--config", "FEATURE=LEVEL")
REFUSALS = (1, 2)
# The attempts to generate a line that works.
ATTEMPTS = 6
# Each takes the name of what it deletes. A name that is no pattern has a neighbor that the pattern would match.
KAFKA_DELETIONS = {
    "kafka-topics --delete --topic {}": "shop.carts",
    "kafka-consumer-groups --delete --group {}": "billing",
    "kafka-consumer-groups --delete-offsets --topic orders --group {}": "billing",
    "kafka-consumer-groups --delete-offsets --group billing --topic {}": "orders",
    "kafka-delete-records --offset-json-file {}.json": "orders",
}


class Mistake(NamedTuple):
    kind: Kind
    argument: str
    words: list[str]


def mistype(value: str) -> str:
    """Swaps two letters of a name, or gives a number that nothing has."""
    if value[0].isdigit():
        return f"9{value}"
    prefix = "User:" if value.startswith("User:") else ""
    name = value.removeprefix(prefix)
    return prefix + name[1] + name[0] + name[2:]


def variants(command: Command, words: list[str], rng: Random) -> Iterator[tuple[str, str, list[str], list[str]]]:
    """Yields each argument of the command with a value, and the words before and after that value."""
    positionals = [name for name in command.positionals if arguments.values(command, name)]
    for index, (name, word) in enumerate(zip(positionals, words, strict=False)):
        if word.startswith("--"):
            break
        yield name, word, words[:index], words[index + 1 :]

    for option, value_name in command.options.items():
        if value_name and option not in arguments.LIMITS and (values := arguments.values(command, option)):
            given = [word.partition("=")[2] for word in words if word.startswith(f"{option}=")]
            others = [word for word in words if not word.startswith(f"{option}=")]
            if option in command.alternatives:
                others = [word for word in others if word.partition("=")[0] not in command.alternatives]
            yield option, given[0] if given else rng.choice(values), others, []


def spell(argument: str, value: str) -> str:
    return f"{argument}={value}" if argument.startswith("--") else value


def mistakes(command: Command, words: list[str], rng: Random) -> Iterator[Mistake]:
    for argument, value, before, after in variants(command, words, rng):
        is_name = any(arguments.values(command, argument) is names for names in arguments.SELECTIONS.values())
        wrong = {Kind.EMPTY: ""}
        if is_name or argument in CONFIG_ARGUMENTS:
            wrong[Kind.MISTYPED] = mistype(value)
        if command.is_change and value in (*arguments.TOPIC_NAMES, *arguments.GROUP_NAMES):
            wrong[Kind.BARE_PATTERN] = "*"

        for kind, text in wrong.items():
            yield Mistake(kind, argument, [*before, spell(argument, text), *after])


def with_unknown_field(path: Path, rng: Random) -> str:
    """Returns the text of a file with one more field in one of its rows or objects."""
    if path.suffix == ".csv":
        rows = path.read_text().splitlines()
        rows[rng.randrange(len(rows))] += ",checked"
        return "\n".join(rows) + "\n"

    objects: list[dict[str, object]] = []

    def collect(found: dict[str, object]) -> dict[str, object]:
        objects.append(found)
        return found

    document = json.loads(path.read_text(), object_hook=collect)
    rng.choice(objects)["checked"] = True
    return json.dumps(document)


def essentials(changes: Difference) -> set[Key]:
    """Leaves out what differs between two runs of the same line."""
    return {key for key in changes if key.kind not in (*effects.PLACEMENT, "token", "replicas", "end")}


class Mistakes:
    def __init__(self, walker: Walk, tally: Tally) -> None:
        self.walker, self.tally = walker, tally

    def run(self, words: list[str], ending: Ending = Ending.PLAIN) -> tuple[Outcome, Difference]:
        """Runs a line on the fixtures, and puts them back."""
        walker = self.walker
        is_kafka_tool = words[0].startswith("kafka-")
        line = [*words, *walker.cluster.connection()] if is_kafka_tool else walker.fill_in(words)
        command = walker.command_line(line, None if is_kafka_tool else "full")

        outcome = endings.run(command, walker.directory, ending, stdin=b"new\n")
        try:
            text = outcome.output.decode(errors="replace")[:500] + outcome.errors
            return outcome, walker.observe(command, Result(outcome.code, text))
        finally:
            walker.reset()

    def play(self, command: Command, rng: Random) -> None:
        name, confirmation = command.name.split(), command.confirmation
        for _ in range(ATTEMPTS):
            words, _ = arguments.generate(command, Names.ORDINARY, rng)
            arguments.write_files(self.walker.directory, Names.ORDINARY, rng)
            if not command.is_change or self.walker.would_change(command, self.walker.fill_in(words)):
                break

        line = [*name, *words, *confirmation]
        with self.tally.step(shlex.join(line), self.walker.history):
            self.check_output(line)
        for argument, value, before, after in variants(command, words, rng):
            if value.endswith((".csv", ".json")):
                # A file excludes many options.
                others = [word for word in (*before, *after) if not word.startswith("--")]
                line = [*name, *others, spell(argument, value), *confirmation]
                with self.tally.step(f"{shlex.join(line)} ({Kind.UNKNOWN_FIELD.value})", self.walker.history):
                    self.check_file(line, self.walker.directory / value, rng)
        for mistake in mistakes(command, words, rng):
            line = [*name, *mistake.words, *confirmation]
            with self.tally.step(f"{shlex.join(line)} ({mistake.kind.value})", self.walker.history):
                self.check_mistake(command, mistake, *self.run(line))

    def check_mistake(self, command: Command, mistake: Mistake, outcome: Outcome, changes: Difference) -> None:
        require(outcome.code not in REFUSALS or not changes, f"it refused, but changed: {describe(changes)}")
        is_lenient = bool(LENIENT_OPTIONS & set(mistake.words))
        subject = f"{command.name} {mistake.argument}"
        may_be_unknown = is_lenient or any(re.match(pattern, subject) for pattern in MAY_BE_UNKNOWN.values())

        if mistake.kind is Kind.BARE_PATTERN:
            deleted = {key: change for key, change in changes.items() if key.kind == "partitions" and change[1] is None}
            require(not deleted or "--all" in mistake.words, f"it deleted topics: {describe(deleted)}")
            require(may_be_unknown or not any(key.name == "*" for key in changes), "it created the name `*`")
        elif mistake.kind is Kind.EMPTY:
            require(not changes, f"an empty argument changed: {describe(changes)}")
            require(outcome.code != 0 or may_be_unknown, "it exits with 0 for an empty argument")
        elif not may_be_unknown:
            require(not changes, f"a mistyped name changed: {describe(changes)}")
            require(outcome.code != 0, "it exits with 0 for a name that does not exist")

        # A usage error may have another cause than the mistake.
        if outcome.code != 2:
            self.tally.effects[mistake.kind.value] += 1

    def rehearse(self, line: list[str]) -> tuple[Outcome, set[Key]]:
        """Returns what a line changes on every run. The fixtures keep some changes, such as a new ACL."""
        outcome, first = self.run(line)
        require(outcome.code not in REFUSALS or not first, f"it refused, but changed: {describe(first)}")
        outcome, second = self.run(line) if first else (outcome, first)
        return outcome, essentials(first) & essentials(second)

    def check_output(self, line: list[str]) -> None:
        usual, due = self.rehearse(line)
        for ending in (Ending.CLOSED, Ending.FULL) if usual.code == 0 and usual.output else ():
            outcome, changes = self.run(line, ending)
            require(outcome.code != 0 or ending is Ending.CLOSED, "it exits with 0 although its output was lost")
            require(outcome.code != 0 or due <= changes.keys(), f"it exits with 0 after a {ending.value}, but did less")
            self.tally.effects[ending.value] += 1

    def check_file(self, line: list[str], path: Path, rng: Random) -> None:
        usual, due = self.rehearse(line)
        original = path.read_text()
        path.write_text(text := with_unknown_field(path, rng))
        self.walker.history.append(f"{path.name} becomes {text!r}")
        try:
            outcome, changes = self.run(line)
        finally:
            path.write_text(original)

        require(outcome.code not in REFUSALS or not changes, f"it refused, but changed: {describe(changes)}")
        require(outcome.code != 0 or due <= changes.keys(), f"it exits with 0 without {due - changes.keys()}")
        self.tally.effects[Kind.UNKNOWN_FIELD.value] += usual.code == 0

    def play_kafka_deletion(self, template: str, name: str) -> None:
        walker = self.walker
        for given in (name, mistype(name), ""):
            plan = {"version": 1, "partitions": [{"topic": given, "partition": 0, "offset": 3}]}
            (walker.directory / f"{given}.json").write_text(json.dumps(plan))
            neighbor = name.replace(".", "-")
            if Key("partitions", neighbor) not in walker.state and neighbor != name:
                walker.fixtures.add_topics([neighbor])
                walker.changes()

            line = [word.format(given) for word in template.split()]
            with self.tally.step(shlex.join(line), walker.history):
                outcome, changes = self.run(line)
                require(bool(changes) == (given == name), f"it changed: {describe(changes) or 'nothing'}")
                # For Kafka's tool, an empty pattern selects nothing, which is no error.
                is_no_order = line[0] == "kafka-topics" and not given
                require((outcome.code == 0) == bool(changes) or is_no_order, f"it exits with {outcome.code}")
                others = {key: change for key, change in changes.items() if key.name not in {*line, given}}
                require(not others, f"it deleted what was not named: {describe(others)}")
                self.tally.effects["Kafka-named deletion"] += bool(changes)


def play(options: argparse.Namespace, cluster: Cluster, commands: list[Command], tally: Tally) -> None:
    player = Mistakes(Walk(cluster, options.logbus, Counter()), tally)
    for number in range(options.rounds):
        for command in commands:
            player.play(command, Random(f"{options.seed} {number} {command.name}"))

    # Otherwise the guards of the walk's read-only profile would follow the cluster.
    os.environ["LOGBUS_PROFILE"] = "full"
    for template, name in KAFKA_DELETIONS.items():
        if options.commands.match(template):
            player.play_kafka_deletion(template, name)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--broker", help="the binary that runs the cluster (default: the same)")
    parser.add_argument("--kafka", metavar="RELEASE", help="run the cluster with this release of Apache Kafka")
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--commands", type=re.compile, default="", metavar="REGEX", help="run only these")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    tally, tree = Tally(options.seed), cluster_commands(options.logbus)
    commands = [one for one in tree if one.name not in walk.SKIPPED and options.commands.match(one.name)]
    with walk.new_cluster(options) as cluster:
        play(options, cluster, commands, tally)

    due = [*(kind.value for kind in (*Kind, Ending.CLOSED, Ending.FULL)), "Kafka-named deletion"]
    return tally.finish([] if options.commands.pattern else due)


if __name__ == "__main__":
    sys.exit(main())
