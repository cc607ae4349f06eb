"""Kills two named INSERT queries, their broker and their Schema Registry, then checks that they wrote each row once.

    scripts/python tests/suites/sql/exactly_once.py [--kafka] [--seed N] [--kills N]

One query sums orders by window, and the other filters them. Avro orders arrive throughout, in transactions of which
some abort. The committed output of each query must equal the batch query's result and the rows that this script
computes. The queries must survive the broker's restarts, a second instance must fence the first, and a late record must
be dropped and counted. While the registry responds with 503 or refuses connections, the orders get a new schema
version, and the queries must wait for it, also if they are killed and started again meanwhile.
"""

import json
import random
import signal
import subprocess
import sys
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from functools import partial
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tests.harness.rest import request, until_ok
from tests.suites.sql.registry_proxy import RegistryProxy
from tests.suites.sql.testbed import Row, Testbed, argument_parser, start_testbed

JOB_KILLS, BROKER_KILLS = 10, 2
SOURCE_PARTITIONS, TARGET_PARTITIONS = 4, 2
CUSTOMERS, ORDERS_PER_TRANSACTION = 1000, 200
START_MS, STEP_MS, WINDOW_MS, GRACE_MS = 1_700_000_000_000, 50, 60_000, 20_000
LARGE_AMOUNT = 600
TIMEOUT_SECONDS = 120
CLIENT_CONFIG = {"reconnect.backoff.max.ms": 500, "log_level": 0}

TOTALS = f"""SELECT key, window_start AS time, count(*) AS orders, sum(amount) AS amount
FROM tumble('orders', '{WINDOW_MS}ms', grace => '{GRACE_MS}ms', time => 'created') GROUP BY window_start, key"""
LARGE = f"SELECT key, created AS time, id, amount FROM orders WHERE amount >= {LARGE_AMOUNT}"


class Order(NamedTuple):
    id: int
    customer: str
    created: int
    amount: int


class Version(NamedTuple):
    """A schema of the orders. Each version has one more field in front, and from the second on, `amount` is a long."""

    id: int
    added_fields: int

    @staticmethod
    def register(registry: str, added_fields: int) -> Version:
        added = [{"name": f"added{number}", "type": "long", "default": 0} for number in range(added_fields)]
        types = {"id": "long", "customer": "string", "created": "long", "amount": "long" if added else "int"}
        fields = [*added, *({"name": name, "type": kind} for name, kind in types.items())]
        body = {"schema": json.dumps({"type": "record", "name": "Order", "fields": fields})}
        response = until_ok(partial(request, body=body), registry, "/subjects/orders-value/versions")
        return Version(response["id"], added_fields)

    def encode(self, order: Order) -> bytes:
        customer = varint(len(order.customer)) + order.customer.encode()
        fields = [
            varint(7) * self.added_fields,
            varint(order.id),
            customer,
            varint(order.created),
            varint(order.amount),
        ]
        return b"\0" + self.id.to_bytes(4) + b"".join(fields)


def varint(number: int) -> bytes:
    """Encodes an Avro int or long that is not negative."""
    encoded, rest = bytearray(), number << 1
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def expected_totals(orders: list[Order]) -> list[Row]:
    amounts = defaultdict(list)
    for order in orders:
        amounts[order.customer, order.created - order.created % WINDOW_MS].append(order.amount)
    return [{"key": key, "time": at, "orders": len(each), "amount": sum(each)} for (key, at), each in amounts.items()]


def expected_large(orders: list[Order]) -> list[Row]:
    large = (order for order in orders if order.amount >= LARGE_AMOUNT)
    return [{"key": order.customer, "time": order.created, "id": order.id, "amount": order.amount} for order in large]


def retry(call: Callable[[float], object]) -> None:
    """Repeats a transactional call until its outcome is known."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        try:
            call(10)
            return
        except KafkaException as error:
            if not error.args[0].retriable() or time.monotonic() > deadline:
                raise


class Feed:
    """Produces the orders, and keeps those that were committed."""

    def __init__(self, bootstrap: str, registry: str, seed: int) -> None:
        self.registry, self.versions = registry, [Version.register(registry, 0)]
        transactions = {"transactional.id": "feed", "transaction.timeout.ms": 300_000}
        self.producer = Producer({"bootstrap.servers": bootstrap, **transactions, **CLIENT_CONFIG})
        retry(self.producer.init_transactions)
        self.random = random.Random(seed)
        # The event time. No order is behind it by the grace period or more.
        self.clock = START_MS
        self.committed: list[Order] = []
        self.aborted = 0

    def add_version(self) -> None:
        self.versions.append(Version.register(self.registry, len(self.versions)))

    def next_orders(self) -> list[Order]:
        orders = []
        for _ in range(ORDERS_PER_TRANSACTION):
            self.clock += STEP_MS
            customer, amount = f"c{self.random.randrange(CUSTOMERS)}", self.random.randrange(1, 1000)
            created = self.clock - self.random.randrange(GRACE_MS)
            orders.append(Order((self.clock - START_MS) // STEP_MS, customer, created, amount))
        return orders

    def send(self, orders: list[Order], commit: bool = True) -> bool:
        """Writes one transaction, spread over all partitions, and returns whether it was committed."""
        self.producer.begin_transaction()
        try:
            for number, order in enumerate(orders):
                # Some producers are still on an earlier version.
                value = self.versions[-1 if number % 3 else number % len(self.versions)].encode(order)
                self.producer.produce("orders", value, order.customer, partition=number % SOURCE_PARTITIONS)
            # Without this, an abort would discard the records before they reach the log.
            self.producer.flush(TIMEOUT_SECONDS)
            if commit:
                retry(self.producer.commit_transaction)
                self.committed += orders
                return True
        except KafkaException as error:
            if not error.args[0].txn_requires_abort() and error.args[0].code() != KafkaError._STATE:
                raise
        retry(self.producer.abort_transaction)
        self.aborted += len(orders)
        return False

    def commit(self, orders: list[Order]) -> None:
        if not any(self.send(orders) for _ in range(3)):
            raise RuntimeError("three transactions in a row were aborted")

    def run(self, stop: threading.Event) -> None:
        while not stop.wait(0.05):
            orders = self.next_orders()
            if self.random.random() < 0.15:
                # A query that took the time from an aborted record would close its windows too early.
                self.send([*orders, orders[0]._replace(created=self.clock + 100 * WINDOW_MS)], commit=False)
            else:
                self.send(orders)

    def closing_orders(self) -> list[Order]:
        """Returns one order for each partition, late enough to close all earlier windows."""
        self.clock += 2 * WINDOW_MS + GRACE_MS
        return [Order(0, "closing", self.clock, 1)] * SOURCE_PARTITIONS


def open_consumer(bootstrap: str, topic: str, isolation: str) -> Consumer:
    config = {"bootstrap.servers": bootstrap, "group.id": "unused", "enable.auto.commit": False}
    consumer = Consumer(config | {"isolation.level": isolation, "enable.partition.eof": True} | CLIENT_CONFIG)
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(TARGET_PARTITIONS)])
    return consumer


def next_row(consumer: Consumer, at_end: set[int | None]) -> Row | None:
    """Polls once, and adds a partition to `at_end` when it has no more records."""
    message = consumer.poll(0.1)
    if message is None:
        return None
    if error := message.error():
        if error.code() == KafkaError._PARTITION_EOF:
            at_end.add(message.partition())
        return None
    return {"key": (message.key() or b"").decode(), **json.loads(message.value() or b"{}")}


class Job:
    """A named query, which writes to the topic of the same name."""

    def __init__(self, testbed: Testbed, proxy: RegistryProxy, name: str, select: str) -> None:
        self.testbed, self.proxy, self.name, self.select = testbed, proxy, name, select
        self.options = ["--schema-registry", proxy.url]
        testbed.create(name, TARGET_PARTITIONS)
        self.watcher = open_consumer(testbed.cluster.bootstrap, name, "read_uncommitted")
        self.instances: list[subprocess.Popen[bytes]] = []

    def start(self) -> None:
        command = self.testbed.command(
            "sql", *self.options, "--name", self.name, f"INSERT INTO {self.name} {self.select}"
        )
        with open(self.testbed.directory / f"{self.name}-{len(self.instances)}.log", "wb") as log:
            self.instances.append(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log))

    def close(self) -> None:
        for process in self.instances:
            process.kill()
            process.wait()
        self.watcher.close()

    def log(self, instance: int = -1) -> str:
        return (self.testbed.directory / f"{self.name}-{instance % len(self.instances)}.log").read_text()

    def require_running(self) -> None:
        if (code := self.instances[-1].poll()) is not None:
            raise RuntimeError(f"{self.name} exited with {code}:\n{self.log()}")

    def kill(self) -> None:
        self.require_running()
        self.instances[-1].kill()
        self.instances[-1].wait()

    def wait_for_output(self, since: int) -> None:
        """Returns as soon as the query sends a row for this event time or later, which is before it commits."""
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while (row := next_row(self.watcher, set())) is None or row["time"] < since:
            self.require_running()
            if time.monotonic() > deadline:
                raise RuntimeError(f"{self.name} wrote no new row in {TIMEOUT_SECONDS} s:\n{self.log()}")

    def wait_until(self, condition: Callable[[], bool], what: str) -> None:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while not condition():
            self.require_running()
            if time.monotonic() > deadline:
                raise RuntimeError(f"{self.name} did not {what} in {TIMEOUT_SECONDS} s:\n{self.log()}")
            time.sleep(0.1)

    def wait_for_registry_warning(self, after: int) -> None:
        """Returns when the log names the registry after this position."""
        self.wait_until(lambda: "Schema Registry" in self.log()[after:], "warn")

    def wait_for_commit(self) -> None:
        """Reads only the first committed row. While the query keeps writing, a consumer may never see the end."""
        with closing(open_consumer(self.testbed.cluster.bootstrap, self.name, "read_committed")) as consumer:
            self.wait_until(lambda: next_row(consumer, set()) is not None, "commit")

    def output(self, isolation: str = "read_committed") -> list[Row]:
        rows, at_end, deadline = [], set[int | None](), time.monotonic() + TIMEOUT_SECONDS
        with closing(open_consumer(self.testbed.cluster.bootstrap, self.name, isolation)) as consumer:
            while len(at_end) < TARGET_PARTITIONS:
                if row := next_row(consumer, at_end):
                    rows.append(row)
                elif time.monotonic() > deadline:
                    raise RuntimeError(f"cannot read {self.name} to its end")
        return rows

    def stop_after(self, rows: int, expected_code: int) -> None:
        """Interrupts the query when it has committed this many rows, or when it has had enough time for them."""
        deadline = time.monotonic() + 30
        while len(self.output()) < rows and time.monotonic() < deadline:
            time.sleep(0.5)
        self.require_running()
        self.instances[-1].send_signal(signal.SIGINT)
        if (code := self.instances[-1].wait(TIMEOUT_SECONDS)) != expected_code:
            raise RuntimeError(f"{self.name} exited with {code} after SIGINT:\n{self.log()}")


def kill_jobs(jobs: list[Job], feed: Feed, chance: random.Random) -> str:
    moment = chance.choice(["while it writes"] * 3 + ["while it runs", "while it starts"])
    for job in jobs:
        job.wait_for_output(feed.clock)
        if moment == "while it runs":
            time.sleep(chance.uniform(0, 1))
        job.kill()
        job.start()
        if moment == "while it starts":
            time.sleep(chance.uniform(0, 0.3))
            job.kill()
            job.start()
    return f"killed each query {moment}"


def kill_broker(jobs: list[Job], feed: Feed, chance: random.Random) -> str:
    for job in chance.sample(jobs, len(jobs)):
        job.wait_for_output(feed.clock)
    cluster = jobs[0].testbed.cluster
    cluster.nodes[1].kill()
    time.sleep(chance.uniform(0, 4))
    cluster.nodes[1].start()
    cluster.wait_until_ready()
    for job in jobs:
        job.wait_for_output(feed.clock)
    return "killed the broker, and the queries continued"


def fence_jobs(jobs: list[Job], feed: Feed, _chance: random.Random) -> str:
    for job in jobs:
        job.wait_for_output(feed.clock)
        job.start()
        code = job.instances[-2].wait(TIMEOUT_SECONDS)
        if code != 1 or "another instance has taken over" not in job.log(-2):
            raise RuntimeError(f"the first instance of {job.name} exited with {code}:\n{job.log(-2)}")
    return "a second instance of each query fenced the first"


def fail_registry(jobs: list[Job], feed: Feed, chance: random.Random, refuses: bool, kills: bool) -> str:
    for job in jobs:
        job.wait_for_output(feed.clock)
    proxy, positions = jobs[0].proxy, [len(job.log()) for job in jobs]
    with proxy.refusing_connections() if refuses else proxy.responding_with_503():
        feed.add_version()
        for job, position in zip(jobs, positions):
            job.wait_for_registry_warning(position)
            if kills:
                job.kill()
                job.start()
                job.wait_for_registry_warning(0)
        time.sleep(chance.uniform(0, 3))
    for job in jobs:
        job.wait_for_output(feed.clock)
    failure = "refused connections" if refuses else "responded with 503"
    return f"the registry {failure} for version {len(feed.versions)}{', and each query was killed' if kills else ''}"


def run_faults(jobs: list[Job], feed: Feed, seed: int, job_kills: int) -> None:
    chance, stop, started = random.Random(seed), threading.Event(), time.monotonic()
    faults: list[Callable[[list[Job], Feed, random.Random], str]] = [fence_jobs]
    faults += [kill_jobs] * job_kills + [kill_broker] * BROKER_KILLS
    faults += [
        partial(fail_registry, refuses=refuses, kills=kills) for refuses in (False, True) for kills in (False, True)
    ]
    chance.shuffle(faults)
    with ThreadPoolExecutor(1) as pool:
        feeding = pool.submit(feed.run, stop)
        try:
            # Only a query with offsets waits for the registry at its start.
            for job in jobs:
                job.wait_for_commit()
            for fault in faults:
                outcome = fault(jobs, feed, chance)
                print(f"{time.monotonic() - started:5.1f} s  {outcome}", flush=True)
        finally:
            stop.set()
            # A failure of the feed explains why a query wrote nothing.
            feeding.result()


def differences(name: str, found: list[Row], expected: list[Row]) -> Iterator[str]:
    ours, theirs = (Counter(json.dumps(row, sort_keys=True) for row in rows) for rows in (found, expected))
    duplicates = Counter({row: count - 1 for row, count in ours.items() if count > 1})
    kinds = {"duplicate": duplicates, "unexpected": ours - duplicates - theirs, "missing": theirs - ours}
    for kind, rows in kinds.items():
        if rows:
            yield f"{name} has {rows.total()} {kind} rows, such as {next(iter(rows))}"


def finish(totals: Job, large: Job, feed: Feed) -> Iterator[str]:
    """Closes the last windows, sends a late record, stops the queries, and returns the problems in their output."""
    feed.commit(feed.closing_orders())
    expected = {totals: expected_totals(feed.committed), large: expected_large(feed.committed)}
    for job, rows in expected.items():
        yield from differences(f"the batch query of {job.name}", job.testbed.query(job.select, *job.options), rows)
    # These close the window of the previous closing orders. Their own window stays open.
    feed.commit([feed.committed[0]._replace(amount=1), *feed.closing_orders()])
    for job, rows in expected.items():
        job.stop_after(len(rows), 4 if job is totals else 0)
        output = job.output()
        aborted = len(job.output("read_uncommitted")) - len(output)
        print(
            f"{job.name}: {len(job.instances)} instances wrote {len(output):,} committed and {aborted:,} aborted rows"
        )
        yield from differences(f"topic {job.name}", output, rows)
    if "1 record had a closed window" not in totals.log():
        yield f"totals did not report exactly one late record:\n{totals.log()}"
    for instance in range(len(totals.instances) - 1):
        if "closed window" in totals.log(instance):
            yield f"totals reported a late record before there was one:\n{totals.log(instance)}"


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 32), metavar="N", help="[default: random]")
    parser.add_argument(
        "--kills", type=int, default=JOB_KILLS, metavar="N", help="rounds in which the queries are killed"
    )
    given = parser.parse_args()
    print(f"seed {given.seed}", flush=True)
    # The feed's thread must not delay a kill until the query has committed.
    sys.setswitchinterval(0.0002)
    with start_testbed(given) as testbed, ExitStack() as stack:
        testbed.create("orders", SOURCE_PARTITIONS)
        registry = stack.enter_context(testbed.registry()).address
        proxy = stack.enter_context(closing(RegistryProxy(registry)))
        feed = Feed(testbed.cluster.bootstrap, registry, given.seed)
        # The queries take their columns from a sample of the records.
        feed.commit(feed.next_orders())
        totals = stack.enter_context(closing(Job(testbed, proxy, "totals", TOTALS)))
        large = stack.enter_context(closing(Job(testbed, proxy, "large", LARGE)))
        totals.start()
        large.start()
        run_faults([totals, large], feed, given.seed, given.kills)
        problems = list(finish(totals, large, feed))
    for problem in problems:
        print(f"FAIL {problem}")
    print(f"{len(feed.committed):,} committed and {feed.aborted:,} aborted orders, {len(problems)} problems")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
