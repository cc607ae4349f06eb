"""Tests `logbus sql --flink` against a real Flink cluster and its SQL Gateway. Run tests/suites/sql/flink-setup first."""

import argparse
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from tests.harness import ROOT, TLS, StandaloneBroker, isolate
from tests.suites.sql import flink_cluster
from tests.suites.sql.flink_cluster import TIMEOUT_SECONDS, wait_until

JAAS = "org.apache.kafka.common.security.plain.PlainLoginModule required"
PASSWORD = "it's secret"

Row = dict[str, Any]

ORDERS = [{"id": n, "customer": f"c{n % 7}", "amount": n + 0.5} for n in range(200)]
PAYMENTS = [{"order": {"id": n}, "timestamp": f"day {n}"} for n in range(0, 300, 3)]
STATE = {"type": "enum", "name": "State", "symbols": ["PACKED", "SENT"]}
SHIPMENT = {
    "id": 7,
    "state": "SENT",
    "note": None,
    "sent": "2026-01-02T03:04:05.678Z",
    "price": "12.25",
    "tags": {"a": [1, None]},
    "to": {"city": "Oslo"},
}


def shipment_schema(state: Row | str) -> Row:
    types = {
        "id": "long",
        "state": state,
        "note": ["null", "string"],
        "sent": {"type": "long", "logicalType": "timestamp-millis"},
        "price": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2},
        "tags": {"type": "map", "values": {"type": "array", "items": ["null", "int"]}},
        "to": {"type": "record", "name": "To", "fields": [{"name": "city", "type": "string"}]},
    }
    return {"type": "record", "name": "shop.Shipment", "fields": [{"name": n, "type": t} for n, t in types.items()]}


def parse_lines(text: str) -> list[Row]:
    return [json.loads(line) for line in text.splitlines()]


def expect_rows(actual: list[Row], expected: list[Row]) -> None:
    def canonical(rows: list[Row]) -> list[str]:
        return sorted(json.dumps(row, sort_keys=True) for row in rows)

    assert canonical(actual) == canonical(expected), f"expected {expected}, but got {actual}"


@dataclass
class Suite:
    """A broker and a gateway. Each method named test_… is a test."""

    logbus: str
    directory: Path
    secure_bootstrap: str
    registry: str
    gateway: str = ""

    def run(self, *arguments: str, stdin: str = "", code: int = 0) -> subprocess.CompletedProcess[str]:
        command = [self.logbus, *arguments]
        done = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False
        )
        assert done.returncode == code, f"{arguments} exited with {done.returncode}:\n{done.stderr}"
        return done

    def flink(self, *arguments: str, stdin: str = "") -> list[Row]:
        return parse_lines(self.run("sql", "--flink", self.gateway, "-o", "json", *arguments, stdin=stdin).stdout)

    def error(self, *arguments: str) -> str:
        return self.run("sql", "--flink", self.gateway, *arguments, code=1).stderr

    def create(self, topic: str, values: list[Row], *options: str) -> None:
        self.run("topics", "create", topic, "-p", "3")
        if values:
            lines = "".join(f"k{n}|{json.dumps(value)}\n" for n, value in enumerate(values))
            self.run("produce", topic, "-k", "|", *options, stdin=lines)

    def register(self, topic: str, schema: Row) -> None:
        arguments = [f"{topic}-value", "-f", "-", "--type", "avro", "--schema-registry", self.registry]
        self.run("schemas", "register", *arguments, stdin=json.dumps(schema))

    def rows(self, query: str, *options: str) -> list[Row]:
        """Runs a query on the embedded engine."""
        return parse_lines(self.run("sql", query, "-o", "json", *options).stdout)

    def running_jobs(self) -> list[str]:
        jobs = self.flink("--flink-jobs")
        return [job["job_id"] for job in jobs if job["status"] not in ("FINISHED", "CANCELED", "FAILED")]

    def test_a_batch_query_joins_two_topics(self) -> None:
        query = """SELECT o.key, o.amount, p.`timestamp` AS paid, p.record_timestamp IS NOT NULL AS has_time
            FROM orders o JOIN `shop.payments` p ON p.`order`.id = o.id"""
        paid = [{"key": f"k{n}", "amount": n + 0.5, "paid": f"day {n}", "has_time": True} for n in range(0, 200, 3)]
        expect_rows(self.flink("--flink-batch", query), paid)

    def test_a_streaming_query_prints_its_changes_until_it_is_interrupted(self) -> None:
        query = "SELECT count(*) AS n FROM orders o JOIN `shop.payments` p ON p.`order`.id = o.id WHERE o.id < 4"
        command = [self.logbus, "sql", "--flink", self.gateway, "-o", "json", query]
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout
            changes = parse_lines("".join(process.stdout.readline() for _ in range(3)))
            process.send_signal(signal.SIGINT)
            assert process.wait(TIMEOUT_SECONDS) == 0
        assert changes == [{"op": "+I", "n": 1}, {"op": "-U", "n": 1}, {"op": "+U", "n": 2}], changes
        wait_until("the query's job has ended", lambda: not self.running_jobs())

    def test_an_insert_keeps_running_until_it_is_cancelled(self) -> None:
        self.create("top_orders", [])
        [started] = self.flink("INSERT INTO top_orders SELECT id AS key, amount FROM orders WHERE amount > 198")
        wait_until("the job has written", lambda: len(self.rows("SELECT key FROM top_orders")) >= 2)
        expected = [{"key": str(n), "value": {"amount": n + 0.5}} for n in (198, 199)]
        expect_rows(self.rows("SELECT key, value FROM top_orders"), expected)
        assert self.running_jobs() == [started["job_id"]]
        self.flink("--flink-cancel", started["job_id"])
        wait_until("the job has ended", lambda: not self.running_jobs())

    def test_a_fraction_that_the_sample_lacks_is_kept(self) -> None:
        self.create("weighed", [])
        self.create("weights", [])
        weights = [0.5 if n == 150 else n * 10 for n in range(300)]
        lines = "\n".join(json.dumps({"box": n, "kg": kg}) for n, kg in enumerate(weights))
        self.run("produce", "weights", "-p", "0", stdin=lines)

        wanted = "FROM weights WHERE box IN (0, 10, 150)"
        rows = [{"box": n, "kg": weights[n]} for n in (0, 10, 150)]
        expect_rows(self.flink("--flink-batch", f"SELECT box, kg {wanted}"), rows)

        self.flink("--flink-batch", f"INSERT INTO weighed SELECT box AS key, kg {wanted}")
        records = [{"key": str(row["box"]), "value": {"kg": float(row["kg"])}} for row in rows]
        expect_rows(self.rows("SELECT key, value FROM weighed"), records)

    def test_an_updating_result_is_written_by_key(self) -> None:
        self.create("totals", [])
        insert = "INSERT INTO totals SELECT customer AS {}, count(*) AS n FROM orders GROUP BY customer"
        assert "need a key" in self.error(insert.format("name"))
        [started] = self.flink(insert.format("key"))
        expected = [{"key": f"c{n}", "n": len(ORDERS[n::7])} for n in range(7)]
        last = "SELECT key, value ->> 'n' AS n FROM latest('totals') ORDER BY key"
        wait_until("the totals are complete", lambda: self.rows(last) == expected)
        self.flink("--flink-cancel", started["job_id"])

    def test_a_script_copies_avro_records_and_reads_the_copy(self) -> None:
        registry = ["--schema-registry", self.registry]
        for topic, state, values in (("shipments", STATE, [SHIPMENT]), ("shipped", "string", [])):
            self.register(topic, shipment_schema(state))
            self.create(topic, values, *registry)
        assert "has an enum" in self.error("INSERT INTO shipments SELECT * FROM shipped", *registry)
        script = """CREATE TEMPORARY VIEW sent AS SELECT * FROM shipments WHERE state = 'SENT';
            INSERT INTO shipped SELECT * FROM sent;
            SELECT id, sent, price, `to` FROM shipped;"""
        row = self.flink("--flink-batch", "-f", "-", *registry, stdin=script)[-1]
        assert row == {"id": 7, "sent": "2026-01-02T03:04:05.678", "price": 12.25, "to": {"city": "Oslo"}}, row
        copies = [self.rows(f"SELECT timestamp, key, value FROM {t}", *registry) for t in ("shipments", "shipped")]
        assert copies[0] == copies[1], copies

    def test_flink_authenticates_over_tls_with_the_clients_configs(self) -> None:
        config = self.directory / "client.properties"
        config.write_text(
            f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={TLS}/ca.pem\n"
            f'sasl.mechanism=PLAIN\nsasl.jaas.config={JAAS} username="ann" password="{PASSWORD}";\n'
        )
        options = ["-b", self.secure_bootstrap, "--command-config", str(config)]
        assert self.flink("SELECT id FROM orders WHERE id = 5 LIMIT 1", *options) == [{"id": 5}]

    def test_windows_close_by_the_timestamps_of_the_records(self) -> None:
        self.create("clicks", [])
        records = [{"partition": 0, "timestamp": s * 1000, "key": "k", "value": "v"} for s in (60, 130, 119, 200, 900)]
        lines = "\n".join(map(json.dumps, records))
        self.run("produce", "clicks", "--input-format", "json", "--allow-partial", stdin=lines)
        query = """SELECT window_start, count(*) AS n
            FROM TUMBLE(TABLE clicks, DESCRIPTOR(`timestamp`), INTERVAL '1' MINUTE)
            GROUP BY window_start, window_end LIMIT 2"""
        rows = self.flink(query, "--flink-watermark-delay", "2m", "--idle-timeout", "1s")
        assert rows == [{"window_start": f"1970-01-01T00:0{m}:00", "n": n} for m, n in ((1, 2), (2, 1))], rows

    def test_an_error_is_its_root_cause(self) -> None:
        lines = self.error("SELECT nope FROM orders").splitlines()
        assert lines[0] == "error: Flink: Column 'nope' not found in any table (line 1, column 8)", lines
        assert len(lines) == 2, lines
        assert "(line 1, column 27)" in self.error("INSERT INTO orders SELECT nope FROM `shop.payments`")


@contextmanager
def broker(logbus: str, directory: Path) -> Iterator[Suite]:
    """Starts a broker with the topics that the tests share, and makes it the default of logbus commands."""
    configs = {
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": f"{TLS}/broker.pem",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{JAAS} user_ann="{PASSWORD}";',
    }
    with StandaloneBroker(logbus, directory, configs, listeners=["SASL_SSL"], admin=True) as server:
        os.environ["LOGBUS_BOOTSTRAP_SERVER"] = server.address
        suite = Suite(logbus, directory, server.addresses["SASL_SSL"], f"http://{server.admin_address}")
        suite.create("orders", ORDERS)
        suite.create("shop.payments", PAYMENTS)
        yield suite


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", metavar="BIN", help="the binary")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only the tests with this text in their names")
    given = parser.parse_args()
    names = [name for name in vars(Suite) if name.startswith("test_") and given.only in name]
    assert names, f"no test matches {given.only}"
    # Stops the servers if the test is terminated.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="flink-") as directory:
        isolate(directory)
        with broker(given.logbus, Path(directory)) as suite, flink_cluster.running(Path(directory, "flink")) as url:
            suite.gateway = url
            for name in names:
                started = time.monotonic()
                getattr(suite, name)()
                print(f"ok  {name} ({time.monotonic() - started:.0f}s)", flush=True)


if __name__ == "__main__":
    main()
