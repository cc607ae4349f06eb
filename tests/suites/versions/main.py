"""Runs every command and route that talks to a cluster on real Apache Kafka releases, and checks the results.

It needs `make setup`. The rows are in `rows/`.
"""

import argparse
import re
import signal
import sys
import traceback
from pathlib import Path

from tests.suites.versions import coverage
from tests.suites.versions.rows import EXEMPTIONS, ROWS
from tests.suites.versions.runner import Selection, run_release
from tests.suites.versions.table import Situation

RELEASES = ["2.8.2", "3.6.2", "3.9.1", "4.1.1", "4.4.0"]
SMOKE_RELEASE = "3.6.2"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    situations = [situation.value for situation in Situation]
    parser.add_argument("--logbus", type=Path, required=True, help="the binary to test")
    parser.add_argument("--release", action="append", help=f"may be repeated (default: {', '.join(RELEASES)})")
    parser.add_argument("--situation", action="append", choices=situations, help="may be repeated (default: all)")
    parser.add_argument("--rows", type=re.compile, default="", metavar="REGEX", help="match row names or commands")
    parser.add_argument("--smoke", action="store_true", help=f"run only the main rows, on Kafka {SMOKE_RELEASE}")
    parser.add_argument("--coverage", action="store_true", help="only check that every command and route has a row")
    parser.add_argument("--list", action="store_true", help="print the selected rows instead of running them")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the data and logs in DIR/RELEASE")
    parser.add_argument("--verbose", action="store_true", help="also print the rows that pass")
    return parser.parse_args()


def main() -> int:
    arguments = parse_arguments()
    logbus = arguments.logbus.resolve()
    rows = [row for row in ROWS if any(arguments.rows.search(text) for text in (row.name, *row.covers))]
    selection = Selection(
        rows=[row for row in rows if row.smoke or not arguments.smoke],
        situations=[Situation(name) for name in arguments.situation or Situation],
        verbose=arguments.verbose,
    )
    if not any(selection.rows_in(situation) for situation in Situation):
        sys.exit("error: no row matches the options; --list shows the rows")
    if arguments.list:
        for row in selection.rows:
            print(f"{row.name}: {', '.join(row.covers)}")
        return 0

    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    failures = coverage.gaps(coverage.commands(logbus) | coverage.routes(logbus), ROWS, EXEMPTIONS)
    releases = arguments.release or ([SMOKE_RELEASE] if arguments.smoke else RELEASES)
    for release in [] if arguments.coverage else releases:
        try:
            failures += run_release(release, logbus, selection, arguments.keep and arguments.keep / release)
        except Exception:  # noqa: BLE001 - The other releases still run.
            traceback.print_exc()
            failures.append(f"{release}: the cluster failed")
    for failure in failures:
        print(f"FAILED {failure}")
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
