"""A grammar of queries over the topics of `grammar_data`, each in the SQL of logbus, SQLite and DuckDB."""

import random
import re
from collections.abc import Callable, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from tests.suites.sql.grammar_data import KEYS, OLD_TIMES, RECENT, TAGS, UNITS, WINDOW_MS, Topic, literal
from tests.suites.sql.messy_data import iso, milliseconds

OPERATORS = ("=", "<>", "<", "<=", ">", ">=")
JOINS = ("JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN")
MAX_DEPTH = 2
# The things that logbus may refuse, each with a part of its error. It must answer everything else.
REFUSALS = {
    "time in seconds": "looks like seconds",
    "time in micros": "too large for a time",
    "time in nanos": "too large for a time",
    "seconds against milliseconds": "too large for a time in seconds",
    "word as condition": "is used as a condition",
    "date in another format": "is not a time in ISO 8601",
}
# Every run must have a right answer with rows for each of these.
# DuckDB 2.0.1 can return wrong rows for these, so only SQLite checks them.
SUBQUERY_IN_OUTER_JOIN = "subquery in an outer join"
FEATURES = (
    *JOINS,
    *("CROSS JOIN", "comma join", "USING", "NATURAL", "nested join", "json_each", "LEFT JOIN json_each"),
    *("latest", "tumble", "derived table", "LIMIT", "UNION ALL", "WITH", "compound", "--follow"),
    *("EXISTS", "IN subquery", "scalar subquery", "WHERE", "ON", "HAVING", "FILTER", "CASE", "iif", "OVER"),
    *("position", "time", "converted time", "date function", "text as condition", "IS TRUE"),
    "position of an earlier table in an outer join",
    SUBQUERY_IN_OUTER_JOIN,
)


class Query(NamedTuple):
    logbus: str
    sqlite: str
    duckdb: str
    features: frozenset[str]


def dialects(logbus: str, sqlite: str, duckdb: str | None = None) -> str:
    """Marks a part in which the engines differ. Such parts can nest."""
    return f"«{logbus}¦{sqlite}¦{sqlite if duckdb is None else duckdb}»"


def render(sql: str, dialect: int) -> str:
    while "«" in sql:
        sql = re.sub("«([^«»]*)»", lambda part: part[1].split("¦")[dialect], sql)
    return sql


class Generator:
    """A scope is a list of aliases. Those of topics start with `t`, and those of `json_each` with `j`."""

    def __init__(self, topics: list[Topic], chance: random.Random) -> None:
        self.topics, self.chance = topics, chance
        self.features: set[str] = set()
        self.definitions: list[str] = []
        self.aliases = self.depth = 0

    def query(self) -> Query:
        self.features, self.definitions, self.aliases = set(), [], 0
        shapes = {self.rows: 12, self.groups: 4, self.ranks: 1, self.compound: 1, self.natural: 1, self.follow: 1}
        sql = self.weighted(shapes)()
        if self.definitions:
            sql = f"WITH {', '.join(self.definitions)} {sql}"
        return Query(render(sql, 0), render(sql, 1), render(sql, 2), frozenset(self.features))

    def weighted(self, choices: dict[Callable[..., str], int]) -> Callable[..., str]:
        return self.chance.choices(list(choices), list(choices.values()))[0]

    def pick(self, *ways: str) -> str:
        return self.chance.choice(ways)

    def uses(self, feature: str, sql: str) -> str:
        self.features.add(feature)
        return sql

    def alias(self, prefix: str = "t") -> str:
        self.aliases += 1
        return f"{prefix}{self.aliases}"

    def topic(self) -> str:
        return self.chance.choice(self.topics).name

    def record(self, scope: Sequence[str]) -> str:
        return self.pick(*(alias for alias in scope if alias.startswith("t")))

    # Values

    def field(self, alias: str, name: str) -> str:
        column = f"{alias}.{name}"
        if name == "retry":
            return dialects(f"({alias}.headers ->> 'retry')", column)
        return dialects(self.pick(column, column, f"({alias}.value ->> '{name}')"), column)

    def number(self, scope: Sequence[str]) -> str:
        alias, name = self.pick(*scope), self.pick("n", "n", "id", '"offset"', '"partition"')
        if alias.startswith("j"):
            return f"{alias}.value"
        return f"{alias}.{name}" if name.startswith('"') else self.field(alias, name)

    def instant(self, as_text: bool = True) -> str:
        """Returns a constant time."""
        if self.chance.random() < 0.3:
            return self.time_as("ago('1h')", RECENT - timedelta(hours=1))
        time = self.chance.choice(OLD_TIMES)
        spellings = [f"epoch_ms('{iso(time)}')", *([f"'{iso(time)}'", str(milliseconds(time))] if as_text else [])]
        return self.time_as(self.pick(*spellings), time)

    def time_as(self, logbus: str, time: datetime) -> str:
        return dialects(logbus, literal(time, "sqlite"), literal(time, "duckdb"))

    def time_field(self, alias: str) -> str:
        """Returns a time that has no declared type, with or without the conversion that its unit needs."""
        name = self.pick("millis", "iso", *UNITS)
        field, column = self.field(alias, name), f"{alias}.{name}"
        if name in ("millis", "iso"):
            return field
        if self.chance.random() < 0.75:
            scale = "* 1000" if name == "seconds" else f"/ {UNITS[name] // 1000}"
            return self.uses("converted time", dialects(f"{field} {scale}", column))
        ways = (field, field, f"{field} + 0", f"CAST({field} AS TIMESTAMP)")
        return self.uses(f"time in {name}", dialects(self.pick(*ways), column))

    # Conditions

    def condition(self, scope: Sequence[str]) -> str:
        choices = {self.position: 6, self.comparison: 4, self.time: 3, self.truth: 3}
        if self.depth < MAX_DEPTH:
            choices |= {self.combination: 5, self.subquery: 2}
        self.depth += 1
        sql = self.weighted(choices)(scope)
        self.depth -= 1
        return sql

    def against(self, left: str, value: Callable[[], str]) -> str:
        operator, negation = self.pick(*OPERATORS), self.pick("", "", "", "NOT ")
        return self.pick(
            *[f"{left} {operator} {value()}"] * 4,
            f"{value()} {operator} {left}",
            f"{left} {negation}BETWEEN {value()} AND {value()}",
            f"{left} {negation}IN ({value()}, {value()})",
        )

    def position(self, scope: Sequence[str]) -> str:
        """Returns a condition that can limit a fetch."""
        alias, name = self.record(scope), self.pick("partition", "offset", "offset", "timestamp")
        numbers = ("0", "1", "1", "2", "2", "3", "5", "1.5", "-1", "(1 + 1)", "NULL")
        value = self.instant if name == "timestamp" else lambda: self.pick(*numbers)
        return self.uses("position", self.against(f'{alias}."{name}"', value))

    def comparison(self, scope: Sequence[str]) -> str:
        alias = self.record(scope)
        return self.pick(
            self.against(self.number(scope), lambda: str(self.chance.randrange(5))),
            self.against(self.field(alias, "digit"), lambda: str(self.chance.randrange(3))),
            f"{self.number(scope)} {self.pick(*OPERATORS)} {self.number(scope)}",
            f"{alias}.key {self.pick(*OPERATORS)} '{self.pick(*KEYS)}'",
            f"{self.field(alias, 'tag')} {self.pick('=', '<>')} '{self.pick(*TAGS)}'",
            f'{alias}."{self.pick("key", "n", "offset")}" IS {self.pick("", "NOT ")}NULL',
        )

    def time(self, scope: Sequence[str]) -> str:
        alias, operator, draw = self.record(scope), self.pick(*OPERATORS), self.chance.random()
        if draw < 0.4:
            return self.uses("time", self.against(self.time_field(alias), lambda: self.instant(as_text=False)))
        if draw < 0.65:
            return self.uses("time", f'{self.time_field(alias)} {operator} {self.record(scope)}."timestamp"')
        if draw < 0.75:
            # The difference is a duration, although its size is that of a time in seconds.
            plain = f'{alias}."timestamp" - {alias}.millis'
            difference = dialects(plain, plain, f'epoch_ms({alias}."timestamp") - epoch_ms({alias}.millis)')
            return self.uses("time", f"{difference} {operator} {self.pick('0', '86400000', '2592000000')}")
        if draw < 0.85:
            column = f"{alias}.iso"
            day = dialects(f"date({column})", f"date({column} / 1000, 'unixepoch')", f"{column}::DATE")
            return self.uses("date function", f"{day} {operator} '2020-01-02'")
        time = self.chance.choice(OLD_TIMES)
        if draw < 0.95:
            name = self.pick("seconds", "seconds", "millis")
            sql = f"{self.field(alias, name)} {operator} " + self.time_as(f"unixepoch('{iso(time)}')", time)
            return self.uses("time" if name == "seconds" else "seconds against milliseconds", sql)
        date = self.time_as("'01/02/2020'", OLD_TIMES[3])
        return self.uses("date in another format", f"{alias}.iso {self.pick('<', '>=')} {date}")

    def truth(self, scope: Sequence[str]) -> str:
        """Returns a value that is a condition by itself."""
        name = self.pick("ok", "n", "answer", *["flag", "retry", "digit"] * 3)
        sql = self.field(self.record(scope), name)
        if name not in ("ok", "n"):
            self.features.add("word as condition" if name == "answer" else "text as condition")
        if self.chance.random() < 0.3:
            return self.uses("IS TRUE", f"{sql} IS {self.pick('', 'NOT ')}{self.pick('TRUE', 'FALSE')}")
        return self.pick(sql, sql, f"NOT {sql}")

    def combination(self, scope: Sequence[str]) -> str:
        left, draw = self.condition(scope), self.chance.random()
        if draw < 0.1:
            return f"NOT ({left})"
        if draw < 0.2:
            return f"{self.choice(scope, left)} = 1"
        return f"({left} {self.pick('AND', 'AND', 'OR')} {self.condition(scope)})"

    def choice(self, scope: Sequence[str], condition: str) -> str:
        results = f"1, {self.number(scope)}"
        if self.chance.random() < 0.5:
            return self.uses("iif", f"{dialects('iif', 'iif', 'if')}({condition}, {results})")
        return self.uses("CASE", f"CASE WHEN {condition} THEN {results.replace(', ', ' ELSE ', 1)} END")

    def subquery(self, scope: Sequence[str]) -> str:
        tables, inner = self.tables(self.chance.choice((1, 1, 2)))
        negation, draw = self.pick("", "NOT "), self.chance.random()
        if draw < 0.4:
            condition = f"{self.link(scope, inner)} AND {self.condition([*scope, *inner])}"
            return self.uses("EXISTS", f"{negation}EXISTS (SELECT 1 FROM {tables} WHERE {condition})")
        if draw < 0.7:
            select = f"SELECT {self.number(inner)} FROM {tables}{self.where(inner)}"
            return self.uses("IN subquery", f"{self.number(scope)} {negation}IN ({select})")
        where = f" WHERE {self.link(scope, inner)}" if self.chance.random() < 0.5 else self.where(inner)
        select = f"SELECT {self.pick('min', 'max', 'count')}({self.number(inner)}) FROM {tables}{where}"
        return self.uses("scalar subquery", f"{self.number(scope)} {self.pick(*OPERATORS)} ({select})")

    def where(self, scope: Sequence[str], share: float = 0.5) -> str:
        return self.uses("WHERE", f" WHERE {self.condition(scope)}") if self.chance.random() < share else ""

    # Tables

    def table(self) -> tuple[str, str]:
        """Returns a table with the columns of a topic, and its alias."""
        alias, topic, draw = self.alias(), self.topic(), self.chance.random()
        if draw < 0.1:
            sql = self.uses("latest", dialects(f"latest('{topic}')", f"latest_{topic}"))
        elif draw < 0.25 and self.depth < MAX_DEPTH:
            sql = self.derived()
        else:
            sql = topic
        return f"{sql} {alias}", alias

    def derived(self) -> str:
        def select() -> str:
            table, alias = self.table()
            return f"SELECT * FROM {table}{self.where([alias], 0.8)}"

        self.depth += 1
        sql, draw = select(), self.chance.random()
        if draw < 0.2:
            sql += self.uses("UNION ALL", f" UNION ALL {select()}")
        elif draw < 0.4 and "UNION" not in sql:
            sql += self.uses("LIMIT", ' ORDER BY "offset", "partition" LIMIT 4')
        self.depth -= 1
        if self.chance.random() < 0.6:
            return self.uses("derived table", f"({sql})")
        name = self.alias("c")
        self.definitions.append(f"{name} AS {self.pick('', 'MATERIALIZED ', 'NOT MATERIALIZED ')}({sql})")
        return self.uses("WITH", name)

    def link(self, left: Sequence[str], right: Sequence[str]) -> str:
        """Returns a condition between two sides of a join."""
        ours, theirs, draw = self.record(left), self.record(right), self.chance.random()
        if draw < 0.1:
            return f'{self.time_field(ours)} = {theirs}."timestamp"'
        if draw < 0.5:
            return f"{self.number(left)} {self.pick('=', '=', '=', '<', '>=')} {self.number(right)}"
        name = self.pick("key", "key", "tag", "timestamp", "offset", "iso")
        return f'{theirs}."{name}" = {ours}."{name}"'

    def on(self, join: str, left: Sequence[str], right: Sequence[str]) -> str:
        parts = [self.link(left, right)] if self.chance.random() < 0.85 and right[0].startswith("t") else []
        if join != "JOIN" and self.chance.random() < 0.3:
            parts.append(self.uses("position of an earlier table in an outer join", self.position(left)))
        if not parts or self.chance.random() < 0.5:
            parts.append(self.condition([*left, *right]))
        if join != "JOIN" and "SELECT" in parts[-1]:
            self.features.add(SUBQUERY_IN_OUTER_JOIN)
        return self.uses("ON", f" ON {' AND '.join(parts)}")

    def items(self, scope: list[str]) -> str:
        """Returns a join with the items of an array, and adds them to the scope."""
        alias, array = self.alias("j"), f"{self.record(scope)}.items"
        each = f"json_each({array}) {alias}"
        table = dialects(each, each, f"unnest({array}) {alias}(value)")
        join = self.pick("JOIN", "LEFT JOIN", "LEFT JOIN")
        sql = f" {join} {table}{self.on(join, scope, [alias])}"
        scope.append(alias)
        return self.uses("json_each" if join == "JOIN" else "LEFT JOIN json_each", sql)

    def tables(self, count: int) -> tuple[str, list[str]]:
        """Returns a FROM clause and its scope."""
        sql, first = self.table()
        scope = [first]
        for number in range(1, count):
            join, draw = self.pick(*JOINS), self.chance.random()
            if draw < 0.15:
                sql += self.items(scope)
                continue
            table, alias = self.table()
            right = [alias]
            if draw < 0.2:
                sql += self.uses("CROSS JOIN", f" CROSS JOIN {table}")
            elif draw < 0.25 and number == count - 1:
                # The engines differ in the precedence of a comma before another join.
                sql += self.uses("comma join", f", {table}")
            elif draw < 0.35 and number == 1:
                columns = self.pick("key", "n", '"offset"', 'key, "partition"')
                sql += self.uses("USING", self.uses(join, f" {join} {table} USING ({columns})"))
            else:
                if draw > 0.93:
                    (other, other_alias), inner = self.table(), self.pick(*JOINS)
                    table = self.uses("nested join", f"({table} {inner} {other}{self.on(inner, right, [other_alias])})")
                    right.append(other_alias)
                sql += self.uses(join, f" {join} {table}{self.on(join, scope, right)}")
            scope += right
        return sql, scope

    def any_tables(self) -> tuple[str, list[str]]:
        return self.tables(self.chance.choice((1, 2, 2, 2, 3)))

    # Statements

    def select(self, columns: Sequence[str]) -> str:
        return "SELECT " + ", ".join(f"{column} AS c{number}" for number, column in enumerate(columns))

    def identifiers(self, scope: Sequence[str]) -> list[str]:
        names = {"t": ('"partition"', '"offset"'), "j": ("value",)}
        return [f"{alias}.{name}" for alias in scope for name in names[alias[0]]]

    def rows(self) -> str:
        tables, scope = self.any_tables()
        columns = self.identifiers(scope)
        if self.chance.random() < 0.2:
            columns.append(self.choice(scope, self.condition(scope)))
        return f"{self.select(columns)} FROM {tables}{self.where(scope)}"

    def groups(self) -> str:
        if self.chance.random() < 0.25:
            tables, scope, key = self.windows()
        else:
            tables, scope = self.any_tables()
            key = f'{self.record(scope)}."{self.pick("key", "partition", "tag", "n")}"'
        columns = [key, "count(*)", f"{self.pick('sum', 'min', 'count')}({self.number(scope)})"]
        if self.chance.random() < 0.5:
            columns.append(self.uses("FILTER", f"count(*) FILTER (WHERE {self.condition(scope)})"))
        sql = f"{self.select(columns)} FROM {tables}{self.where(scope)} GROUP BY {key}"
        if self.chance.random() < 0.5:
            return sql
        alias, draw = self.record(scope), self.chance.random()
        if draw < 0.3:
            having = self.against(f'max({alias}."offset")', lambda: str(self.chance.randrange(4)))
        elif draw < 0.6:
            having = self.uses("text as condition", f"max({self.field(alias, 'digit')})")
        else:
            having = f"max({self.time_field(alias)}) {self.pick(*OPERATORS)} {self.instant(as_text=False)}"
        return self.uses("HAVING", f"{sql} HAVING {having}")

    def windows(self) -> tuple[str, list[str], str]:
        """Returns a table with windows, its scope, and the start of a window in milliseconds."""
        alias, topic, name = self.alias(), self.topic(), self.pick("timestamp", "iso", "millis", *UNITS)
        if name in UNITS and name != "millis":
            self.features.add(f"time in {name}")
        time = f'{alias}."{name}"'
        start = (
            f"{alias}.window_start",
            f"{time} / {WINDOW_MS} * {WINDOW_MS}",
            f"epoch_ms(date_trunc('hour', {time}))",
        )
        table = dialects(f"tumble('{topic}', '1h', time => '{name}')", topic)
        return self.uses("tumble", f"{table} {alias}"), [alias], dialects(*start)

    def ranks(self) -> str:
        tables, scope = self.any_tables()
        over = f"OVER (PARTITION BY {self.record(scope)}.key ORDER BY {self.number(scope)})"
        columns = [*self.identifiers(scope), f"rank() {over}", f"count(*) FILTER (WHERE {self.truth(scope)}) {over}"]
        return self.uses("OVER", f"{self.select(columns)} FROM {tables}{self.where(scope)}")

    def compound(self) -> str:
        def part() -> str:
            tables, scope = self.tables(self.chance.choice((1, 2)))
            columns = [f"{self.record(scope)}.key", self.number(scope)]
            return f"{self.select(columns)} FROM {tables}{self.where(scope, 0.8)}"

        return self.uses("compound", f"{part()} {self.pick('UNION', 'UNION ALL', 'INTERSECT', 'EXCEPT')} {part()}")

    def natural(self) -> str:
        def side(name: str) -> str:
            table, alias = self.table()
            return f'(SELECT {alias}.id AS {name}, {alias}."offset" FROM {table}{self.where([alias])}) {name}_side'

        where = self.pick("", " WHERE " + self.against('"offset"', lambda: str(self.chance.randrange(4))))
        tables = f"{side('l')} NATURAL {self.pick(*JOINS)} {side('r')}"
        return self.uses("NATURAL", f"""{self.select(["l", "r", '"offset"'])} FROM {tables}{where}""")

    def follow(self) -> str:
        """Returns a query that can run continuously: it has one topic and no subquery."""
        scope = [self.alias()]
        self.depth = MAX_DEPTH
        tables = f"{self.topic()} {scope[0]}" + (self.items(scope) if self.chance.random() < 0.7 else "")
        sql = f"{self.select(self.identifiers(scope))} FROM {tables}{self.where(scope)}"
        self.depth = 0
        return self.uses("--follow", sql)
