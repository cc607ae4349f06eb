"""Measures the CPU time and the memory of a rebalance plan for large generated clusters."""

import argparse
import os
import subprocess
import sys
from pathlib import Path


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, help="the binary to measure")
    parser.add_argument("snapshots", type=Path, help="the directory that the planner's `write_snapshots` has filled")
    options, first = parser.parse_args(), None
    for path in sorted(options.snapshots.glob("large-*.json")):
        command = [options.logbus, "partitions", "reassign", "plan", "--balance", "--leaders", "--out", "-"]
        process = subprocess.Popen([*command, "--snapshot", path], stdout=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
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
    return 0 if first else 1


if __name__ == "__main__":
    sys.exit(main())
