"""Generates commands that produce their input, and compares that input with what has arrived."""

import csv
import io
import json
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum
from functools import partial

from .endings import Ending, Input, Outcome
from .planted import DAY_MS, KEYS, PARTITIONS, Entry
from .stage import PARTLY, REFUSALS, Stage, Step, require_clean_exit, sample
from .tally import require


class Target(Enum):
    EMPTY = "an empty topic"
    # librdkafka's default partitioner is not that of Kafka's Java client.
    KEYED = "librdkafka's keys"
    # The input has one record that is larger than the topic allows.
    NARROW = "a large record"
    # The input's timestamps, if it has any, are older than the retention.
    SHORT = "old records"
    MISTYPED = "a mistyped topic"


CONFIGS = {Target.KEYED: {"cleanup.policy": "compact"}, Target.NARROW: {"max.message.bytes": "20000"}}


@dataclass(frozen=True)
class Format:
    words: tuple[str, ...]
    line: Callable[[Entry], str]
    has_keys: bool = True
    has_timestamps: bool = False
    header: str = ""


def csv_line(entry: Entry) -> str:
    line = io.StringIO()
    csv.writer(line, lineterminator="").writerow([entry.key, entry.value])
    return line.getvalue()


def own_json(entry: Entry) -> str:
    return json.dumps({"timestamp": entry.timestamp_ms, "key": entry.key, "value": entry.value})


def kcat_json(entry: Entry) -> str:
    position = {"topic": "origin", "partition": 0, "offset": 0, "tstype": "create", "ts": entry.timestamp_ms}
    return json.dumps(position | {"broker": 1, "key": entry.key, "payload": entry.value})


def with_key(entry: Entry) -> str:
    return f"{entry.key}|{entry.value}"


def plain(entry: Entry) -> str:
    return str(entry.value)


FORMATS = {
    "produce": [
        Format((), plain, has_keys=False),
        Format(("--key-separator=|",), with_key),
        Format(("--input-format=json",), own_json, has_timestamps=True),
        Format(("--input-format=json", "--repartition"), kcat_json, has_timestamps=True),
        Format(("--input-format=csv",), csv_line, header="key,value\n"),
    ],
    "kafka-console-producer": [
        Format((), plain, has_keys=False),
        Format(("--reader-property", "parse.key=true", "--reader-property", "key.separator=|"), with_key),
    ],
}
# These invent their records. The arguments take the topic, the number of records and their rate.
GENERATORS = {
    "kafka-producer-perf-test": "--topic {} --num-records {} --throughput {} --record-size 100",
    "kafka-verifiable-producer": "--topic {} --max-messages {} --throughput {}",
}


def prepare(stage: Stage, step: Step, target: Target) -> tuple[str, list[Entry]]:
    """Returns a new topic, and the records that it has."""
    witness, topic = stage.witness, stage.new_name("target")
    witness.create(topic, CONFIGS.get(target))
    if target is Target.MISTYPED:
        return topic.replace("target", "traget"), []
    return topic, witness.write(topic, witness.invent(60, step.rng)) if target is Target.KEYED else []


def play(stage: Stage, step: Step) -> None:
    witness, rng, target = stage.witness, step.rng, Target(step.data)
    topic, earlier = prepare(stage, step, target)
    formats = [one for one in FORMATS[step.command] if one.has_keys or target is not Target.KEYED]
    form = rng.choice([one for one in formats if one.has_timestamps or target is not Target.SHORT])
    words = [step.command, *([] if step.is_native else ["--topic"]), topic, *form.words]

    age_ms = 9 * DAY_MS if target is Target.SHORT else 0
    entries = witness.invent(3000 if step.ending.is_signal else 40, rng, age_ms=age_ms, padding=300)
    if target is Target.NARROW:
        entries[rng.randrange(len(entries))] = witness.invent(1, rng, padding=30_000)[0]
    lines = [f"{form.line(entry)}\n".encode() for entry in entries]

    if step.ending.is_signal:
        outcome, accepted = interrupt(stage, step, topic, words, form.header.encode(), lines)
    else:
        words += ["--output=json"] if step.ending is not Ending.PLAIN else []
        outcome, accepted = stage.run(words, step.ending, stdin=form.header.encode() + b"".join(lines)), 0

    arrived = [entry for entry in witness.read(topic) if entry.name not in {one.name for one in earlier}]
    stage.history.append(f"{len(arrived)} of {len(entries)} records have arrived")
    check_arrivals(form, entries, arrived, outcome, accepted)
    check_target(stage, step, topic, earlier, arrived)
    check_exit(step, outcome, len(arrived), len(entries))

    if step.ending is Ending.PLAIN:
        stage.took_effect(f"write: {target.value}", *[f"{step.command}: plain"] * bool(arrived))
    elif arrived:
        stage.took_effect(f"{step.command}: {step.ending.value}")


def interrupt(
    stage: Stage, step: Step, topic: str, words: list[str], header: bytes, lines: list[bytes]
) -> tuple[Outcome, int]:
    """Returns the number of lines that the command had taken for certain. The signal comes in the middle of a line."""
    is_waiting = step.rng.random() < 0.5
    whole = step.rng.randint(20, 100) if is_waiting else step.rng.randint(800, 1200)
    first, second = header + b"".join(lines[:10]), b"".join(lines[10:whole]) + lines[whole][:50]
    rest = None if is_waiting else lines[whole][50:] + b"".join(lines[whole + 1 :])
    lingering = ["--linger=500ms"] if step.is_native and is_waiting else []

    has_begun = partial(stage.witness.has_records, topic)
    outcome = stage.feed([*words, *lingering], step.ending, Input(first, second, rest), has_begun)
    stage.history.append(f"the signal came after {whole} lines, while it {'waited' if is_waiting else 'was reading'}")
    return outcome, whole if is_waiting and outcome.code not in REFUSALS else 0


def check_arrivals(form: Format, sent: list[Entry], arrived: list[Entry], outcome: Outcome, accepted: int) -> None:
    expected = Counter((entry.key if form.has_keys else None, entry.value) for entry in sent)
    unexpected = Counter((entry.key, entry.value) for entry in arrived) - expected
    require(not unexpected, f"it wrote what the input does not have: {str(list(unexpected)[:1])[:200]}")
    if form.has_timestamps:
        times = {entry.name: entry.timestamp_ms for entry in sent}
        require(all(times[entry.name] == entry.timestamp_ms for entry in arrived), "it changed a timestamp")

    names = {entry.name for entry in arrived}
    missing, dropped = ({entry.name for entry in part} - names for part in (sent, sent[:accepted]))
    require(outcome.code != 0 or not missing, f"it exits with 0 without {sample(missing)}")
    require(not dropped, f"it had read, but did not flush {sample(dropped)}")


def check_target(stage: Stage, step: Step, topic: str, earlier: list[Entry], arrived: list[Entry]) -> None:
    # Kafka's console producer creates topics, and has the Java client's partitioner.
    if not step.is_native:
        return
    require(Target(step.data) is not Target.MISTYPED or not stage.witness.exists(topic), "it created a mistyped topic")

    homes = {entry.key: entry.partition for entry in earlier}
    strays = {entry.name for entry in arrived if homes.get(entry.key, entry.partition) != entry.partition}
    require(not strays, f"it wrote to another partition than the key's: {sample(strays)}")
    expired = {entry.name for entry in stage.witness.expired(topic, arrived)} if arrived else set()
    require(not expired, f"retention is about to delete {sample(expired)}")


def check_exit(step: Step, outcome: Outcome, arrived: int, sent: int) -> None:
    require_clean_exit(step, outcome)
    if step.ending.is_signal:
        require(arrived < sent, "it ignored the signal")
        has_count = str(arrived) in outcome.errors.replace(",", "")
        require(not step.is_native or (outcome.code == PARTLY and has_count), "it does not say how far it got")
    elif step.ending is Ending.FULL:
        require(outcome.code != 0, "it exits with 0 although its summary was lost")
    elif step.ending is Ending.PLAIN:
        require(outcome.code == 0 or Target(step.data) is not Target.EMPTY, "a harmless write did not succeed")
        # A record that the broker rejects is a failure on the way.
        is_refusal = outcome.code in REFUSALS and Target(step.data) is not Target.NARROW
        require(not (is_refusal and arrived), "it refused, but wrote records")


def play_tombstone(stage: Stage, step: Step) -> None:
    """Deletes a key that librdkafka has placed, and that another producer may have written to a second partition."""
    witness, rng = stage.witness, step.rng
    topic, earlier = prepare(stage, step, Target.KEYED)
    key = rng.choice([key for key in KEYS if any(entry.key == key for entry in earlier)])
    has_option = stage.has("produce", "--tombstone") and rng.random() < 0.7
    if has_option and rng.random() < 0.5:
        stray = witness.invent(1, rng)[0]._replace(key=key, partition=rng.randrange(PARTITIONS))
        earlier += witness.write(topic, [stray])

    null = ["--tombstone"] if has_option else ["--null=NULL", "--value=NULL"]
    outcome = stage.run(["produce", topic, f"--key={key}", *null])
    found = witness.read(topic)

    require(all(entry.key == key and entry.value is None for entry in found if not entry.name), "it wrote another record")
    if outcome.code != 0:
        require(len(found) == len(earlier), "it failed, but wrote records")
        require(not has_option, "it did not delete the key")
        return
    last = {entry.partition: entry for entry in found if entry.key == key}
    alive = sorted(partition for partition, entry in last.items() if entry.value is not None)
    require(not alive, f"it exits with 0, but the key outlives compaction in the partitions {alive}")
    stage.took_effect(f"{step.command}: plain")


def play_generator(stage: Stage, step: Step) -> None:
    witness, topic = stage.witness, stage.new_name("target")
    is_rejected = Target(step.data) is Target.NARROW
    witness.create(topic, {"max.message.bytes": "10"} if is_rejected else None)

    # The rate holds the command for minutes, so the signal always comes before its end.
    amount, rate = (100_000, 200) if step.ending.is_signal else (1 if is_rejected else 50, -1)
    words = [step.command, *GENERATORS[step.command].format(topic, amount, rate).split()]
    outcome = stage.run(words, step.ending, halfway=partial(witness.has_records, topic))
    arrived = sum(witness.oracle.end_offsets(topic))

    require(outcome.code != 0 or arrived == amount, f"it exits with 0, but {arrived} of {amount} records have arrived")
    require_clean_exit(step, outcome)
    require(outcome.code == 0 or is_rejected or step.ending is not Ending.PLAIN, "a harmless write did not succeed")
    stage.took_effect(*[f"{step.command}: {step.ending.value}"] * bool(arrived))
