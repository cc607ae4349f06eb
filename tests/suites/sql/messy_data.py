"""Generates messy records, and writes them as JSON, Avro and Protobuf and as typed tables for DuckDB.

Both tables have the same fields. `events` is larger than the sample, and its rare fields are only in the middle.
`others` is small, and has them throughout. The second half of each table has the second version of the schema.
"""

import json
import random
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal
from typing import NamedTuple

from tests.suites.sql.testbed import Row

FORMATS = ("json", "avro", "protobuf")
SIZES = {"events": 640, "others": 60}
PARTITIONS = 2
# The rows of `events` that are neither among the first nor the last 100 of their partition.
UNSAMPLED = range(260, 380)
KEYS = (3, 9, 10, 11, 25, 99, 100, 101, 200, 1000, 1024, 20000)
IDS = (7, *(base + step for base in (1234567890123456789, 2**63 - 2, 2**64 - 4) for step in range(4)))
EPOCH, START = datetime(1970, 1, 1, tzinfo=UTC), datetime(2020, 1, 1, tzinfo=UTC)
# Generated times are years away from the clock, so `ago` gives the same rows whenever a seed runs.
FUTURE = datetime(2100, 1, 1, tzinfo=UTC)


class Field(NamedTuple):
    """A column of DuckDB's tables, and where logbus has it."""

    name: str
    type: str
    # The path in the value. The key, the timestamp and headers have an `expression` instead.
    path: str = ""
    expression: str = ""
    # The formats in which it is text, or partly text. There it gets its type only in a comparison.
    text_in: tuple[str, ...] = ()
    # Whether older records have it only through the newer schema, as a default or under an alias.
    is_resolved: bool = False
    is_rare: bool = False


FIELDS = (
    Field("key", "BIGINT", expression="{}key", text_in=("json", "protobuf")),
    Field("timestamp", "TIMESTAMP", expression="{}timestamp"),
    Field("retries", "BIGINT", expression="{}headers ->> 'retries'", text_in=FORMATS),
    Field("account", "BIGINT", "account"),
    Field("quantity", "BIGINT", "quantity"),
    Field("score", "DOUBLE", "score"),
    Field("paid", "BOOLEAN", "paid"),
    Field("status", "VARCHAR", "status"),
    Field("ref", "HUGEINT", "ref"),
    Field("total", "DECIMAL(19, 2)", "total"),
    Field("day", "DATE", "day", text_in=("json", "protobuf")),
    Field("sent", "TIMESTAMP", "sent", text_in=("json",)),
    Field("created", "TIMESTAMP", "created", text_in=FORMATS),
    Field("width", "BIGINT", "width"),
    Field("mixed", "DOUBLE", "mixed", text_in=FORMATS),
    Field("code", "BIGINT", "code", is_rare=True),
    Field("currency", "VARCHAR", "currency", is_resolved=True),
    Field("remark", "VARCHAR", "remark", is_resolved=True),
    Field("price", "DECIMAL(9, 2)", "detail.price"),
    Field("seen", "TIMESTAMP", "detail.seen", text_in=("json",)),
    Field("due", "DATE", "detail.due", text_in=("json", "protobuf")),
    Field("trace", "HUGEINT", "detail.inner.trace"),
)


def generate(table: str, chance: random.Random) -> list[Row]:
    """Returns the rows with their proper types. `junk` has numbers and words, and thus no such type."""

    def time() -> datetime:
        base = FUTURE if chance.random() < 0.2 else START
        return base + timedelta(days=chance.randrange(0, 700, 70), milliseconds=chance.choice((0, 1, 45_296_789)))

    def value(number: int) -> Row:
        is_new, is_unsampled = number >= SIZES[table] // 2, table == "others" or number in UNSAMPLED
        nullable: Row = {
            "status": chance.choice(("new", "paid", "Paid", "sent", "é", "")),
            "width": chance.choice((5, 40, 300, 2**31 + 5, -7)),
            "code": chance.choice((200, 404, 503, 1000)) if is_unsampled else None,
        }
        detail: Row = {
            "price": Decimal(chance.choice((950, 2000, 15000, 10, -325, 99999, 10000))).scaleb(-2),
            "seen": time(),
            "due": time().date(),
            "trace": chance.choice(IDS),
        }
        return {
            "account": chance.choice((*KEYS, 4, 77)),
            "quantity": chance.randrange(-3, 30) + (2**40 if is_new and chance.random() < 0.1 else 0),
            "score": chance.randrange(-20, 120) + (chance.randrange(4) / 4 if is_unsampled else 0.0),
            "paid": chance.random() < 0.5,
            "ref": chance.choice(IDS),
            "total": Decimal(chance.choice((5, 1999, *range(1234567890123456787, 1234567890123456791)))).scaleb(-2),
            "day": time().date(),
            "sent": time(),
            "created": time(),
            "mixed": chance.choice((2.0, 9.0, 9.5, 10.0, 100.0, -1.25)),
            "junk": "n/a" if number % 5 == 0 else number,
            "currency": chance.choice(("EUR", "USD", "NOK")) if is_new else None,
            "remark": chance.choice(("gift", "rush", "late")),
            **{name: each if chance.random() < 0.85 else None for name, each in nullable.items()},
            **(detail if chance.random() < 0.9 else dict.fromkeys(detail)),
        }

    rows = []
    for number in range(SIZES[table]):
        # Alternating partitions keep the middle rows in the middle of each.
        key = chance.choice([key for key in KEYS if key % PARTITIONS == number % PARTITIONS])
        record = {"key": key, "timestamp": START + timedelta(hours=number), "retries": chance.choice((0, 1, 2, 3, 10))}
        is_deleted = chance.random() < 0.05 or number == SIZES[table] - 1
        rows.append(record | {"deleted": is_deleted} | ({} if is_deleted else value(number)))
    return rows


def milliseconds(time: date) -> int:
    instant = time if isinstance(time, datetime) else datetime(time.year, time.month, time.day, tzinfo=UTC)
    return (instant - EPOCH) // timedelta(milliseconds=1)


def iso(time: datetime) -> str:
    return time.isoformat(timespec="milliseconds").replace("+00:00", "Z")


def literal(value: object) -> str:
    """Returns a value in DuckDB's SQL."""
    match value:
        case None:
            return "NULL"
        case datetime():
            return f"TIMESTAMP '{value.replace(tzinfo=None)}'"
        case date():
            return f"DATE '{value}'"
        case str():
            return f"'{value}'"
    return str(value)


def reference_table(name: str, rows: list[Row], encoding: str) -> str:
    """Returns the statements that create a table and its last rows in DuckDB."""

    def cells(row: Row) -> str:
        if encoding == "avro" and not row["deleted"]:
            row = row | {"currency": row["currency"] or "EUR"}
        # As text, because DuckDB would give all rows of a VALUES list a common type first.
        texts = (row.get(field.name) for field in FIELDS)
        plain = (value.replace(tzinfo=None) if isinstance(value, datetime) else value for value in texts)
        return ", ".join([*("NULL" if value is None else f"'{value}'" for value in plain), str(row["deleted"])])

    columns = ", ".join(f'"{field.name}" {field.type}' for field in FIELDS)
    return f"""CREATE TABLE {name} ({columns}, deleted BOOLEAN);
        INSERT INTO {name} VALUES {", ".join(f"({cells(row)})" for row in rows)};
        CREATE TABLE latest_{name} AS
            FROM {name} QUALIFY row_number() OVER (PARTITION BY key ORDER BY "timestamp" DESC) = 1 AND NOT deleted;
    """


def avro_schema(is_new: bool) -> str:
    def record(name: str, types: Row, options: dict[str, Row]) -> Row:
        fields = [{"name": field, "type": kind, **options.get(field, {})} for field, kind in types.items()]
        return {"type": "record", "name": name, "fields": fields}

    def decimal(precision: int, scale: int) -> Row:
        return {"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale}

    day = {"type": "int", "logicalType": "date"}
    millis, micros = ({"type": "long", "logicalType": f"timestamp-{unit}"} for unit in ("millis", "micros"))
    inner = record("Inner", {"trace": decimal(20, 0)}, {})
    types = {
        "account": "int",
        "quantity": "long" if is_new else "int",
        "score": "double",
        "paid": "boolean",
        "status": ["null", "string"],
        "ref": decimal(20, 0),
        "total": decimal(19, 2),
        "day": day,
        "sent": millis,
        "created": "string",
        "width": ["null", "int", "long"],
        "mixed": ["long", "double", "string"],
        "junk": ["long", "string"],
        "code": ["null", "int"],
        "detail": ["null", record("Detail", {"price": decimal(9, 2), "seen": micros, "due": day, "inner": inner}, {})],
        **({"currency": "string", "remark": "string"} if is_new else {"note": "string"}),
    }
    return json.dumps(record("Event", types, {"currency": {"default": "EUR"}, "remark": {"aliases": ["note"]}}))


def protobuf_schema(is_new: bool) -> str:
    return f"""syntax = "proto3";
        import "confluent/type/decimal.proto";
        import "google/protobuf/struct.proto";
        import "google/protobuf/timestamp.proto";
        message Event {{
            message Inner {{ fixed64 trace = 1; }}
            message Detail {{
                confluent.type.Decimal price = 1; google.protobuf.Timestamp seen = 2; string due = 3; Inner inner = 4;
            }}
            int32 account = 1; {"int64" if is_new else "int32"} quantity = 2; double score = 3; bool paid = 4;
            optional string status = 5; uint64 ref = 6; confluent.type.Decimal total = 7; string day = 8;
            google.protobuf.Timestamp sent = 9; string created = 10; optional sint64 width = 11;
            google.protobuf.Value mixed = 12; google.protobuf.Value junk = 13; optional int32 code = 14;
            Detail detail = 15; string remark = 16; {"optional string currency = 17;" if is_new else ""}
        }}"""


def to_json(value: object, quotes_decimals: bool) -> str:
    """Writes JSON with all digits of decimals."""
    match value:
        case dict():
            return "{" + ",".join(f'"{name}":{to_json(each, quotes_decimals)}' for name, each in value.items()) + "}"
        case Decimal():
            return f'"{value}"' if quotes_decimals else str(value)
        case datetime():
            return f'"{iso(value)}"'
        case date():
            return f'"{value}"'
        case float() if value.is_integer():
            return str(int(value))
    return json.dumps(value)


def record_line(row: Row, encoding: str, is_new: bool, chance: random.Random) -> str:
    """Returns a line for `logbus produce --input-format json`."""
    value = None
    if not row["deleted"]:
        fields = {field.path: row[field.name] for field in FIELDS if field.path and "." not in field.path}
        zone = timezone(timedelta(minutes=chance.choice((0, 120, -330))))
        fields["created"] = iso(row["created"].astimezone(zone))
        fields["mixed"] = chance.choice((row["mixed"], to_json(row["mixed"], False)))
        fields["junk"], fields["detail"] = row["junk"], None
        if row["price"] is not None:
            trace = Decimal(row["trace"]) if encoding == "avro" else row["trace"]
            fields["detail"] = {name: row[name] for name in ("price", "seen", "due")} | {"inner": {"trace": trace}}
        if encoding == "avro":
            fields["ref"] = Decimal(row["ref"])
            if row["width"] is not None and chance.random() < 0.5:
                fields["width"] = {"long": row["width"]}
            if not is_new:
                fields["note"] = fields.pop("remark")
                del fields["currency"]
        else:
            fields = {name: each for name, each in fields.items() if each is not None}
        value = to_json(fields, encoding != "json")
    headers = [{"name": "retries", "value": str(row["retries"])}]
    record = {"partition": row["key"] % PARTITIONS, "timestamp": milliseconds(row["timestamp"]), "headers": headers}
    key = row["key"] if encoding == "avro" else str(row["key"])
    # A string is written as it is, and anything else is encoded.
    text = json.dumps(value) if encoding == "json" or value is None else value
    return f'{json.dumps(record | {"key": key})[:-1]}, "value": {text}}}\n'
