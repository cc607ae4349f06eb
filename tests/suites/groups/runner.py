"""The command line and the report that the group test scripts share."""

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.harness import ROOT, isolate
from tests.suites.groups.servers import SwitchingCluster
from tests.suites.groups.workload import Environment, Failure


def parser(description: str | None, cases: Iterable[str], nodes: int) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("cases", nargs="*", default=list(cases), metavar="CASE", help="default: %(default)s")
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", metavar="BIN", help="the binary")
    parser.add_argument("--kafka", action="store_true", help="run only Apache Kafka brokers, to validate the test")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=nodes, help="default: %(default)s")
    parser.add_argument("--rate", type=float, default=200, help="flights per second for each group")
    return parser


def parse(parser: argparse.ArgumentParser) -> argparse.Namespace:
    given, known = parser.parse_args(), parser.get_default("cases")
    for case in set(given.cases).difference(known):
        parser.error(f"unknown case {case}; the cases are {', '.join(known)}")
    return given


@contextmanager
def cluster(
    given: argparse.Namespace, directory: Path, is_kafka: bool, config: dict[str, str]
) -> Iterator[tuple[SwitchingCluster, Environment]]:
    """Runs a cluster, and fails if one of its nodes crashes."""
    with SwitchingCluster(given.logbus, directory, given.nodes, is_kafka, config) as nodes:
        try:
            yield nodes, Environment(nodes.logbus, nodes.bootstrap, given.nodes, directory, given.rate)
        finally:
            if crashes := nodes.crashes():
                raise Failure("\n".join(crashes))


def run_cases(cases: list[str], run_case: Callable[[str, Path], list[str]]) -> int:
    """Runs each case in a new directory, which is kept if the case reports problems. Returns the exit code."""
    # Stop the brokers on SIGTERM too.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    failed = 0
    for case in cases:
        directory, started = tempfile.mkdtemp(prefix=f"logbus-groups-{case}-"), time.monotonic()
        isolate(directory)
        try:
            problems = run_case(case, Path(directory))
        except (Failure, RuntimeError) as error:
            problems = [str(error)]
        print(f"{'FAIL' if problems else 'ok':4} {case} ({time.monotonic() - started:.0f} s)", flush=True)
        if problems:
            failed += 1
            print(*(f"     {line}" for line in [*problems, f"The logs and events are in {directory}"]), sep="\n")
        else:
            shutil.rmtree(directory)
    return 1 if failed else 0
