"""Compares the CPU time of generated joins at two sizes, in `logbus sql` and in plain SQLite.

Where SQLite's time grows linearly, that of logbus must not grow quadratically. It needs tests/suites/sql/setup.
"""

import json
import resource
import sys
import time
from contextlib import closing
from itertools import product

from tests.harness import run
from tests.suites.sql import plain_sqlite
from tests.suites.sql.testbed import Testbed, argument_parser, start_testbed

SIZES = (1_000, 4_000)
# Between the factor of the sizes and its square.
MAX_GROWTH = 9
# Shorter times are mostly noise.
MIN_SECONDS = 0.05
COLUMNS = "id INTEGER, name TEXT, status TEXT, amount INTEGER"
FORMS = (
    "SELECT count(*) AS n FROM {a} AS a JOIN {b} AS b ON {on} {where}",
    "SELECT count(*) AS n FROM {b} AS b JOIN {a} AS a ON {on} {where}",
    "SELECT count(*) AS n FROM {a} AS a LEFT JOIN {b} AS b ON {on} {where}",
)
CONDITIONS = ("b.id = a.id", "b.name = a.name", "b.id = a.id AND b.status = a.status")
FILTERS = ("", "WHERE a.status = 'paid'", "WHERE b.status = 'paid'", "WHERE a.amount = 1 AND b.status = 'paid'")


def fill(testbed: Testbed, database: plain_sqlite.Database, topic: str, size: int) -> None:
    rows = [
        {"id": n, "name": f"n{n}", "status": "open" if n % 9 == 0 else "paid", "amount": n % 2} for n in range(size)
    ]
    testbed.create(topic, 1)
    run(*testbed.command("produce", topic), stdin="".join(f"{json.dumps(row)}\n" for row in rows))
    values = ", ".join(str(tuple(row.values())) for row in rows)
    database.run(f"CREATE TABLE {topic} ({COLUMNS}); INSERT INTO {topic} VALUES {values}")


def children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def seconds(testbed: Testbed, database: plain_sqlite.Database, query: str) -> tuple[float, float]:
    """Returns the CPU time of logbus and of SQLite."""
    ours, theirs = children_seconds(), time.process_time()
    expected = database.run(query)
    theirs = time.process_time() - theirs
    if [(str(testbed.query(query)[0]["n"]),)] != expected:
        raise RuntimeError(f"wrong result: {query}")
    return max(children_seconds() - ours, MIN_SECONDS), max(theirs, MIN_SECONDS)


def main() -> int:
    given, quadratic = argument_parser(__doc__).parse_args(), 0
    shapes = list(product(FORMS, CONDITIONS, FILTERS))
    with start_testbed(given) as testbed, closing(plain_sqlite.Database()) as database:
        for name, size in product("ab", SIZES):
            fill(testbed, database, f"{name}{size}", size)
        for form, on, where in shapes:
            queries = [form.format(a=f"a{size}", b=f"b{size}", on=on, where=where) for size in SIZES]
            small, large = (seconds(testbed, database, query) for query in queries)
            ours, theirs = large[0] / small[0], large[1] / small[1]
            if ours > MAX_GROWTH >= theirs:
                quadratic += 1
                print(f"{ours:.0f} times the CPU time, but {theirs:.0f} in SQLite: {queries[-1]}")
    print(f"{quadratic} of {len(shapes)} joins are quadratic")
    return 1 if quadratic else 0


if __name__ == "__main__":
    sys.exit(main())
