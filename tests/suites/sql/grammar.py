"""Compares `logbus sql` with plain SQLite and with DuckDB on queries from a grammar.

    scripts/python tests/suites/sql/grammar.py                       40 seeds from a random one, with 500 queries each
    scripts/python tests/suites/sql/grammar.py --seed 7 --seeds 1    the same data and queries again

Each seed has three small topics. The same release of SQLite runs each query on ordinary tables, which checks the virtual
tables and the copies. DuckDB runs it with strict types, unless it cannot plan it. logbus must give their rows
without a warning, or refuse one of the things in `REFUSALS`. It needs tests/suites/sql/setup.
"""

import json
import random
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from subprocess import PIPE, STDOUT
from typing import Literal, NamedTuple

from tests.harness import run
from tests.suites.sql import grammar_data, plain_sqlite
from tests.suites.sql.grammar_data import Topic
from tests.suites.sql.grammar_queries import FEATURES, REFUSALS, SUBQUERY_IN_OUTER_JOIN, Generator, Query
from tests.suites.sql.messy import DUCKDB
from tests.suites.sql.testbed import Testbed, argument_parser, start_testbed

# The row that follows each result in the output of a script.
END = '{"end_of_result":1}'
END_QUERY = "SELECT 1 AS end_of_result"
NOT_IN_DUCKDB = "SELECT error('not comparable')"
MAX_STATEMENTS = 250
# A continuous query that has lost a row waits for it forever.
FOLLOW_TIMEOUT_S = 30
MIN_SHARE_WITH_ROWS = 0.5
MIN_SHARE_IN_DUCKDB = 0.8

Rows = Counter[tuple[str | None, ...]]
Verdict = Literal["equal", "equal and empty", "refused as allowed", "wrong"]


class Answer(NamedTuple):
    rows: Rows
    # Warnings and errors.
    messages: str
    has_failed: bool = False


class Outcome(NamedTuple):
    seed: int
    query: Query
    verdict: Verdict
    detail: str
    is_in_duckdb: bool


def parse_answer(lines: Iterable[str], has_failed: bool = False) -> Answer:
    answer, messages = Answer(Counter(), "", has_failed), []
    for line in lines:
        if line.startswith("{"):
            answer.rows[tuple(None if cell is None else str(cell) for cell in json.loads(line).values())] += 1
        else:
            messages.append(line)
    return answer._replace(messages=" ".join(messages).strip())


def run_statements(command: list[str], preamble: str, statements: list[str]) -> list[Answer]:
    """Runs statements in few processes. If one ends at an error, the next one continues after that statement."""
    answers: list[Answer] = []
    while rest := statements[len(answers) : len(answers) + MAX_STATEMENTS]:
        script = preamble + "".join(f"{statement};\n{END_QUERY};\n" for statement in rest)
        done = subprocess.run(command, input=script, stdout=PIPE, stderr=STDOUT, text=True, timeout=1200, check=False)
        *complete, last = done.stdout.split(END + "\n")
        answers += (parse_answer(part.splitlines()) for part in complete)
        if len(complete) < len(rest):
            lines = last.splitlines() if done.returncode == 1 else [f"exited with {done.returncode}"]
            answers.append(parse_answer(lines, has_failed=True))
    return answers


def followed_answer(testbed: Testbed, statement: str, count: int) -> Answer:
    command = testbed.command("sql", "-o", "json", "--follow", "--from-beginning", f"{statement} LIMIT {count}")
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=FOLLOW_TIMEOUT_S, check=False)
    except subprocess.TimeoutExpired as timeout:
        return parse_answer([*(timeout.stdout or b"").decode().splitlines(), "it still waits for rows"])
    return parse_answer((done.stdout + done.stderr).splitlines(), has_failed=done.returncode != 0)


def duckdb_answers(topics: list[Topic], queries: list[Query]) -> list[Answer]:
    script = ".bail off\nSET autoinstall_known_extensions = false; SET threads = 1;\n"
    script += "SET default_null_order = 'nulls_first_on_asc_last_on_desc';\n"
    script += "".join(grammar_data.reference_tables(topic, "duckdb") for topic in topics) + ".mode jsonlines\n"
    statements = [NOT_IN_DUCKDB if SUBQUERY_IN_OUTER_JOIN in query.features else query.duckdb for query in queries]
    return run_statements([str(DUCKDB), "-no-init"], script, statements)


def difference(found: Rows, expected: Rows, oracle: str) -> str:
    lacking, extra = (list((one - other).elements())[:3] for one, other in ((expected, found), (found, expected)))
    return f"{found.total()} rows, but {oracle} has {expected.total()}; lacks {lacking}, and adds {extra}"


def evaluate(query: Query, ours: Answer, sqlite: Rows, duckdb: Answer) -> tuple[Verdict, str]:
    if ours.has_failed:
        allowed = [name for name, error in REFUSALS.items() if name in query.features and error in ours.messages]
        return ("refused as allowed", allowed[0]) if allowed else ("wrong", ours.messages)
    if ours.rows != sqlite:
        return "wrong", f"{difference(ours.rows, sqlite, 'SQLite')} {ours.messages}"
    if not duckdb.messages and ours.rows != duckdb.rows:
        return "wrong", f"{difference(ours.rows, duckdb.rows, 'DuckDB')} for {query.duckdb}"
    if ours.messages:
        return "wrong", ours.messages
    return "equal" if sqlite else "equal and empty", ""


def run_seed(testbed: Testbed, seed: int, count: int) -> list[Outcome]:
    chance = random.Random(seed)
    topics = [grammar_data.generate(f"{name}{seed}", chance) for name in "xyz"]
    for topic in topics:
        testbed.create(topic.name, topic.partitions)
        lines = "".join(grammar_data.record_line(row, chance) for row in topic.rows)
        run(*testbed.command("produce", topic.name, "--input-format", "json"), stdin=lines)
    generator = Generator(topics, chance)
    queries = [generator.query() for _ in range(count)]
    with closing(plain_sqlite.Database()) as database:
        database.run("".join(grammar_data.reference_tables(topic, "sqlite") for topic in topics))
        expected = [Counter(database.run(query.sqlite)) for query in queries]
    statements = [query.logbus for query in queries if "--follow" not in query.features]
    ours = iter(run_statements(testbed.command("sql", "-o", "json"), "", statements))
    outcomes = []
    for query, rows, duckdb in zip(queries, expected, duckdb_answers(topics, queries), strict=True):
        answer = followed_answer(testbed, query.logbus, rows.total()) if "--follow" in query.features else next(ours)
        outcomes.append(Outcome(seed, query, *evaluate(query, answer, rows, duckdb), not duckdb.messages))
    return outcomes


def report(outcomes: list[Outcome], shown: int) -> bool:
    """Prints the shortest wrong queries and the counts, and returns whether the run passes."""
    wrong = sorted((each for each in outcomes if each.verdict == "wrong"), key=lambda each: len(each.query.logbus))
    for seed, query, _, detail, _ in wrong[:shown]:
        print(f"WRONG (seed {seed}{', --follow' * ('--follow' in query.features)}) {query.logbus}\n    {detail}")
    effects = Counter(feature for each in outcomes if each.verdict == "equal" for feature in each.query.features)
    refusals = Counter(each.detail for each in outcomes if each.verdict == "refused as allowed")
    counts = {name: effects[name] for name in FEATURES} | {f"refused {name}": refusals[name] for name in REFUSALS}
    verdicts, in_duckdb = Counter(each.verdict for each in outcomes), sum(each.is_in_duckdb for each in outcomes)
    print(", ".join(f"{name}: {count}" for name, count in counts.items()))
    print(", ".join(f"{count} {verdict}" for verdict, count in sorted(verdicts.items())))
    unused, total = [name for name, count in counts.items() if count == 0], len(outcomes)
    problems = {
        f"{len(wrong)} of {total} results are wrong": bool(wrong),
        f"{verdicts['equal']} were right and had rows": verdicts["equal"] < MIN_SHARE_WITH_ROWS * total,
        f"{in_duckdb} also ran in DuckDB": in_duckdb < MIN_SHARE_IN_DUCKDB * total,
        f"never took effect: {', '.join(unused) or 'nothing'}": bool(unused),
    }
    for text, fails in problems.items():
        print(f"{'FAIL' if fails else 'ok  '} {text}")
    return not any(problems.values())


def require_same_sqlite(testbed: Testbed) -> None:
    statement = "SELECT sqlite_source_id() AS id"
    with closing(plain_sqlite.Database()) as database:
        if database.run(statement) != [(testbed.query(statement)[0]["id"],)]:
            raise RuntimeError("logbus has another release of SQLite; rebuild it, and run tests/suites/sql/setup")


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), metavar="N", help="[default: random]")
    parser.add_argument("--seeds", type=int, default=40, metavar="N", help="number of consecutive seeds")
    parser.add_argument("--queries", type=int, default=500, metavar="N", help="number of queries for each seed")
    parser.add_argument("--show", type=int, default=20, metavar="N", help="number of wrong queries to print")
    given = parser.parse_args()
    if given.seed < 0 or given.seeds < 1 or given.queries < 1:
        parser.error("--seeds and --queries must be positive, and --seed cannot be negative")
    if not DUCKDB.exists() or not plain_sqlite.LIBRARY.exists():
        parser.error("DuckDB or SQLite is not installed; run tests/suites/sql/setup")
    seeds = range(given.seed, given.seed + given.seeds)
    print(f"seeds {seeds[0]} to {seeds[-1]}", flush=True)
    with start_testbed(given) as testbed, ThreadPoolExecutor(2) as pool:
        require_same_sqlite(testbed)
        runs = list(pool.map(lambda seed: run_seed(testbed, seed, given.queries), seeds))
    return 0 if report([outcome for outcomes in runs for outcome in outcomes], given.show) else 1


if __name__ == "__main__":
    sys.exit(main())
