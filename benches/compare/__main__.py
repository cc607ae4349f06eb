"""Lists the benchmarks, or runs the one that the first argument names."""

import importlib
import signal
import sys

from benches.compare.support import machine

# The module of each benchmark, and what it measures.
BENCHMARKS = {
    "pairs": ("pairs", "Brokers against each other: logbus, Apache Kafka, a null broker or raw I/O"),
    "releases": ("releases", "Two logbus binaries: the broker, the tools and the admin daemon"),
    "smoke": ("smoke", "The regression check: ratios to the null broker, and `instructions`"),
    "instructions": ("instructions", "Instructions per request, against the committed counts"),
    "admin": ("scenarios.admin", "CPU time, memory and response times of `logbus admin`"),
    "backup": ("scenarios.backup", "Backups to a stream, a directory and a bucket"),
    "busy-cluster": ("scenarios.busy_cluster", "Two logbus binaries: `health` and the daemon among 200 busy groups"),
    "compaction": ("scenarios.compaction", "The log cleaner, beside Apache Kafka's"),
    "copy": ("scenarios.copy_rate", "`logbus copy` beside MirrorMaker 2, and an idle standby"),
    "drills": ("scenarios.drills", "What clients see of a failover, a rolling restart or a reassignment"),
    "dump-log": ("scenarios.dump_log", "The check of a log, beside `kafka-dump-log --deep-iteration`"),
    "failover": ("scenarios.failover", "How long writes wait after a crash, a vanished host or a sick broker"),
    "groups": ("scenarios.groups", "Consumer groups and share groups"),
    "growth": ("scenarios.growth", "The effect of ten times the partitions, groups, connections or bytes"),
    "lag": ("scenarios.lag", "`lag` and `health`, beside `kafka-consumer-groups --describe`"),
    "large-cluster": ("scenarios.large_cluster", "`health` and `brokers rebalance` with 1,000 mock brokers"),
    "partitions": ("scenarios.partitions", "Three nodes with 100,000 replicated partitions: queries, stops and restarts"),
    "recovery": ("scenarios.recovery", "Two logbus binaries: the time until all partitions are writable after a crash"),
    "round-trips": ("scenarios.round_trips", "The round trips and bytes of each command, 80 ms from its cluster"),
    "saturation": ("scenarios.saturation", "Checks that no ISR changes under full load, or with all disks slow"),
    "schemas": ("scenarios.schemas", "Avro decoding, key search and loading a registry"),
    "slow-syncs": ("scenarios.slow_syncs", "One write to each of 1,000 partitions, on a disk with slow syncs"),
    "sql": ("scenarios.sql", "The speed and memory of `logbus sql`"),
    "tiering": ("scenarios.tiering", "Remote reads, and a new replica of a tiered partition"),
    "tls": ("scenarios.tls", "The cost of TLS on one node"),
    "top": ("scenarios.top", "Two logbus binaries: what `top` costs, and how long a key takes, with 40,000 partitions"),
    "transactions": ("scenarios.transactions", "The cost of transactions"),
    "watched": ("scenarios.watched", "What `top`, scrapes and REST requests cost a broker"),
}


def usage() -> str:
    rows = "".join(f"  {name:15}{summary}\n" for name, (_, summary) in BENCHMARKS.items())
    return f"Usage: benches/run NAME [OPTION...]\n\n{rows}\n`benches/run NAME --help` describes one."


def terminate(*_: object) -> None:
    """Unwinds as Ctrl-C does, so that the data is deleted. Ignores the second signal that timeout(1) sends."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(128 + signal.SIGTERM)


def main() -> int:
    name = sys.argv.pop(1) if len(sys.argv) > 1 else "--help"
    if name in ("-h", "--help"):
        print(usage())
        return 0
    if name not in BENCHMARKS:
        print(f"There is no benchmark {name}.\n\n{usage()}", file=sys.stderr)
        return 2
    sys.argv[0] = f"run {name}"
    signal.signal(signal.SIGTERM, terminate)
    machine.raise_file_limit()
    return int(importlib.import_module(f"benches.compare.{BENCHMARKS[name][0]}").main())


if __name__ == "__main__":
    sys.exit(main())
