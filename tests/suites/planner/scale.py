"""Measures the CPU time and the memory of a rebalance plan for large generated clusters, and checks each topic's spread."""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections import Counter, defaultdict
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path


def piled_topics(snapshot: Path, plan: str) -> tuple[int, int]:
    """Counts the topics of 12 or more partitions, and those of which the plan gives a broker more than is even.

    That is more leaders than the broker with the most had before, and over a third of them.
    """
    moved = {(move["topic"], move["partition"]): move["replicas"][0] for move in json.loads(plan)["partitions"]}
    before, after = defaultdict[str, Counter[int]](Counter), defaultdict[str, Counter[int]](Counter)
    for partition in json.loads(snapshot.read_text())["partitions"]:
        topic, leader = partition["topic"], partition["replicas"][0]["broker"]
        before[topic][leader] += 1
        after[topic][moved.get((topic, partition["partition"]), leader)] += 1
    large = [topic for topic in before if before[topic].total() >= 12]
    limits = {topic: max(*before[topic].values(), before[topic].total() / 3) for topic in large}
    return len(large), sum(max(after[topic].values()) > limits[topic] for topic in large)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, help="the binary to measure")
    parser.add_argument("snapshots", type=Path, help="the directory that the planner's `write_snapshots` has filled")
    options, first, piled = parser.parse_args(), None, 0
    for path in sorted(options.snapshots.glob("large-*.json")):
        command = [options.logbus, "partitions", "reassign", "plan", "--balance", "--leaders", "--out", "-"]
        with tempfile.TemporaryFile("w+") as plan:
            process = subprocess.Popen([*command, "--snapshot", path], stdout=plan)
            _, status, usage = os.wait4(process.pid, 0)
            plan.seek(0)
            text = plan.read()
        if os.waitstatus_to_exitcode(status) != 5:
            return 1
        seconds, megabytes = usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1000
        first = first or (seconds, megabytes)
        _, brokers, replicas = path.stem.split("-")
        print(
            f"{brokers} brokers, {replicas} replicas: {seconds:.2f} s ({seconds / first[0]:.1f} times the first),",
            end=" ",
        )
        print(f"{megabytes:.0f} MB ({megabytes / first[1]:.1f} times)", flush=True)
        # In a process of its own, because the memory of this one counts for the next child.
        with ProcessPoolExecutor(1) as pool:
            topics, piled_here = pool.submit(piled_topics, path, text).result()
        print(f"    {piled_here} of {topics} topics are piled onto one broker")
        piled += piled_here
    return 0 if first and not piled else 1


if __name__ == "__main__":
    sys.exit(main())
