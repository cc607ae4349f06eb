"""Generates small topics for `grammar`, and the same rows as ordinary tables of SQLite and DuckDB.

The tables have the true type of each field: a time is a time whatever its unit in the record, and `'true'` is true.
"""

import json
import random
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone
from typing import Literal

from tests.suites.sql.messy_data import START, milliseconds
from tests.suites.sql.testbed import Row

Engine = Literal["sqlite", "duckdb"]

KEYS = ("a", "b", "c", "d", "e")
TAGS = ("new", "paid", "sent")
# The times are minutes or years old, so `ago('1h')` gives the same rows whenever a seed runs.
RECENT = datetime.now(UTC).replace(microsecond=0) - timedelta(minutes=1)
OLD_TIMES = tuple(START + timedelta(minutes=minutes) for minutes in (0, 20, 50, 1440, 1500, 500_000))
# The number of each field's units in a second.
UNITS = {"seconds": 1, "millis": 1000, "micros": 1000**2, "nanos": 1000**3}
WINDOW_MS = 3_600_000
TIMES = ("timestamp", *UNITS, "iso")
BOOLEANS = ("ok", "flag", "retry", "answer")
TYPES = {
    **dict.fromkeys(("partition", "offset", "id", "n", "digit"), "BIGINT"),
    **dict.fromkeys(("key", "tag"), "VARCHAR"),
    **dict.fromkeys(TIMES, "TIMESTAMP"),
    **dict.fromkeys(BOOLEANS, "BOOLEAN"),
    "items": "BIGINT[]",
}


@dataclass
class Topic:
    name: str
    partitions: int
    rows: list[Row]

    def latest(self) -> list[Row]:
        last = {row["key"]: row for row in self.rows if row["key"] is not None}
        return [row for row in last.values() if row["id"] is not None]


def generate(name: str, chance: random.Random) -> Topic:
    """Returns a topic whose size is random, because the sizes decide which side of a join is copied."""
    topic = Topic(name, chance.randint(1, 3), [])
    for number in range(chance.randint(3, 14)):
        key = chance.choice((*KEYS, None))
        partition = (KEYS.index(key) if key else number) % topic.partitions
        times = {name: chance.choice((*OLD_TIMES, RECENT, RECENT)) for name in TIMES}
        truths = {name: chance.random() < 0.5 for name in BOOLEANS}
        record = {
            "partition": partition,
            "offset": sum(row["partition"] == partition for row in topic.rows),
            "key": key,
            "timestamp": times.pop("timestamp"),
            "retry": truths.pop("retry"),
        }
        fields = times | truths | {"n": chance.randrange(5), "digit": chance.randrange(3), "tag": chance.choice(TAGS)}
        fields["items"] = [chance.randrange(5) for _ in range(chance.randrange(number == 0, 4))]
        # The first record gives each column its type.
        fields = {name: value for name, value in fields.items() if number == 0 or chance.random() < 0.9}
        is_tombstone = number > 0 and chance.random() < 0.1
        topic.rows.append(dict.fromkeys(TYPES) | record | ({} if is_tombstone else fields | {"id": number}))
    return topic


def record_line(row: Row, chance: random.Random) -> str:
    """Returns a line for `logbus produce --input-format json`."""

    def spelled(name: str) -> object:
        match name, row[name]:
            case _, None:
                return None
            case "iso", time:
                local = time.astimezone(timezone(timedelta(minutes=chance.choice((0, 120, -330)))))
                return chance.choice((local.isoformat(), local.strftime("%Y-%m-%dT%H:%M:%S%z")))
            case _, datetime() as time:
                return milliseconds(time) // 1000 * UNITS[name]
            case "flag" | "retry", truth:
                return chance.choice((str(truth), str(truth).lower()))
            case "answer", truth:
                return "yes" if truth else "no"
            case "digit", digit:
                return str(digit)
        return row[name]

    fields = [name for name in TYPES if name not in ("partition", "offset", "key", "timestamp", "retry")]
    record = {
        "partition": row["partition"],
        "timestamp": milliseconds(row["timestamp"]),
        "key": row["key"],
        "headers": [{"name": "retry", "value": spelled("retry")}],
        "value": None if row["id"] is None else json.dumps({name: spelled(name) for name in fields}),
    }
    return json.dumps(record) + "\n"


def literal(value: object, engine: Engine) -> str:
    match value:
        case None:
            return "NULL"
        case datetime():
            return f"TIMESTAMP '{value.replace(tzinfo=None)}'" if engine == "duckdb" else str(milliseconds(value))
        case list():
            return str(value) if engine == "duckdb" else f"'{value}'"
        case str():
            return f"'{value}'"
    return str(value)


def reference_tables(topic: Topic, engine: Engine) -> str:
    """Returns the statements that create a topic's table, and `latest_` with its last rows."""
    types = TYPES if engine == "duckdb" else TYPES | {"items": "TEXT"}
    columns, script = ", ".join(f'"{name}" {kind}' for name, kind in types.items()), ""
    for table, rows in ((topic.name, topic.rows), (f"latest_{topic.name}", topic.latest())):
        script += f"CREATE TABLE {table} ({columns});\n"
        for row in rows:
            script += f"INSERT INTO {table} VALUES ({', '.join(literal(row[name], engine) for name in TYPES)});\n"
    return script
