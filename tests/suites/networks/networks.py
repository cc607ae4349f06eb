"""Runs three combined nodes with default configs on slow networks and behind a firewall. It needs root."""

import argparse
import os
import shutil
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness import ROOT
from tests.harness.isolated.namespaces import IsolatedError, call_isolated
from tests.harness.isolated.setting import SYNTAX, parse_setting
from tests.suites.networks.cases import CASES
from tests.suites.networks.testbed import play


def parse_arguments() -> argparse.Namespace:
    listing = "\n".join(f"  {name} ({case.setting})\n      {case.steps.__doc__}" for name, case in CASES.items())
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=f"cases:\n{listing}", formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("cases", nargs="*", metavar="CASE", default=list(CASES), help="default: all")
    parser.add_argument("--logbus", type=os.path.abspath, default=f"{ROOT}/target/release/logbus", help="the binary")
    parser.add_argument("--kafka", action="store_true", help="run the nodes on Apache Kafka instead of that binary")
    parser.add_argument("--setting", type=parse_setting, help=f"instead of each case's own: {SYNTAX}")
    parser.add_argument("--jobs", type=int, default=3, help="the number of cases that run at once (default: 3)")
    parser.add_argument("--keep", action="store_true", help="also keep the logs of the cases that pass")
    given = parser.parse_args()
    for name in given.cases:
        if name not in CASES:
            parser.error(f"there is no case {name}: choose from {', '.join(CASES)}")
    return given


def passes(name: str, given: argparse.Namespace) -> bool:
    case = CASES[name]
    setting = given.setting or case.setting
    home = Path(tempfile.mkdtemp(prefix=f"logbus-networks-{name}-"))
    began = time.monotonic()
    try:
        failure = call_isolated(play, name, case.steps, setting, given.logbus, given.kafka, home)
    except IsolatedError as error:
        failure = str(error)

    verdict = f"FAILED: {failure}" if failure else f"passed in {time.monotonic() - began:.0f} s"
    print(f"{name} ({setting}): {verdict}", flush=True)
    if failure or given.keep:
        print(f"{name}: logs in {home}", flush=True)
    else:
        shutil.rmtree(home)
    return not failure


def main() -> int:
    given = parse_arguments()
    with ThreadPoolExecutor(given.jobs) as pool:
        results = list(pool.map(lambda name: passes(name, given), given.cases))
    failed = [name for name, has_passed in zip(given.cases, results, strict=True) if not has_passed]
    print(f"\nnetworks: failed: {' '.join(failed)}" if failed else "\nnetworks: passed")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
