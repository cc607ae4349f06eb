"""Generates queries over the tables of `messy_data`, each in the SQL of logbus and of DuckDB."""

import random
import re
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from typing import Literal, NamedTuple

from tests.suites.sql.messy_data import FIELDS, Field, iso, literal, milliseconds
from tests.suites.sql.testbed import Row

# How a column of a result is compared. Sums and averages are floating-point numbers.
Kind = Literal["number", "approximate", "time", "text"]
OPERATORS = ("=", "<>", "<", "<=", ">", ">=")
IDS = ("HUGEINT", "DECIMAL(19, 2)")


class Query(NamedTuple):
    encoding: str
    shape: str
    sql: str
    # DuckDB's query, or None if the data has no answer and logbus must fail.
    reference: str | None
    kinds: tuple[Kind, ...]
    is_ordered: bool
    # Whether it names a column that the sample lacks, so that an error is as good as the rows.
    may_fail: bool


class Term(NamedTuple):
    sql: str
    field: Field
    is_text: bool


class Draft(NamedTuple):
    sql: str
    kinds: tuple[Kind, ...]
    is_ordered: bool = False
    may_fail: bool = False
    must_fail: bool = False


def either(ours: str, theirs: str) -> str:
    """Marks a part of a query in which logbus and DuckDB differ."""
    return f"«{ours}¦{theirs}»"


def kind(field: Field) -> Kind:
    return "time" if field.type in ("TIMESTAMP", "DATE") else "text" if field.type == "VARCHAR" else "number"


def family(field: Field) -> str:
    """Returns a name that fields share if comparing them is exact in DuckDB."""
    return field.type if field.type in (*IDS, "BOOLEAN") else kind(field)


def named(name: str) -> Field:
    return next(field for field in FIELDS if field.name == name)


class Generator:
    """In each query, `e` is `events` or its last rows, and `o` the same of `others`."""

    def __init__(self, encoding: str, events: list[Row], chance: random.Random) -> None:
        self.encoding, self.events, self.chance = encoding, events, chance

    def query(self) -> Query:
        shapes: dict[Callable[[], Draft], int] = {
            self.filter: 6,
            self.order: 2,
            self.aggregate: 3,
            self.group: 3,
            self.distinct: 1,
            self.derived: 3,
            self.subquery: 3,
            self.join: 3,
            self.unsampled: 1,
            self.junk: 1,
        }
        (shape,) = self.chance.choices(list(shapes), list(shapes.values()))
        draft = shape()
        ours, theirs = (re.sub("«(.*?)¦(.*?)»", side, draft.sql) for side in (r"\1", r"\2"))
        reference = None if draft.must_fail else theirs
        return Query(self.encoding, shape.__name__, ours, reference, draft.kinds, draft.is_ordered, draft.may_fail)

    def table(self, name: str = "events") -> str:
        topic = f"{name}_{self.encoding}"
        return (
            f"{either(f'''latest('{topic}')''', f'latest_{topic}') if self.chance.random() < 0.25 else topic} {name[0]}"
        )

    def term(self, field: Field, alias: str = "e") -> Term:
        """Returns one of the ways to read a field."""
        first, *rest = field.path.split(".")
        ways = [field.expression.format(f"{alias}.")] if field.expression else []
        if field.path and not field.is_resolved:
            ways.append(f"{alias}.value ->> '$.{field.path}'")
        if rest:
            steps = "".join(f" -> '{step}'" for step in rest[:-1])
            ways.append(f"{alias}.{first}{steps} ->> '{rest[-1]}'")
        elif field.path and not (field.is_rare and self.encoding == "json" and alias == "e"):
            ways += [f"{alias}.{first}"] * 2
        sql = either(self.chance.choice(ways), f'{alias}."{field.name}"')
        return Term(sql, field, self.encoding in field.text_in)

    def any_term(self, alias: str = "e") -> Term:
        return self.term(self.chance.choice(FIELDS), alias)

    def typed_term(self, alias: str = "e", like: Field | None = None) -> Term:
        """Returns a term that has its type without a comparison, so it can be selected, grouped and sorted."""
        typed = [field for field in FIELDS if self.encoding not in field.text_in]
        return self.term(self.chance.choice([f for f in typed if like is None or family(f) == family(like)]), alias)

    def value(self, term: Term) -> str:
        """Returns a literal that some record has, or a relative time."""
        value = self.chance.choice(
            [row[term.field.name] for row in self.events if row.get(term.field.name) is not None]
        )
        if not isinstance(value, date):
            return literal(value)
        text = iso(value) if isinstance(value, datetime) else str(value)
        ways = [either(f"epoch_ms('{text}')", literal(value))] * 2
        ways.append(either("ago('1h')", literal(datetime.now(UTC) - timedelta(hours=1))))
        # Text compared with text is not converted, and neither is a date compared with a bare number.
        if not term.is_text:
            ways.append(either(f"'{text}'", literal(value)))
        if not term.is_text and isinstance(value, datetime):
            ways.append(either(str(milliseconds(value)), literal(value)))
        return self.chance.choice(ways)

    def comparison(self, term: Term) -> str:
        operator, negation = self.chance.choice(OPERATORS), self.chance.choice(("", "", "NOT "))
        ways = [
            *[f"{term.sql} {operator} {self.value(term)}"] * 4,
            f"{self.value(term)} {operator} {term.sql}",
            *[f"{term.sql} {negation}BETWEEN {self.value(term)} AND {self.value(term)}"] * 2,
            *[f"{term.sql} {negation}IN ({self.value(term)}, {self.value(term)})"] * 2,
            f"{term.sql} IS {negation}NULL",
        ]
        return self.chance.choice(ways)

    def condition(self, alias: str = "e") -> str:
        term, draw = self.any_term(alias), self.chance.random()
        if draw < 0.15:
            return f"{term.sql} {self.chance.choice(OPERATORS)} {self.typed_term(alias, term.field).sql}"
        if draw < 0.3:
            return f"({self.comparison(term)} {self.chance.choice(('AND', 'OR', 'AND NOT'))} {self.condition(alias)})"
        return self.comparison(term)

    def where(self, alias: str = "e") -> str:
        return f" WHERE {self.condition(alias)}" if self.chance.random() < 0.3 else ""

    def summary(self, term: Term) -> tuple[str, Kind]:
        ways: list[tuple[str, Kind]] = [(f"{name}({term.sql})", kind(term.field)) for name in ("min", "max")]
        ways.append((f"count(DISTINCT {term.sql})", "number"))
        if family(term.field) == "number":
            ways += [(f"{name}({term.sql})", "approximate") for name in ("sum", "avg")]
        return self.chance.choice(ways)

    def filter(self) -> Draft:
        return Draft(f"SELECT e.timestamp FROM {self.table()} WHERE {self.condition()}", ("time",))

    def order(self) -> Draft:
        term, direction = self.typed_term(), self.chance.choice(("", " DESC"))
        order = (
            f"ORDER BY {self.chance.choice((term.sql, 'x', '1'))}{direction}, 2 LIMIT {self.chance.choice((5, 200))}"
        )
        sql = f"SELECT {term.sql} AS x, e.timestamp FROM {self.table()}{self.where()} {order}"
        return Draft(sql, (kind(term.field), "time"), is_ordered=True)

    def aggregate(self) -> Draft:
        summary, result = self.summary(self.typed_term())
        return Draft(f"SELECT {summary} AS x FROM {self.table()}{self.where()}", (result,))

    def group(self) -> Draft:
        key, term = self.typed_term(), self.typed_term()
        summary, result = self.summary(term)
        extreme = term._replace(sql=f"{self.chance.choice(('min', 'max'))}({term.sql})")
        having = self.chance.choice(("", " HAVING count(*) > 2", f" HAVING {self.comparison(extreme)}"))
        sql = f"SELECT {key.sql} AS k, {summary} AS x FROM {self.table()}{self.where()} GROUP BY 1{having}"
        return Draft(sql, (kind(key.field), result))

    def distinct(self) -> Draft:
        term = self.typed_term()
        return Draft(f"SELECT DISTINCT {term.sql} AS x FROM {self.table()}{self.where()}", (kind(term.field),))

    def derived(self) -> Draft:
        term = self.any_term()
        inner = f"SELECT e.timestamp AS t, {term.sql} AS x FROM {self.table()}{self.where()}"
        outer, result = f"SELECT t FROM @ WHERE {self.comparison(term._replace(sql='x'))}", kind(named("timestamp"))
        if not term.is_text and self.chance.random() < 0.4:
            summary, result = self.summary(term._replace(sql="x"))
            outer = f"SELECT {summary} AS y FROM @"
        ways = [f"WITH c AS {hint}({inner}) {outer.replace('@', 'c')}" for hint in ("", "MATERIALIZED ")]
        return Draft(self.chance.choice([*ways, outer.replace("@", f"({inner})")]), (result,))

    def pair(self) -> tuple[Term, Term]:
        """Returns terms of `e` and `o` that can be equal. At most one of them is text."""
        names = ["account key", "key account", "ref trace", "ref ref", "total total", "price price", "created sent"]
        names += ["sent seen", "day due", "status status", "retries quantity", "mixed score", "width width"]
        left, right = map(named, self.chance.choice(names).split())
        ours, theirs = self.term(left), self.term(right, "o")
        return self.pair() if ours.is_text and theirs.is_text else (ours, theirs)

    def subquery(self) -> Draft:
        (ours, theirs), others, negation = self.pair(), self.table("others"), self.chance.choice(("", "NOT "))
        ways = [
            f"{ours.sql} {negation}IN (SELECT {theirs.sql} FROM {others} WHERE {self.condition('o')})",
            f"{negation}EXISTS (SELECT 1 FROM {others} WHERE {theirs.sql} = {ours.sql} AND {self.condition('o')})",
        ]
        if not theirs.is_text:
            extreme = f"(SELECT {self.chance.choice(('min', 'max'))}({theirs.sql}) FROM {others}{self.where('o')})"
            ways.append(f"{ours.sql} {self.chance.choice(OPERATORS)} {extreme}")
        return Draft(f"SELECT e.timestamp FROM {self.table()} WHERE {self.chance.choice(ways)}", ("time",))

    def join(self) -> Draft:
        ours, theirs = self.pair()
        summary, result = self.summary(self.typed_term(self.chance.choice("eo")))
        join = f"{self.chance.choice(('JOIN', 'LEFT JOIN'))} {self.table('others')} ON {theirs.sql} = {ours.sql}"
        sql = f"SELECT count(*) AS n, count(o.timestamp) AS m, {summary} AS x FROM {self.table()} {join}{self.where()}"
        return Draft(sql, ("number", "number", result))

    def unsampled(self) -> Draft:
        """Names a rare field in a subquery, where the name could also be that of the outer table's column."""
        inner = f"SELECT code FROM events_{self.encoding} e WHERE {self.condition()} AND e.account = 9"
        sql = f"SELECT o.timestamp FROM {self.table('others')} WHERE code IN ({inner})"
        return Draft(sql, ("time",), may_fail=self.encoding == "json")

    def junk(self) -> Draft:
        """Compares a field with a number although some records have a word in it."""
        junk = self.chance.choice(("junk", "value ->> 'junk'"))
        condition = self.chance.choice(
            (f"{junk} > 50", f"50 >= {junk}", f"{junk} BETWEEN 5 AND 50", f"{junk} < account")
        )
        return Draft(f"SELECT count(*) FROM events_{self.encoding} WHERE {condition}", ("number",), must_fail=True)
