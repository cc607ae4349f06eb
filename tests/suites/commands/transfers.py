"""Generates commands that move records between topics, runs each twice, and compares the topics."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from . import filters
from .endings import Ending, Outcome
from .filters import Filter
from .planted import Entry, Fate, Source, Trait
from .stage import PARTLY, REFUSALS, Stage, Step, require_clean_exit, sample
from .tally import require

# Makes the bulk topic take minutes, so that the first records arrive long before the last.
SLOWLY = {"copy": "--rate=20", "redrive": "--rate=20", "backup restore": "--byte-rate=50KB"}


@dataclass
class Transfer:
    words: list[str]
    destination: str
    filters: list[Filter] = field(default_factory=list)
    group: str | None = None
    # It has saved its progress, so a second run can go on from there.
    can_resume: bool = False
    # A refusal of the first run is right.
    is_harmful: bool = False


def copy(stage: Stage, step: Step, source: Source) -> Transfer:
    rng, destination = step.rng, stage.new_name("target")
    transfer = Transfer([step.command, source.topic, destination], destination)
    if step.command == "copy" and rng.random() < 0.3:
        transfer.words.append("--create-topics")
    elif step.ending is Ending.PLAIN and rng.random() < 0.15:
        transfer.is_harmful = True
    else:
        stage.witness.create(destination)
        transfer.is_harmful = Trait.OLD in source.traits

    # The group that `redrive` chooses by itself would carry one step's progress into the next.
    progress = rng.choice(["group", "state"] + ["none"] * (step.command == "copy"))
    if progress != "none":
        name = stage.new_name("progress")
        transfer.words.append(f"--{progress}={name}")
        transfer.group, transfer.can_resume = name if progress == "group" else None, True

    offered = [*filters.time_range(source, rng), filters.partition(rng), *filters.searches(rng)]
    for one in offered if step.ending is Ending.PLAIN else ():
        if (words := one.words(partial(stage.has, step.command))) and rng.random() < 0.2:
            transfer.words += words
            transfer.filters.append(one)
    return transfer


def backup_of(source: Source, place: str) -> list[str]:
    # A backup waits for an open transaction until its timeout.
    timeout = ["--timeout=8s"] if Trait.OPEN in source.traits else []
    return ["backup", "create", place, f"--topic={source.topic}", "--no-groups", "--no-acls", *timeout]


def restore(stage: Stage, step: Step, source: Source) -> Transfer:
    backup = stage.new_name("backup")
    saved = stage.run(backup_of(source, backup))
    require(saved.code == 0 or Trait.OPEN in source.traits, "a harmless backup did not succeed")
    return restore_of(stage, source, backup, is_whole=saved.code == 0)


def restore_of(stage: Stage, source: Source, backup: str, *, is_whole: bool) -> Transfer:
    destination = stage.new_name("target")
    words = ["backup", "restore", backup, f"--rename={source.topic}={destination}", "--execute"]
    return Transfer(words, destination, is_harmful=not is_whole)


TRANSFERS: dict[str, Callable[[Stage, Step, Source], Transfer]] = {
    "copy": copy,
    "redrive": copy,
    "backup restore": restore,
}


def play(stage: Stage, step: Step) -> None:
    witness, source = stage.witness, stage.witness.source(step.data)
    transfer = TRANSFERS[step.command](stage, step, source)
    slowly = [SLOWLY[step.command]] if step.ending.is_signal else []
    has_begun = partial(witness.has_records, transfer.destination)

    outcome = stage.run([*transfer.words, *slowly], step.ending, halfway=has_begun)
    first = check(stage, source, transfer, outcome)
    require_clean_exit(step, outcome)
    if step.ending is Ending.PLAIN:
        check_plain_exit(source, transfer, outcome, has_changed=bool(first))
    if first and (not step.ending.is_signal or len(first) < len(source.entries)):
        stage.took_effect(f"{step.command}: {step.ending.value}", f"transfer: {source.topic}")

    if transfer.group and step.rng.random() < 0.5:
        stage.history.append("the group expires")
        witness.oracle.delete_groups([transfer.group])
        transfer.can_resume = False
    transfer.is_harmful |= bool(first) and not transfer.can_resume

    outcome = stage.run(transfer.words)
    second = check(stage, source, transfer, outcome)
    check_plain_exit(source, transfer, outcome, has_changed=len(second) != len(first))
    stage.took_effect(*["second run"] * bool(first), *["resumed run"] * (0 < len(first) < len(second)))


def play_backup(stage: Stage, step: Step) -> None:
    """Saves a backup as a stream. Whatever the restore accepts must be whole."""
    source, backup = stage.witness.source(step.data), stage.new_name("backup")
    saved = stage.run(backup_of(source, "-"), step.ending, halfway=1)
    require_clean_exit(step, saved)
    is_harmless = step.ending is Ending.PLAIN and Trait.OPEN not in source.traits
    require(saved.code == 0 or not is_harmless, "a harmless backup did not succeed")

    (stage.directory / backup).write_bytes(saved.output)
    transfer = restore_of(stage, source, backup, is_whole=saved.code == 0)
    outcome = stage.run(transfer.words)
    restored = check(stage, source, transfer, outcome)
    require(saved.code != 0 or outcome.code == 0, "the backup exits with 0, but cannot be restored")

    if (step.ending is Ending.PLAIN) == (outcome.code == 0 and bool(restored)):
        stage.took_effect(f"{step.command}: {step.ending.value}")


def check(stage: Stage, source: Source, transfer: Transfer, outcome: Outcome) -> list[Entry]:
    """Returns the records of the destination."""
    arrived = stage.witness.read(transfer.destination)
    stage.history.append(f"the destination has {len(arrived)} records")
    committed = (entry for entry in source.entries if entry.fate in (Fate.COMMITTED, Fate.HELD_BACK))
    wanted = {entry.name: entry for entry in committed if all(one.selects(entry) for one in transfer.filters)}

    names = Counter(entry.name for entry in arrived)
    repeated, missing = {name for name, times in names.items() if times > 1}, wanted.keys() - names.keys()
    require(names.keys() <= wanted.keys(), f"it wrote what was not asked for: {sample(names.keys() - wanted.keys())}")
    require(not repeated, f"it wrote twice {sample(repeated)}")
    is_intact = all((one.key, one.value) == (wanted[one.name].key, wanted[one.name].value) for one in arrived)
    require(is_intact, "it changed a key or a value")
    require(outcome.code != 0 or not missing, f"it exits with 0 without {sample(missing)}")

    expired = {entry.name for entry in stage.witness.expired(transfer.destination, arrived)} if arrived else set()
    require(not expired, f"retention is about to delete {sample(expired)}")
    if transfer.group:
        offsets = stage.witness.committed(transfer.group, source.topic)
        passed = {name for name in missing if wanted[name].offset < offsets.get(wanted[name].partition, 0)}
        require(not passed, f"it committed what it has not written: {sample(passed)}")
    return arrived


def check_plain_exit(source: Source, transfer: Transfer, outcome: Outcome, *, has_changed: bool) -> None:
    if outcome.code in REFUSALS:
        require(not has_changed, "it refused, but wrote records")
        require(transfer.is_harmful, "it refused a harmless transfer")
    else:
        is_hindered = Trait.OPEN in source.traits and outcome.code == PARTLY
        require(outcome.code == 0 or is_hindered, "a harmless transfer did not succeed")
