#!/usr/bin/env python3
"""Compares the machine code of each crate in the release build with benches/code-size.tsv.

The time of a build follows the amount of code that the compiler generates, and unlike a time, that amount is the same on
every run. It includes what the linker later drops. This script fails if the total has grown by more than 5%.
"""

import argparse
import json
import subprocess
import sys
from collections import Counter
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
RECORDED = ROOT / "benches/code-size.tsv"
MAX_GROWTH = 1.05


def compiler() -> str:
    """Returns the compiler's release and target, because sizes from different ones cannot be compared."""
    lines = subprocess.check_output(["rustc", "-vV"], cwd=ROOT, text=True).splitlines()
    fields = dict(line.split(": ", 1) for line in lines if ": " in line)
    return f"rustc {fields['release']} for {fields['host']}"


def code_bytes(library: str) -> int:
    """Returns the code and constants of an archive, without its symbol tables and Rust's metadata."""
    # `size` complains about a member that is not an object file, and still prints the others.
    table = subprocess.run(["size", library], capture_output=True, text=True, check=False).stdout
    rows = table.splitlines()[1:]
    if not rows:
        sys.exit(f"error: `size {library}` found no object file")
    return sum(int(row.split()[0]) for row in rows)


def measure() -> Counter[str]:
    """Builds the release profile, and returns the kilobytes of each crate."""
    command = ["cargo", "build", "--release", "--message-format=json-render-diagnostics"]
    sizes: Counter[str] = Counter()
    for line in subprocess.check_output(command, cwd=ROOT, text=True).splitlines():
        message = json.loads(line)
        for file in message.get("filenames", []):
            if file.endswith(".rlib"):
                sizes[message["target"]["name"]] += code_bytes(file) // 1000
    return +sizes


def write(sizes: Counter[str]) -> None:
    rows = [f"{name}\t{size}" for name, size in sorted(sizes.items())]
    RECORDED.write_text("\n".join([f"crate\tKB with {compiler()}", *rows]) + "\n")


def read() -> Counter[str]:
    if not RECORDED.exists():
        sys.exit(f"error: {RECORDED} does not exist\nhint: run `make code-size ARGS=--record`")
    header, *rows = RECORDED.read_text().splitlines()
    recorded_with = header.partition(" with ")[2]
    if recorded_with != compiler():
        sys.exit(
            f"error: {RECORDED.name} was recorded with {recorded_with}, and this is {compiler()}\n"
            "hint: run `make code-size ARGS=--record` on the commit that you compare with"
        )
    return Counter({name: int(size) for name, size in (row.split("\t") for row in rows)})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", action="store_true", help="replace the recorded sizes with the current ones")
    if parser.parse_args().record:
        write(measure())
        return 0
    recorded = read()
    current = measure()
    for name, growth in (current - recorded).most_common(10):
        print(f"{name} grew by {growth:,} KB, to {current[name]:,} KB")
    ratio = current.total() / recorded.total()
    print(f"All crates have {current.total():,} KB of code, which is {ratio:.1%} of the recorded size.")
    if ratio > MAX_GROWTH:
        print("hint: CONTRIBUTING.md explains how to generate less code, under 'Build time'")
        print("hint: if the growth is justified, run `make code-size ARGS=--record`")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
