"""The commands whose rates `releases` compares, and the records that they work on."""

import shlex
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from benches.compare.scenarios import sql
from benches.compare.support import brokers
from benches.compare.support.cost import Cost, cost_of

# The topic that commands write to. It is empty at the start of each run.
SINK = "sink"


class Orders:
    """JSON records with keys: in a file, and in a topic with one partition."""

    def __init__(self, broker: brokers.Broker, records: int) -> None:
        self.broker, self.records, self.topic = broker, records, f"orders_{records}"
        self.file = Path(broker.directory, f"{self.topic}.tsv")
        with open(self.file, "w", encoding="utf-8") as file:
            file.writelines(sql.order_lines(records))
        broker.create(self.topic)
        broker.tool("produce", self.topic, "-k", "\t", "-f", self.file, "-q")

    def fill_in(self, template: str) -> str:
        return template.format(
            at=self.broker.address,
            topic=self.topic,
            segment=Path(self.broker.data, f"{self.topic}-0", f"{0:020}.log"),
            sink=SINK,
            records=self.records,
            keys=sql.keys_of(self.records),
            failed=sql.failed_orders(self.records),
        )


@dataclass(frozen=True)
class Tool:
    """A command line, with the placeholders of `Orders`. The records are also on its stdin."""

    line: str
    # Text that it must print. Without it, the command must write every record to {sink}, or else print a line for each.
    expected: str = ""

    def cost(self, program: list[str], orders: Orders, stdout: IO[bytes] | int = subprocess.DEVNULL) -> Cost:
        broker, writes = orders.broker, "{sink}" in self.line
        if writes:
            broker.create(SINK)
        with open(orders.file, "rb") as stdin:
            cost = cost_of([*program, *map(orders.fill_in, shlex.split(self.line))], stdin=stdin, stdout=stdout)
        if writes:
            written = int(broker.tool("offsets", "get", SINK, "-o", "csv", "--columns", "offset", "--no-headers"))
            if written != orders.records:
                raise RuntimeError(f"`{self.line}` wrote {written} of {orders.records} records")
            broker.delete(SINK)
        return cost

    def verify(self, binary: str, orders: Orders) -> None:
        """Checks that the command does the work that is being measured."""
        with tempfile.TemporaryFile() as output:
            self.cost([binary], orders, output)
            output.seek(0)
            if self.expected:
                is_right = orders.fill_in(self.expected).encode() in output.read()
            else:
                is_right = "{sink}" in self.line or sum(1 for _ in output) >= orders.records
        if not is_right:
            raise RuntimeError(f"{binary} printed a wrong result for `{orders.fill_in(self.line)}`")


def query(statement: str, count: str) -> Tool:
    return Tool(f"sql -b {{at}} -o json {shlex.quote(statement)}", f'"n":{count}')


COPY = "copy {topic} {sink} -b {at} --to-bootstrap-server {at}"
TOOLS = {
    "produce": Tool("produce {sink} -k '\t' -q -b {at}"),
    "consume": Tool("consume {topic} --from earliest --until end -q -b {at}"),
    "consume-json": Tool("consume {topic} --from earliest --until end -q -f json -b {at}"),
    "dump-log": Tool("dump-log {segment} --print-data-log"),
    "sql-filter": query(sql.COMPARISONS["filter"].statement.format(large="{topic}"), "{failed}"),
    "sql-group-by": query("SELECT count(*) AS n FROM (SELECT sum(amount) s FROM {topic} GROUP BY key)", "{keys}"),
    "copy": Tool(COPY),
    # A filter makes it read every record, and not only the headers of batches.
    "copy-filtered": Tool(f"{COPY} --key-regex user"),
    "kafka-console-producer": Tool("kafka-console-producer --topic {sink} --bootstrap-server {at}"),
    "kafka-console-consumer": Tool(
        "kafka-console-consumer --topic {topic} --from-beginning --max-messages {records} --bootstrap-server {at}"
    ),
    "kafka-dump-log": Tool("kafka-dump-log --files {segment} --print-data-log"),
    "kafka-producer-perf-test": Tool(
        "kafka-producer-perf-test --topic {sink} --num-records {records} --record-size 150 --throughput -1"
        " --bootstrap-server {at}"
    ),
    "kafka-consumer-perf-test": Tool(
        "kafka-consumer-perf-test --topic {topic} --num-records {records} --bootstrap-server {at}", ", {records},"
    ),
}
