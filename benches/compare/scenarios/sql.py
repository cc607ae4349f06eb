"""Measures `logbus sql` from broker to result, on JSON values of about 150 bytes.

    benches/run sql --logbus target/release/logbus                          about four minutes, and 12 GB in TMPDIR
    benches/run sql --sections speed                                        one section
    benches/run sql --records 20000 --memory-records 5000 --gigabytes 0.1   a rehearsal
    benches/run sql --baseline OLD --directory DIR --rows latest join       compare two binaries, and keep the data

speed    Records per CPU-second of the process, to find a key and to filter on a field. The same filter runs through
         `kcat | jq` and `kcat | duckdb`, where the CPU time is that of both programs. The broker's is not counted.
memory   Peak RSS of a filter, a GROUP BY, a join and latest(), at a base size and with ten times the records and keys.
recent   Time to sum a field over the last minute of a large topic, first with a cold page cache.
compare  CPU time of --logbus and --baseline in turns, on the same broker. Filters and decoding must be as fast as the
         baseline's, and latest() four times as fast as 70414f0's. With ten times the records, joins must grow linearly.
         --baseline selects only this section.

Every result is verified. Times are from process start to exit, and medians of the rounds. The figures are JSON on
stdout, and the exit code is 1 if one misses its goal. It needs `make setup` and tests/suites/sql/setup.
"""

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import NamedTuple

from benches.compare.support import brokers, machine
from benches.compare.support.cost import Cost, cost_of, median
from tests.harness import CACHE

DUCKDB = CACHE / "sql/duckdb"
SECTIONS = ("speed", "memory", "recent", "compare")
MIN_KEY_RATE, MIN_FILTER_RATE = 1_000_000, 500_000
MIN_RATIOS = {"kcat | jq": 5, "kcat | duckdb": 1}
MAX_RECENT_SECONDS, MAX_RSS_MB = 1, 200
PARTITIONS, RECORDS_PER_KEY, FAILED_EVERY = 8, 10, 100
OLD_RECORD_BYTES, RECENT_RECORDS = 1000, 100_000
# Measurements of the same binary differ by up to a tenth. Larger sorts and indexes add a logarithm to linear growth.
AS_FAST, MAX_GROWTH = 0.9, 15
AVRO_TYPES = dict.fromkeys(("id", "amount"), "long") | {"gift": "boolean"}
AVRO_FIELDS = ("id", "customer", "product", "amount", "currency", "created", "status", "gift")

Rows = list[dict[str, int]]


class Figure(NamedTuple):
    name: str
    value: float
    meets_goal: bool = True


class Comparison(NamedTuple):
    """A count over {large}, over {small}, which has a tenth of the records, or over the same in {avro}."""

    statement: str
    # The result for a number of records in {large}.
    count: Callable[[int], int]
    # The lowest speed as a multiple of the baseline's. With None, the baseline is not run, as it may be quadratic.
    min_speedup: float | None = AS_FAST
    checks_growth: bool = False


def failed_orders(records: int) -> int:
    return len(range(0, records, FAILED_EVERY))


def keys_of(records: int) -> int:
    return records // RECORDS_PER_KEY


COMPARISONS = {
    "key": Comparison("SELECT count(id) AS n FROM {large} WHERE key = 'user-7'", lambda _: RECORDS_PER_KEY),
    "filter": Comparison("SELECT count(id) AS n FROM {large} WHERE status = 'failed'", failed_orders),
    "number": Comparison("SELECT count(*) AS n FROM {large} WHERE amount >= 990", failed_orders),
    "path": Comparison("SELECT count(*) AS n FROM {large} WHERE value ->> '$.status' = 'failed'", failed_orders),
    "path-number": Comparison("SELECT count(*) AS n FROM {large} WHERE value ->> '$.amount' >= 990", failed_orders),
    "avro": Comparison("SELECT count(*) AS n FROM {avro} WHERE status = 'failed'", lambda n: failed_orders(keys_of(n))),
    "latest": Comparison("SELECT count(value) AS n FROM latest('{large}') WHERE id >= {newest}", keys_of, 4, True),
    "join": Comparison(
        "SELECT count(r.product) AS n FROM {large} s JOIN {small} r ON r.id = s.id", keys_of, checks_growth=True
    ),
    # A text column is looked up by a number, and never matches.
    "lookup": Comparison(
        "SELECT count(*) AS n FROM {large} s LEFT JOIN {small} r ON r.key = s.id", lambda records: records, None, True
    ),
}


def measure(command: list[str], expected: Rows) -> Cost:
    """Runs a command, which must print the expected rows as JSON lines, in any order."""
    with tempfile.TemporaryFile() as output:
        cost = cost_of(command, stdout=output)
        output.seek(0)
        found = sorted((json.loads(line) for line in output), key=str)
    if found != sorted(expected, key=str):
        wanted = f"{len(expected)} such as {expected[0]}"
        raise RuntimeError(f"{shlex.join(command)} printed {len(found)} rows such as {found[:1]}, not {wanted}")
    return cost


def sql(broker: brokers.Logbus, statement: str) -> list[str]:
    return [broker.tools.logbus, "sql", "-b", broker.address, "-o", "json", statement]


def order_lines(records: int) -> Iterator[str]:
    """Generates `key<TAB>value` lines. They are not kept, because a child's peak RSS starts at that of this process."""
    keys = records // RECORDS_PER_KEY
    for n in range(records):
        key, status = f"user-{n % keys}", "shipped" if n % FAILED_EVERY else "failed"
        yield (
            f'{key}\t{{"id":{n},"customer":"{key}","product":"sku-{n * 7919 % 100_000}","amount":{n % 1000},'
            f'"currency":"EUR","created":"2026-01-01T12:00:00Z","status":"{status}","gift":false}}\n'
        )


def produce_orders(broker: brokers.Logbus, topic: str, records: int, *options: str) -> None:
    command = [broker.tools.logbus, "produce", topic, "-k", "\t", "-q", "-b", broker.address, *options]
    with subprocess.Popen(command, stdin=subprocess.PIPE, text=True, bufsize=1 << 20) as process:
        assert process.stdin
        process.stdin.writelines(order_lines(records))
    if process.returncode != 0:
        raise RuntimeError(f"logbus produce exited with {process.returncode}")


def pipelines(broker: brokers.Logbus, topic: str) -> dict[str, list[str]]:
    # With its defaults, kcat pauses whenever its queue is full, and again at the end of the topic.
    kcat = ["kcat", "-C", "-b", broker.address, "-t", topic, "-e", "-q", "-X", "fetch.wait.max.ms=10"]
    kcat += ["-X", "queued.min.messages=10000000", "-X", "queued.max.messages.kbytes=1000000"]
    query = """SET autoinstall_known_extensions = false; SET threads = 1;
        SELECT id FROM read_ndjson('/dev/stdin', columns = {id: 'BIGINT', status: 'VARCHAR'}) WHERE status = 'failed'"""
    readers = {
        "kcat | jq": ["jq", "-c", 'select(.status == "failed") | {id}'],
        "kcat | duckdb": [str(DUCKDB), "-no-init", "-jsonlines", "-c", query],
    }
    shell = ["bash", "-o", "pipefail", "-c"]
    return {name: [*shell, f"{shlex.join(kcat)} | {shlex.join(reader)}"] for name, reader in readers.items()}


def speed(broker: brokers.Logbus, records: int, rounds: int) -> Iterator[Figure]:
    broker.create("orders", PARTITIONS)
    produce_orders(broker, "orders", records)
    of_key = [{"id": n} for n in range(7, records, records // RECORDS_PER_KEY)]
    failed = [{"id": n} for n in range(0, records, FAILED_EVERY)]
    cases = {
        "find a key": (sql(broker, "SELECT id FROM orders WHERE key = 'user-7'"), of_key),
        "filter": (sql(broker, "SELECT id FROM orders WHERE status = 'failed'"), failed),
        "filter with ->>": (sql(broker, "SELECT id FROM orders WHERE value ->> '$.status' = 'failed'"), failed),
        **{name: (command, failed) for name, command in pipelines(broker, "orders").items()},
    }
    results = [{name: measure(*case) for name, case in cases.items()} for _ in range(rounds)]
    costs = {name: median([each[name] for each in results]) for name in cases}
    for name, cost in costs.items():
        rate = round(records / cost.cpu_seconds)
        goal = 0 if name in MIN_RATIOS else MIN_KEY_RATE if name == "find a key" else MIN_FILTER_RATE
        yield Figure(f"{name}: records per CPU-second", rate, rate >= goal)
        yield Figure(f"{name}: seconds", cost.seconds)
    for name, goal in MIN_RATIOS.items():
        ratio = costs[name].cpu_seconds / costs["filter"].cpu_seconds
        yield Figure(f"{name}: CPU time as a multiple of the filter's", ratio, ratio >= goal)


def memory(broker: brokers.Logbus, base_records: int) -> Iterator[Figure]:
    for records in (base_records, 10 * base_records):
        keys = records // RECORDS_PER_KEY
        for topic, count in (("sales", records), ("refunds", keys)):
            broker.create(topic, PARTITIONS)
            produce_orders(broker, topic, count)
        cases = {
            "filter": ("SELECT count(*) AS n FROM sales WHERE status = 'failed'", records // FAILED_EVERY),
            "GROUP BY": ("SELECT count(*) AS n FROM (SELECT sum(amount) s FROM sales GROUP BY key) WHERE s >= 0", keys),
            "join": ("SELECT count(r.product) AS n FROM sales s JOIN refunds r ON r.id = s.id", keys),
            "latest()": (f"SELECT count(value) AS n FROM latest('sales') WHERE id >= {records - keys}", keys),
        }
        for name, (statement, count) in cases.items():
            cost = measure(sql(broker, statement), [{"n": count}])
            yield Figure(f"{name}, {records} records: peak RSS, MB", cost.peak_rss_mb, cost.peak_rss_mb < MAX_RSS_MB)
            yield Figure(f"{name}, {records} records: seconds", cost.seconds)
        broker.delete("sales")
        broker.delete("refunds")


def require_orders(broker: brokers.Logbus, topic: str, records: int, *options: str) -> None:
    """Fills a topic, unless an earlier run in the same directory has."""
    started, finished = (broker.server.home / f"{topic}.{state}" for state in ("started", "finished"))
    if finished.exists():
        return
    if started.exists():
        broker.delete(topic)
    broker.create(topic, PARTITIONS, retention_ms=-1)
    started.touch()
    produce_orders(broker, topic, records, *options)
    finished.touch()


def compared_statement(broker: brokers.Logbus, comparison: Comparison, records: int) -> list[str]:
    """Fills the topics that a comparison reads, and returns the arguments for `logbus`."""
    schema = Path(broker.directory, "order.avsc")
    fields = [{"name": name, "type": AVRO_TYPES.get(name, "string")} for name in AVRO_FIELDS]
    schema.write_text(json.dumps({"type": "record", "name": "Order", "fields": fields}))
    options = ["--schema-file", str(schema)] if "{avro}" in comparison.statement else []
    sizes = {"large": records, "small": keys_of(records), "avro": keys_of(records)}
    topics = {name: f"{'avro' if name == 'avro' else 'json'}_{size}" for name, size in sizes.items()}
    for name, size in sizes.items():
        if f"{{{name}}}" in comparison.statement:
            require_orders(broker, topics[name], size, *options)
    return [*sql(broker, comparison.statement.format(**topics, newest=records - keys_of(records)))[1:], *options]


def compare(broker: brokers.Logbus, name: str, options: argparse.Namespace) -> Iterator[Figure]:
    comparison, largest = COMPARISONS[name], options.compare_records
    binaries = [options.logbus, *([options.baseline] if options.baseline and comparison.min_speedup else [])]
    cpu_seconds = []
    for records in (largest // 10, largest) if comparison.checks_growth else (largest,):
        arguments, expected = compared_statement(broker, comparison, records), [{"n": comparison.count(records)}]
        rounds = [[measure([binary, *arguments], expected) for binary in binaries] for _ in range(options.rounds)]
        ours, *baselines = (median(list(costs)) for costs in zip(*rounds))
        cpu_seconds.append(ours.cpu_seconds)
        label = f"{name}, {keys_of(records) if '{avro}' in comparison.statement else records} records"
        yield Figure(f"{label}: seconds", ours.seconds)
        yield Figure(f"{label}: CPU seconds", ours.cpu_seconds)
        yield Figure(f"{label}: peak RSS, MB", ours.peak_rss_mb, ours.peak_rss_mb < MAX_RSS_MB)
        for baseline in baselines:
            speedup = baseline.cpu_seconds / ours.cpu_seconds
            yield Figure(f"{label}: baseline's seconds", baseline.seconds)
            yield Figure(f"{label}: speedup", speedup, records < largest or speedup >= (comparison.min_speedup or 0))
    if comparison.checks_growth:
        growth = cpu_seconds[1] / cpu_seconds[0]
        yield Figure(f"{name}: growth of CPU time with ten times the records", growth, growth <= MAX_GROWTH)


def fill_history(broker: brokers.Logbus, gigabytes: float) -> float:
    """Writes the old records of the large topic, and returns the time from which they are older than a minute."""
    broker.create("history", PARTITIONS)
    size = ["-n", str(int(gigabytes * 1e9 / OLD_RECORD_BYTES)), "-s", str(OLD_RECORD_BYTES)]
    broker.tool("bench", "produce", "history", *size)
    old_at = time.monotonic() + 61
    os.sync()
    return old_at


def recent(broker: brokers.Logbus, old_at: float, rounds: int) -> Iterator[Figure]:
    time.sleep(max(0, old_at - time.monotonic()))
    produce_orders(broker, "history", RECENT_RECORDS)
    command = sql(broker, "SELECT count(*) AS n, sum(amount) AS amount FROM history WHERE timestamp > ago('1m')")
    expected = [{"n": RECENT_RECORDS, "amount": sum(n % 1000 for n in range(RECENT_RECORDS))}]
    files = [path for path in Path(broker.data).glob("history-*/*") if path.is_file()]
    yield Figure(
        "last minute: topic size, GB", sum(path.stat().st_size for path in files if path.suffix == ".log") / 1e9
    )
    yield Figure("last minute: records", RECENT_RECORDS)
    os.sync()
    machine.drop_from_cache(broker.data)
    cold = measure(command, expected).seconds
    warm = median([measure(command, expected) for _ in range(rounds)]).seconds
    yield Figure("last minute, cold: seconds", cold, cold < MAX_RECENT_SECONDS)
    yield Figure("last minute: seconds", warm, warm < MAX_RECENT_SECONDS)


def run_sections(broker: brokers.Logbus, options: argparse.Namespace) -> Iterator[Figure]:
    # The old records age while the other sections run.
    old_at = fill_history(broker, options.gigabytes) if "recent" in options.sections else None
    if "speed" in options.sections:
        yield from speed(broker, options.records, options.rounds)
    if "memory" in options.sections:
        yield from memory(broker, options.memory_records)
    if "compare" in options.sections:
        for name in options.rows:
            yield from compare(broker, name, options)
    if old_at is not None:
        yield from recent(broker, old_at, options.rounds)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, metavar="BIN")
    parser.add_argument("--sections", nargs="+", choices=SECTIONS, help="[default: all but compare]")
    parser.add_argument("--baseline", metavar="BIN", help="the binary to compare with")
    parser.add_argument("--rows", nargs="+", choices=COMPARISONS, default=list(COMPARISONS), help="rows of compare")
    parser.add_argument("--compare-records", type=int, default=5_000_000, help="size of the largest topic for compare")
    parser.add_argument("--directory", metavar="DIR", help="keep the topics of compare here, and use them again")
    parser.add_argument("--records", type=int, default=1_000_000, help="size of the topic for speed")
    parser.add_argument("--memory-records", type=int, default=500_000, help="base size of the topic for memory")
    parser.add_argument("--gigabytes", type=float, default=10, help="size of the topic for recent")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    options.sections = options.sections or (["compare"] if options.baseline else SECTIONS[:-1])
    if options.compare_records <= 0 or options.compare_records % 10_000:
        parser.error("--compare-records must be a positive multiple of 10000")
    if options.directory and list(options.sections) != ["compare"]:
        parser.error("--directory works only with the section compare")
    if any(count <= 0 or count % 1000 for count in (options.records, options.memory_records)):
        parser.error("--records and --memory-records must be positive multiples of 1000")
    if "speed" in options.sections and not all(map(shutil.which, ("kcat", "jq", str(DUCKDB)))):
        parser.error("kcat, jq or DuckDB is not installed; run `make setup` and tests/suites/sql/setup")
    return options


def main() -> int:
    options, figures = parse_options(), []
    tools = brokers.Tools(options.logbus)
    if options.directory:
        os.makedirs(options.directory, exist_ok=True)
    with (
        nullcontext(options.directory)
        if options.directory
        else tempfile.TemporaryDirectory(prefix="logbus-sql-") as directory,
        brokers.Logbus(tools, directory, brokers.UNBOUNDED_CACHE) as broker,
    ):
        for figure in run_sections(broker, options):
            print(
                f"{figure.name}: {round(figure.value, 2)}{'' if figure.meets_goal else ' (misses its goal)'}",
                file=sys.stderr,
            )
            figures.append(figure)
    print(json.dumps({figure.name: round(figure.value, 2) for figure in figures}, indent=2))
    return 0 if all(figure.meets_goal for figure in figures) else 1
