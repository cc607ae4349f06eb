"""Compares `logbus sql` with DuckDB on generated queries over generated messy data.

    scripts/python tests/suites/sql/messy.py                           a random seed
    scripts/python tests/suites/sql/messy.py --seed 7 --queries 200    the same data and queries again

logbus reads the records as JSON, Avro and Protobuf, and DuckDB has them in tables with the proper types. Each query
must give DuckDB's rows, or fail with an error. A query that orders words against a number must fail. The suite also
fails if logbus refuses too many queries that have an answer. It needs `make setup` and tests/suites/sql/setup.
"""

import json
import math
import random
import subprocess
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal, NamedTuple

from tests.harness import ROOT, run
from tests.harness.rest import request, until_ok
from tests.suites.sql import messy_data
from tests.suites.sql.messy_data import FORMATS, PARTITIONS, SIZES
from tests.suites.sql.messy_queries import Generator, Kind, Query
from tests.suites.sql.testbed import Row, Testbed, argument_parser, start_testbed

DUCKDB = ROOT / ".cache/sql/duckdb"
MAX_REFUSED_SHARE = 0.05
# Queries without rows agree too easily.
MIN_SHARE_WITH_ROWS = 0.6

Rows = list[list[Any]]
Verdict = Literal["equal", "equal and empty", "refused as expected", "refused", "wrong"]


class Outcome(NamedTuple):
    query: Query
    verdict: Verdict
    detail: str = ""


def load(testbed: Testbed, registry: list[str], topic: str, rows: list[Row], chance: random.Random) -> None:
    def register(subject: str, extension: str, schema: str) -> None:
        file = testbed.directory / f"schema.{extension}"
        file.write_text(schema)
        run(testbed.binary, "schemas", "register", *registry, subject, "-f", str(file))

    encoding, half = topic.split("_")[1], len(rows) // 2
    testbed.create(topic, PARTITIONS)
    for is_new, part in ((False, rows[:half]), (True, rows[half:])):
        if encoding == "avro":
            register(f"{topic}-key", "avsc", '"long"')
            register(f"{topic}-value", "avsc", messy_data.avro_schema(is_new))
        elif encoding == "protobuf":
            register(f"{topic}-value", "proto", messy_data.protobuf_schema(is_new))
        lines = [messy_data.record_line(row, encoding, is_new, chance) for row in part]
        # The sample takes records from the start of a batch, so small batches keep it at the ends of the topic.
        command = testbed.command("produce", topic, "--input-format", "json", *([] if encoding == "json" else registry))
        for start in range(0, len(lines), 80):
            run(*command, stdin="".join(lines[start : start + 80]))
    first_bytes = "substr(hex(key), 1, 2) = '00' AS k, substr(hex(value), 1, 2) = '00' AS v"
    framed = testbed.query(f"SELECT DISTINCT {first_bytes} FROM {topic} WHERE value NOT NULL", "--raw")
    if framed != [{"k": encoding == "avro", "v": encoding != "json"}]:
        raise RuntimeError(f"the records of {topic} are not {encoding}: {framed}")


def reference_results(directory: Path, tables: dict[str, list[Row]], queries: list[Query]) -> list[Rows | None]:
    script = "SET autoinstall_known_extensions = false; SET default_null_order = 'nulls_first_on_asc_last_on_desc';\n"
    for encoding in FORMATS:
        script += "".join(
            messy_data.reference_table(f"{name}_{encoding}", rows, encoding) for name, rows in tables.items()
        )
    files = [directory / f"expected-{number}.json" if query.reference else None for number, query in enumerate(queries)]
    for query, file in zip(queries, files):
        if file:
            # As text, because DuckDB writes long numbers to JSON as floating-point numbers.
            script += f"COPY (SELECT COLUMNS(*)::VARCHAR FROM ({query.reference})) TO '{file}' (FORMAT json);\n"
    run(str(DUCKDB), "-no-init", "-bail", "-csv", stdin=script)
    return [parse_rows(file.read_text()) if file else None for file in files]


def parse_rows(lines: str) -> Rows:
    return [list(json.loads(line, parse_float=Decimal).values()) for line in lines.splitlines()]


def normalized(cell: Any, kind: Kind) -> Decimal | str | None:
    """Removes the differences in notation: a time may be milliseconds or ISO 8601, and a number may be in quotes."""
    if cell is None or kind == "text":
        return cell
    if kind == "time" and isinstance(cell, str):
        time = datetime.fromisoformat(cell)
        return Decimal(messy_data.milliseconds(time.replace(tzinfo=time.tzinfo or UTC)))
    return Decimal({"true": 1, "false": 0}.get(cell, cell))


def difference(query: Query, found: Rows, expected: Rows) -> str | None:
    def prepared(rows: Rows) -> Rows:
        cells = [[normalized(cell, kind) for cell, kind in zip(row, query.kinds, strict=True)] for row in rows]
        return cells if query.is_ordered else sorted(cells, key=lambda row: [(cell is not None, cell) for cell in row])

    def is_equal(ours: Any, theirs: Any, kind: Kind) -> bool:
        is_approximate = kind == "approximate" and None not in (ours, theirs)
        return math.isclose(ours, theirs, rel_tol=1e-9, abs_tol=1e-9) if is_approximate else ours == theirs

    try:
        pairs = list(zip(prepared(found), prepared(expected)))
    except (ArithmeticError, TypeError, ValueError):
        return f"the rows are not of the types {query.kinds}: {found[:3]}"
    if len(found) != len(expected):
        return f"{len(found)} rows, but DuckDB has {len(expected)}"
    for ours, theirs in pairs:
        if not all(map(is_equal, ours, theirs, query.kinds)):
            return f"a row is ({', '.join(map(str, ours))}), but DuckDB's is ({', '.join(map(str, theirs))})"
    return None


def check(testbed: Testbed, registry: list[str], query: Query, expected: Rows | None) -> Outcome:
    command = testbed.command("sql", "-o", "json", *registry, query.sql)
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    if done.returncode == 1 and "error: " in done.stderr:
        is_expected = expected is None or query.may_fail
        return Outcome(query, "refused as expected" if is_expected else "refused", done.stderr.strip())
    # A result that reports messy records as partial must still have the right rows.
    if done.returncode not in (0, 4):
        return Outcome(query, "wrong", f"exited with {done.returncode}: {done.stderr.strip()}")
    if expected is None:
        return Outcome(query, "wrong", f"it must fail, but printed {done.stdout.strip()}")
    if problem := difference(query, parse_rows(done.stdout), expected):
        return Outcome(query, "wrong", problem)
    return Outcome(query, "equal" if expected else "equal and empty")


def report(outcomes: list[Outcome], shown: int) -> bool:
    """Prints the shortest queries that were wrong or refused and the counts, and returns whether the suite passes."""
    for verdict in ("refused", "wrong"):
        selected = sorted((each for each in outcomes if each.verdict == verdict), key=lambda each: len(each.query.sql))
        for query, _, detail in selected[:shown]:
            print(f"{verdict.upper()} {query.sql}\n    {detail.replace(chr(10), ' ')}")
    for encoding in FORMATS:
        counts = Counter(each.verdict for each in outcomes if each.query.encoding == encoding)
        print(f"{encoding}: {', '.join(f'{count} {verdict}' for verdict, count in sorted(counts.items()))}")
    counts = Counter(each.verdict for each in outcomes)
    answerable = len(outcomes) - counts["refused as expected"]
    problems = {
        f"{counts['wrong']} of {len(outcomes)} results are wrong": counts["wrong"] > 0,
        f"{counts['refused']} of {answerable} queries with an answer were refused": (
            counts["refused"] > MAX_REFUSED_SHARE * answerable
        ),
        f"{counts['equal']} of {answerable} gave DuckDB's rows and had some": (
            counts["equal"] < MIN_SHARE_WITH_ROWS * answerable
        ),
    }
    for text, fails in problems.items():
        print(f"{'FAIL' if fails else 'ok  '} {text}")
    return not any(problems.values())


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), metavar="N", help="[default: random]")
    parser.add_argument("--queries", type=int, default=1500, metavar="N", help="number of queries")
    parser.add_argument(
        "--show", type=int, default=20, metavar="N", help="number of wrong and of refused ones to print"
    )
    given = parser.parse_args()
    if given.queries < 1:
        parser.error("--queries must be positive")
    if not DUCKDB.exists():
        parser.error("DuckDB is not installed; run tests/suites/sql/setup")
    print(f"seed {given.seed}", flush=True)
    chance = random.Random(given.seed)
    tables = {name: messy_data.generate(name, chance) for name in SIZES}
    generators = [Generator(encoding, tables["events"], random.Random(chance.random())) for encoding in FORMATS]
    queries = [generators[number % len(generators)].query() for number in range(given.queries)]
    with start_testbed(given) as testbed, testbed.registry() as daemon:
        expected = reference_results(testbed.directory, tables, queries)
        until_ok(request, daemon.address, "/subjects")
        registry = ["--schema-registry", f"http://{daemon.address}"]
        for name, rows in tables.items():
            for encoding in FORMATS:
                load(testbed, registry, f"{name}_{encoding}", rows, chance)
        with ThreadPoolExecutor(2) as pool:
            outcomes = list(pool.map(lambda query, rows: check(testbed, registry, query, rows), queries, expected))
    return 0 if report(outcomes, given.show) else 1


if __name__ == "__main__":
    sys.exit(main())
