"""The options that select records, with what each one means."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from random import Random
from typing import NamedTuple

from .planted import COLORS, KEYS, PARTITIONS, Entry, Source


class Filter(NamedTuple):
    # The options that mean this, of which a command has at most one, and their value.
    options: tuple[str, ...]
    value: str
    sql: str
    selects: Callable[[Entry], bool]

    def words(self, has_option: Callable[[str], bool]) -> list[str]:
        return [f"{option}={self.value}" for option in self.options if has_option(option)][:1]


def rfc3339(timestamp_ms: int) -> str:
    return datetime.fromtimestamp(timestamp_ms // 1000, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def since(start_ms: int) -> Filter:
    text = rfc3339(start_ms)
    return Filter(("--since", "--from"), text, f"timestamp >= '{text}'", lambda entry: entry.timestamp_ms >= start_ms)


def until(end_ms: int) -> Filter:
    text = rfc3339(end_ms)
    return Filter(("--until",), text, f"timestamp < '{text}'", lambda entry: entry.timestamp_ms < end_ms)


def time_range(source: Source, rng: Random) -> tuple[Filter, Filter]:
    """Both bounds are timestamps of records, so that an error of one record shows."""
    times = sorted(entry.timestamp_ms for entry in source.entries)
    middle = len(times) // 2
    return since(rng.choice(times[:middle])), until(rng.choice(times[middle:]))


def partition(rng: Random) -> Filter:
    index = rng.randrange(PARTITIONS)
    return Filter(("--partitions",), str(index), f"partition = {index}", lambda entry: entry.partition == index)


def searches(rng: Random) -> Iterator[Filter]:
    """Yields the filters that look into a record."""
    key, color, amount = rng.choice(KEYS), rng.choice(COLORS), rng.randrange(20, 80)
    yield Filter(("--key",), key, f"key = '{key}'", lambda entry: entry.key == key)
    yield Filter(("--header",), f"color={color}", "", lambda entry: entry.color == color)
    yield Filter(("--field",), f"amount>{amount}", f"amount > {amount}", lambda entry: entry.amount > amount)
    yield Filter(("--grep",), "[0-4]x", "value REGEXP '[0-4]x'", lambda entry: entry.name[-2] in "01234")
