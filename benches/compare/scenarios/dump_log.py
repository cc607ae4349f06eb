"""Compares the check of `logbus dump-log DIR` with Apache Kafka's `kafka-dump-log --deep-iteration` on the same log.

    benches/run dump-log                        about three minutes, 2.2 GB of disk
    benches/run dump-log --megabytes 100        a rehearsal

The log has records of 1,000 bytes, and is in the page cache. `tenth` is the check of a log with a tenth of the records.
Each figure is the median of the rounds, from process start to exit. The figures are JSON on stdout. The exit code is 1
if the check is less than 5 times as fast as Kafka's tool, or needs 64 MB.
"""

import argparse
import json
import os
import statistics
import tempfile
from pathlib import Path

from benches.compare.support import brokers
from benches.compare.support.cost import cost_of

MIN_RATIO, MAX_MEGABYTES = 5, 64
RECORD_BYTES = 1000


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=brokers.RELEASE_BINARY, metavar="BIN")
    parser.add_argument("--megabytes", type=int, default=2000, help="size of the log")
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    tools = brokers.Tools(options.logbus)
    with tempfile.TemporaryDirectory() as directory, brokers.Logbus(tools, directory, brokers.UNBOUNDED_CACHE) as broker:
        records = options.megabytes * 1_000_000 // RECORD_BYTES
        for topic, count in {"whole": records, "tenth": records // 10}.items():
            broker.create(topic)
            broker.tool("bench", "produce", topic, "-n", count, "-s", RECORD_BYTES)
        broker.stop()
        os.sync()
        whole, tenth = Path(broker.data, "whole-0"), Path(broker.data, "tenth-0")
        files = ",".join(map(str, sorted(whole.glob("*.log"))))
        commands = {
            "logbus": [tools.logbus, "dump-log", str(whole)],
            "tenth": [tools.logbus, "dump-log", str(tenth)],
            "kafka": [*tools.java(), "org.apache.kafka.tools.DumpLogSegments", "--deep-iteration", "--files", files],
        }
        # The first round fills the page cache.
        rounds = [{name: cost_of(words) for name, words in commands.items()} for _ in range(options.rounds + 1)][1:]
    seconds = {name: statistics.median(costs[name].seconds for costs in rounds) for name in commands}
    megabytes = {name: max(costs[name].peak_rss_mb for costs in rounds) for name in commands}
    ratio, growth = seconds["kafka"] / seconds["logbus"], seconds["logbus"] / seconds["tenth"]
    print(json.dumps({"seconds": seconds, "peak_megabytes": megabytes, "ratio": ratio, "growth": growth}, indent=2))
    return int(ratio < MIN_RATIO or megabytes["logbus"] >= MAX_MEGABYTES)
