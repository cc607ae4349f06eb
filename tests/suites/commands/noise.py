"""Counts the lines on stderr of Getting started and of ten daily tasks, on a terminal. Prints a column per binary."""

import argparse
import signal
import subprocess
import sys
from pathlib import Path

from tests.harness import ROOT
from tests.suites.commands import examples, sandbox

# These run on three brokers, which the current profile selects.
TASKS = (
    "logbus topics create invoices --partitions 3",
    "logbus topics describe orders",
    "echo key:value | logbus produce orders --key-separator :",
    "logbus consume orders --from-beginning -n 3",
    "logbus lag billing",
    "logbus configs set --topic orders retention.ms=30d",
    "logbus groups reset-offsets billing --topic orders --to-earliest --create --execute",
    "logbus undo last --yes",
    "logbus apply --file manifest.json --yes",
    "logbus topics delete invoices --yes",
)
MANIFEST = """echo '{"topics": {"refunds": {"partitions": 1}}}' > manifest.json"""


def stderr_lines(box: sandbox.Sandbox, line: str) -> list[str]:
    """Returns the lines that stay on the screen, so a spinner that is redrawn does not add up."""
    result = box.run(f"{{ {line}\n}} >/dev/null", has_terminal=True, timeout_s=60)
    if result.code not in (0, 5):
        raise RuntimeError(f"{line} exited with {result.code}:\n{result.text}")
    return [text for text in result.screen if text.strip()]


def measure(logbus: Path, guide: list[str]) -> list[list[str]]:
    with sandbox.start(logbus, logbus, 1) as box:
        found = [stderr_lines(box, line) for line in guide]
    with sandbox.start(logbus, logbus, 3, [*examples.SETUP, MANIFEST, "logbus profiles use prod"]) as box:
        return found + [stderr_lines(box, line) for line in TASKS]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binaries", nargs="+", type=lambda path: Path(path).resolve(), metavar="LOGBUS")
    parser.add_argument("--guide", default="HEAD", metavar="COMMIT", help="has a guide that all binaries can run")
    parser.add_argument("--show", action="store_true", help="also print the lines")
    options = parser.parse_args()
    sandbox.enter_namespace()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    page = subprocess.check_output(["git", "show", f"{options.guide}:docs/getting-started.md"], cwd=ROOT, text=True)
    guide = [line[2:] for line in page.splitlines() if line.startswith("$ ") and not line.endswith("&")]
    columns = [measure(binary, guide) for binary in options.binaries]
    print("| Command |", " | ".join(binary.name for binary in options.binaries), "|")
    print("|---|" + "---:|" * len(columns))
    for title, lines, first in (("Getting started", guide, 0), ("Daily tasks", TASKS, len(guide))):
        counts = [[len(found) for found in column[first : first + len(lines)]] for column in columns]
        for line, *row in zip(lines, *counts, strict=True):
            print("| `" + line.replace("|", "\\|") + "` |", " | ".join(map(str, row)), "|")
        print(f"| **{title}** |", " | ".join(str(sum(column)) for column in counts), "|")
    for binary, column in zip(options.binaries, columns, strict=True) if options.show else ():
        print(f"\n{binary.name}:")
        for line, found in zip([*guide, *TASKS], column, strict=True):
            print(f"$ {line}", *found, sep="\n")


if __name__ == "__main__":
    main()
