"""Runs the command lines of `streams.py`, and checks what must hold for every command."""

import shlex
import shutil
import signal
from collections.abc import Callable
from dataclasses import dataclass
from itertools import count
from pathlib import Path
from random import Random

from tests.harness import Cluster

from . import endings
from .endings import Ending, Input, Outcome
from .planted import SOURCES, Witness
from .shell import HANGS
from .tally import Tally, require
from .tree import Command

FAILED, USAGE, PARTLY = 1, 2, 4
REFUSALS = (FAILED, USAGE)
# Kafka's tools exit as a JVM does.
SIGNAL_CODES = {Ending.SIGINT: 128 + signal.SIGINT, Ending.SIGTERM: 128 + signal.SIGTERM}


@dataclass(frozen=True)
class Step:
    command: str
    ending: Ending
    # The planted topic that it reads, or the kind of topic that it writes to.
    data: str
    rng: Random

    @property
    def is_native(self) -> bool:
        return not self.command.startswith("kafka-")


class Stage:
    def __init__(self, cluster: Cluster, logbus: Path, tree: list[Command], witness: Witness, tally: Tally) -> None:
        self.witness, self.tally, self.directory = witness, tally, cluster.home / "work"
        self.history: list[str] = []
        self._logbus, self._bootstrap, self._numbers = str(logbus), cluster.bootstrap, count()
        self._options = {command.name: command.options for command in tree}
        self.directory.mkdir()

    def has(self, command: str, option: str) -> bool:
        return option in self._options.get(command, ())

    def new_name(self, prefix: str) -> str:
        return f"{prefix}-{next(self._numbers)}"

    def run(
        self,
        words: list[str],
        ending: Ending = Ending.PLAIN,
        *,
        stdin: bytes = b"",
        halfway: int | Callable[[], object] = 0,
    ) -> Outcome:
        outcome = endings.run(self._command(words), self.directory, ending, stdin=stdin, halfway=halfway)
        return self._record(words, ending, outcome)

    def feed(self, words: list[str], ending: Ending, parts: Input, has_begun: Callable[[], object]) -> Outcome:
        return self._record(words, ending, endings.feed(self._command(words), self.directory, ending, parts, has_begun))

    def took_effect(self, *kinds: str) -> None:
        self.tally.effects.update(kinds)

    def clean_up(self) -> None:
        """Deletes the topics and the files of a step."""
        oracle = self.witness.oracle
        oracle.delete_topics([topic for topic in oracle.topics() if topic not in SOURCES and not topic.startswith("_")])
        shutil.rmtree(self.directory)
        self.directory.mkdir()

    def _command(self, words: list[str]) -> list[str]:
        return [self._logbus, *words, "--bootstrap-server", self._bootstrap]

    def _record(self, words: list[str], ending: Ending, outcome: Outcome) -> Outcome:
        summary = f"[{ending.value}: exit code {outcome.code}, {len(outcome.output)} bytes of output]"
        self.history.append(f"$ logbus {shlex.join(words)}\n{outcome.errors[-700:]}{summary}")

        require(outcome.code != HANGS, "it hangs")
        is_java_signal = words[0].startswith("kafka-") and outcome.code == SIGNAL_CODES.get(ending)
        # What a killed command has left behind says more than its exit code, so `require_clean_exit` comes later.
        is_killed = ending.is_signal and outcome.code == -signal.Signals[ending.name]
        require(0 <= outcome.code <= PARTLY or is_java_signal or is_killed, "it crashed")
        return outcome


def require_clean_exit(step: Step, outcome: Outcome) -> None:
    require(outcome.code >= 0, "the signal killed it")
    require(outcome.code == 0 or outcome.errors or not step.is_native, "it failed without a message")


def sample(names: set[str]) -> str:
    return f"{len(names)} records, such as {min(names, default='')}"
