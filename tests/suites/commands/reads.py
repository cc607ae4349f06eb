"""Generates commands that print records, and compares what they print and commit with what was planted."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial

from . import filters
from .endings import Ending, Outcome
from .filters import Filter
from .planted import PARTITIONS, Entry, Fate, Source, Trait, names_in
from .stage import FAILED, PARTLY, REFUSALS, Stage, Step, require_clean_exit, sample
from .tally import require


@dataclass
class Read:
    words: list[str]
    filters: list[Filter] = field(default_factory=list)
    # The records that it asks for. It can never print those that are held back or deleted.
    fates: set[Fate] = field(default_factory=lambda: {Fate.COMMITTED, Fate.HELD_BACK})
    limit: int | None = None
    group: str | None = None
    # The group's offsets before the read.
    start: dict[int, int] = field(default_factory=dict)
    # It waits for new records, so a signal or a closed pipe is its ordinary end.
    is_endless: bool = False
    is_search: bool = False
    # The user has allowed it to commit past the records that do not match.
    may_skip: bool = False
    # Its time range ends before it begins.
    is_reversed: bool = False

    def wanted(self, source: Source) -> list[Entry]:
        unread = (entry for entry in source.entries if entry.offset >= self.start.get(entry.partition, 0))
        return [entry for entry in unread if entry.fate in self.fates and all(f.selects(entry) for f in self.filters)]

    def printable(self, source: Source) -> list[Entry]:
        hidden = {Fate.DELETED} if Fate.OPEN in self.fates else {Fate.DELETED, Fate.HELD_BACK}
        return [entry for entry in self.wanted(source) if entry.fate not in hidden]


def consume(stage: Stage, step: Step, source: Source) -> Read:
    rng, has = step.rng, partial(stage.has, "consume")
    read = Read(["consume", source.topic, *rng.choice([[], ["--format=json"], ["--format={offset} {value}"]])])
    if has("--read-uncommitted") and rng.random() < 0.15:
        read.words.append("--read-uncommitted")
        read.fates |= {Fate.ABORTED, Fate.OPEN}
    if step.ending is Ending.PLAIN and rng.random() < 0.35:
        read.filters.append(rng.choice(list(filters.searches(rng))))
        read.is_search = True

    if step.command.endswith("--group"):
        consume_in_group(stage, step, source, read)
    else:
        consume_range(step, source, read)
    read.words += [word for one in read.filters for word in one.words(has)]
    return read


def consume_range(step: Step, source: Source, read: Read) -> None:
    rng = step.rng
    since, until = filters.time_range(source, rng)
    starts = ["default", "earliest"] + (["time", "time", "offset", "reversed"] if step.ending is Ending.PLAIN else [])
    start = rng.choice(starts)
    if rng.random() < 0.25 and step.ending is Ending.PLAIN:
        read.filters.append(filters.partition(rng))

    if start == "reversed":
        read.words += [f"--from={until.value}", f"--until={since.value}"]
        read.is_reversed = True
        return
    if start == "earliest":
        read.words.append("--from-beginning")
    elif start == "time":
        read.filters.append(since)
    elif start == "offset":
        offset = rng.randrange(20)
        read.filters.append(Filter(("--from",), str(offset), "", lambda entry: entry.offset >= offset))
        read.fates.add(Fate.DELETED)

    if step.ending is Ending.PLAIN and rng.random() < 0.5:
        read.filters.append(until)
    elif start == "earliest" and rng.random() < 0.5 and (printable := read.printable(source)):
        read.limit = rng.randint(len(printable) * 3 // 4 + 1, len(printable))
        read.words.append(f"--max-messages={read.limit}")
    else:
        read.words.append("--until=end")


def consume_in_group(stage: Stage, step: Step, source: Source, read: Read) -> None:
    rng = step.rng
    join_group(stage, step, source, read)
    if read.is_search and stage.has("consume", "--commit") and rng.random() < 0.6:
        read.words.append("--commit")
        read.may_skip = True

    end = rng.choice(["end", "limit", "idle" if step.ending is Ending.PLAIN else "never"])
    if end == "limit" and (printable := read.printable(source)):
        read.limit = rng.randint(len(printable) * 3 // 4 + 1, len(printable))
        read.words.append(f"--max-messages={read.limit}")
    elif end in ("idle", "never"):
        read.words += ["--idle=1s"] if end == "idle" else []
        read.fates -= set() if Fate.OPEN in read.fates else {Fate.HELD_BACK}
        read.is_endless = end == "never"
    else:
        read.words.append("--until=end")


def join_group(stage: Stage, step: Step, source: Source, read: Read) -> None:
    read.group = stage.new_name("readers")
    read.words += ["--group", read.group]
    if step.rng.random() < 0.5:
        read.words.append("--from-beginning")
        return

    first = min(entry.offset for entry in source.entries if entry.fate is not Fate.DELETED)
    read.start = {partition: first + step.rng.randrange(5) for partition in range(PARTITIONS)}
    stage.witness.oracle.commit(read.group, source.topic, list(read.start.values()))


def console_consumer(stage: Stage, step: Step, source: Source) -> Read:
    read = Read(["kafka-console-consumer", "--topic", source.topic], fates={Fate.COMMITTED})
    if step.rng.random() < 0.5:
        read.words += ["--isolation-level", "read_committed"]
    else:
        read.fates |= {Fate.HELD_BACK, Fate.ABORTED, Fate.OPEN}
    join_group(stage, step, source, read)

    printable = len(read.printable(source))
    read.limit = step.rng.randint(printable * 3 // 4 + 1, printable)
    read.words += ["--max-messages", str(read.limit)]
    return read


def sql(stage: Stage, step: Step, source: Source) -> Read:
    rng = step.rng
    offered = [*filters.time_range(source, rng), filters.partition(rng), *filters.searches(rng)]
    chosen = [one for one in offered if one.sql and step.ending is Ending.PLAIN and rng.random() < 0.3]
    condition = " AND ".join(one.sql for one in chosen) or "true"
    statement = f'SELECT value FROM "{source.topic}" WHERE {condition}'
    read = Read(["sql", statement, f"--output={rng.choice(['json', 'csv'])}"], chosen)

    if step.ending is not Ending.PLAIN and rng.random() < 0.3:
        read.words += ["--follow", "--from-beginning"]
        read.is_endless = True
    return read


READERS: dict[str, Callable[[Stage, Step, Source], Read]] = {
    "consume": consume,
    "consume --group": consume,
    "kafka-console-consumer": console_consumer,
    "sql": sql,
}


def play(stage: Stage, step: Step) -> None:
    source = stage.witness.source(step.data)
    read = READERS[step.command](stage, step, source)
    outcome = stage.run(read.words, step.ending, halfway=step.rng.randint(1, 200))

    shown = names_in(outcome.output)
    if read.group:
        check_group(stage, step, source, read, outcome)
    check_output(step, source, read, outcome, shown)
    require_clean_exit(step, outcome)

    is_short = len(shown) < (read.limit or len(read.printable(source)))
    if step.ending is Ending.PLAIN and shown:
        stage.took_effect(f"{step.command}: plain", f"read: {source.topic}")
    elif step.ending is not Ending.PLAIN and is_short and (shown or outcome.code == FAILED):
        stage.took_effect(f"{step.command}: {step.ending.value}")


def check_output(step: Step, source: Source, read: Read, outcome: Outcome, shown: list[str]) -> None:
    if read.is_reversed:
        require(outcome.code in REFUSALS, "it accepted a range that ends before it begins")
        return

    wanted = {entry.name for entry in read.wanted(source)}
    fates = {entry.fate.name.lower() for entry in source.entries if entry.name in set(shown) - wanted}
    require(set(shown) <= wanted, f"it printed what was not asked for ({fates}): {sample(set(shown) - wanted)}")
    repeated = {name for name, times in Counter(shown).items() if times > 1}
    require(not repeated, f"it printed twice {sample(repeated)}")
    require(read.limit is None or len(shown) <= read.limit, "it printed more than its limit")

    is_whole = len(shown) == (read.limit or len(wanted))
    # Kafka's console consumer ends normally after a closed pipe.
    is_dismissed = read.is_endless if step.is_native else step.ending is Ending.CLOSED
    is_dismissed &= step.ending is not Ending.FULL
    require(outcome.code != 0 or is_whole or is_dismissed, f"it exits with 0 without {sample(wanted - set(shown))}")

    if step.ending is Ending.PLAIN and outcome.code != 0:
        is_hindered = Trait.OPEN in source.traits or Fate.DELETED in read.fates and Trait.TRIMMED in source.traits
        would_skip = read.group and read.is_search and not read.may_skip
        is_due = (is_hindered and outcome.code == PARTLY) or (would_skip and outcome.code in REFUSALS)
        require(is_due, "a harmless read did not succeed")
    elif step.ending.is_signal and step.is_native and not is_whole and not read.is_endless:
        require(outcome.code in (PARTLY, FAILED), "it does not report a partial result")


def check_group(stage: Stage, step: Step, source: Source, read: Read, outcome: Outcome) -> None:
    assert read.group is not None
    committed, shown = stage.witness.committed(read.group, source.topic), set(names_in(outcome.output))
    stage.history.append(f"the offsets went from {read.start} to {committed}, and {len(shown)} records were written")

    unfiltered = read if read.may_skip else Read([], fates=read.fates, start=read.start)
    passed = {entry.name for entry in unfiltered.printable(source) if entry.offset < committed.get(entry.partition, 0)}
    require(passed <= shown, f"it committed what it has not written: {sample(passed - shown)}")
    require(all(committed.get(at, -1) >= offset for at, offset in read.start.items()), "it moved the group back")
    require(not stage.witness.members(read.group), "it did not leave its group")

    is_orderly = step.ending.is_signal or (step.ending is Ending.PLAIN and outcome.code in (0, PARTLY))
    if is_orderly and (read.may_skip or not read.is_search):
        require(shown <= passed, f"the next run would repeat {sample(shown - passed)}")
    stage.took_effect(*["commit"] * bool(passed))
