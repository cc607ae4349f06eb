"""Runs the commands that stream records on awkward data, and ends them halfway: by a signal, a closed pipe or a full disk.

librdkafka plants the records, and reads the topics and the offsets afterwards. Exit code 0 means that every record that
was asked for has arrived once, and no other. A refusal changes nothing, and harmless work is not refused. An interrupted
command flushes what it has accepted, commits only what it has written, and leaves its group.
"""

import argparse
import re
import signal
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from pathlib import Path
from random import Random
from typing import NamedTuple

from tests.harness import LogbusCluster, isolate
from tests.suites.commands import reads, transfers, writes
from tests.suites.commands.endings import Ending
from tests.suites.commands.planted import CONFIGS, SOURCES, Witness
from tests.suites.commands.stage import Stage, Step
from tests.suites.commands.tally import Tally
from tests.suites.commands.tree import Command, cluster_commands
from tests.suites.commands.writes import Target

SIGNALS = (Ending.SIGINT, Ending.SIGTERM)
EARLY = (*SIGNALS, Ending.CLOSED, Ending.FULL)
# A command with one of these options streams records, so it needs a row in `PLAYERS`.
STREAM_OPTIONS = {"--follow", "--byte-rate", "--input-format"}
NOT_PLAYED = {"recover": "it needs a second cluster, to which a standby has failed over"}
# Each command of `--quick` gets these endings.
QUICK = {
    "consume": (Ending.PLAIN, Ending.PLAIN, Ending.PLAIN, Ending.SIGTERM),
    "consume --group": (Ending.SIGINT, Ending.CLOSED, Ending.FULL),
    "kafka-console-consumer": (Ending.SIGTERM,),
    "produce": (Ending.SIGINT,),
    "produce --tombstone": (Ending.PLAIN,),
    "kafka-console-producer": (Ending.SIGTERM,),
    "copy": (Ending.PLAIN,),
}


class Player(NamedTuple):
    play: Callable[[Stage, Step], None]
    # A round has one plain step for each of these.
    data: Sequence[str]
    # And one step for each of these endings, on `data_to_end`.
    endings: Sequence[Ending] = EARLY
    data_to_end: str = "bulk"


TOPICS = [topic for topic in SOURCES if topic != "bulk"]
TARGETS = [target.value for target in Target]
EMPTY, NARROW = Target.EMPTY.value, Target.NARROW.value
PLAYERS = {
    **dict.fromkeys(reads.READERS, Player(reads.play, TOPICS)),
    "consume": Player(reads.play, TOPICS * 3),
    "produce": Player(writes.play, TARGETS * 2, EARLY, EMPTY),
    "produce --tombstone": Player(writes.play_tombstone, [Target.KEYED.value] * 3, ()),
    "kafka-console-producer": Player(writes.play, [EMPTY, NARROW], SIGNALS, EMPTY),
    **dict.fromkeys(writes.GENERATORS, Player(writes.play_generator, [EMPTY, NARROW], SIGNALS, EMPTY)),
    **dict.fromkeys(transfers.TRANSFERS, Player(transfers.play, TOPICS)),
    "backup create": Player(transfers.play_backup, TOPICS),
}


def steps(options: argparse.Namespace) -> Iterator[Step]:
    """Each step has its own generator, so `--commands` repeats the steps of a whole run."""
    for number in range(options.rounds):
        for command, player in PLAYERS.items():
            planned = [(Ending.PLAIN, data) for data in player.data]
            planned += [(ending, player.data_to_end) for ending in player.endings]
            if options.quick:
                # The last topic mixes the most traits.
                planned = [(ending, dict(planned)[ending]) for ending in QUICK.get(command, ())]

            for index, (ending, data) in enumerate(planned if options.commands.match(command) else ()):
                yield Step(command, ending, data, Random(f"{options.seed} {number} {command} {index}"))


def due(planned: list[Step], *, is_complete: bool) -> Iterator[str]:
    yield from (f"{step.command}: {step.ending.value}" for step in planned)
    if is_complete:
        yield from ("commit", "second run", "resumed run")
        yield from (f"{kind}: {topic}" for kind in ("read", "transfer") for topic in TOPICS)
        yield from (f"write: {target}" for target in TARGETS)


def unplayed(tree: list[Command]) -> list[str]:
    streaming = (command.name for command in tree if STREAM_OPTIONS & command.options.keys())
    return [name for name in streaming if name not in PLAYERS | NOT_PLAYED]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    parser.add_argument("--commands", type=re.compile, default="", metavar="REGEX", help="run only these")
    parser.add_argument("--quick", action="store_true", help="run a dozen steps")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    # A shell starts a background job with SIGINT ignored, and the commands would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)

    tree, tally, planned = cluster_commands(options.logbus), Tally(options.seed), list(steps(options))
    if missing := unplayed(tree):
        sys.exit(f"FAILED: these commands stream records, but have no row in PLAYERS: {missing}")

    # A join that takes longer than `--idle` must not end a read.
    configs = CONFIGS | ({} if options.quick else {"group.initial.rebalance.delay.ms": "1500"})
    with LogbusCluster(options.logbus, 1, configs=configs) as cluster, closing(Witness(cluster, options.seed)) as witness:
        isolate(cluster.home)
        stage = Stage(cluster, options.logbus, tree, witness, tally)
        for step in planned:
            with tally.step(f"{step.command} ({step.ending.value}, {step.data})", stage.history):
                PLAYERS[step.command].play(stage, step)
            stage.clean_up()
    return tally.finish(due(planned, is_complete=not options.quick and not options.commands.pattern))


if __name__ == "__main__":
    sys.exit(main())
