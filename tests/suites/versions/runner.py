"""Runs the selected rows on one release, and prints the failures."""

import textwrap
import time
import traceback
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

from . import coverage
from .check import Check, Mismatch, RefusedAsExpected
from .table import Access, Row, Situation
from .world import World, started_world

# Most rows wait more than they compute.
THREADS = {Access.READ: 8, Access.WRITE: 8, Access.EXCLUSIVE: 1}
MAX_OUTPUT_CHARS = 2000
# The situations that share a state of the cluster. Their reading rows run before any of their rows changes it.
STAGES = [
    (Situation.SUPER_USER, Situation.LIMITED_USER),
    (Situation.BROKER_DOWN, Situation.LIMITED_USER_BROKER_DOWN),
    (Situation.ZOOKEEPER_DOWN,),
]


@dataclass(frozen=True)
class Selection:
    rows: Sequence[Row]
    situations: Sequence[Situation]
    verbose: bool

    def rows_in(self, situation: Situation) -> list[Row]:
        return [row for row in self.rows if situation in row.situations and situation in self.situations]


def run_release(release: str, logbus: Path, selection: Selection, home: Path | None) -> list[str]:
    """Returns the names of the rows that failed."""
    started = time.monotonic()
    results: dict[str, bool] = {}
    with started_world(release, logbus, home) as world:
        print(f"Kafka {release}: ready after {time.monotonic() - started:.0f} s", flush=True)
        for stage in STAGES:
            if any(selection.rows_in(situation) for situation in stage) and enter(world, stage[0]):
                results |= run_stage(world, stage, selection)
    failed = [name for name, passed in results.items() if not passed]
    seconds = time.monotonic() - started
    print(f"Kafka {release}: {len(results) - len(failed)} passed, {len(failed)} failed, {seconds:.0f} s", flush=True)
    return failed


def enter(world: World, situation: Situation) -> bool:
    """Puts the cluster into a situation. Returns false if this kind of cluster does not have it."""
    if situation is Situation.BROKER_DOWN:
        world.remove_scratch()
        world.stop_broker()
    if situation is Situation.ZOOKEEPER_DOWN:
        if world.cluster.zookeeper is None:
            return False
        world.cluster.zookeeper.kill()
    return True


def run_stage(world: World, stage: Sequence[Situation], selection: Selection) -> dict[str, bool]:
    results: dict[str, bool] = {}
    for access in Access:
        with ThreadPoolExecutor(THREADS[access]) as pool:
            runs = [
                pool.submit(run_row, world, situation, row, selection.verbose)
                for situation in stage
                for row in selection.rows_in(situation)
                if row.access is access
            ]
            try:
                results |= dict(run.result() for run in runs)
            finally:
                pool.shutdown(cancel_futures=True)
    return results


def run_row(world: World, situation: Situation, row: Row, verbose: bool) -> tuple[str, bool]:
    name = f"{world.cluster.release.version} {situation.value} {row.name}"
    started = time.monotonic()
    check = Check(world, situation, ExitStack())
    failures = []
    for step in (lambda: run_body(check, row), check.cleanup.close):
        try:
            step()
        except Exception as error:  # noqa: BLE001 - A row that cannot parse a result has failed too.
            failures.append(textwrap.indent(describe_failure(check, row, error), "    "))
    if failures:
        print("\n".join([f"FAIL {name}", *failures, ""]), flush=True)
    elif verbose:
        print(f"ok   {name} ({time.monotonic() - started:.1f} s)", flush=True)
    return name, not failures


def run_body(check: Check, row: Row) -> None:
    with suppress(RefusedAsExpected):
        row.body(check)
    for covered in row.covers:
        check.holds(any(coverage.matches(covered, call) for call, _ in check.calls), f"the row to run `{covered}`")


def describe_failure(check: Check, row: Row, error: Exception) -> str:
    frames = [f for f in traceback.extract_tb(error.__traceback__) if f.filename == row.body.__code__.co_filename]
    lines = [f"{Path(frame.filename).name}:{frame.lineno}: {frame.line}" for frame in frames[-1:]]
    lines.append(str(error) if isinstance(error, Mismatch) else repr(error))
    lines += [f"$ {call}" for call, _ in check.calls[-5:]]
    for _, output in check.calls[-1:]:
        omitted = len(output) - MAX_OUTPUT_CHARS
        lines.append(output[:MAX_OUTPUT_CHARS].rstrip() + (f"… ({omitted} more characters)" if omitted > 0 else ""))
    return "\n".join(lines)
