"""Plays seeded histories of an operator's steps on real nodes, and checks every replica after each outage.

It needs root for namespaces and loop devices. Exit code: 0 if all histories pass, 1 if not, 77 if it cannot run here.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness import ROOT
from tests.harness.isolated.disks import FILE_SYSTEMS, missing_file_system
from tests.harness.isolated.namespaces import DIE_WITH_PARENT, NAMESPACES, can_isolate
from tests.harness.isolated.setting import SYNTAX_WITH_STRESSES, Setting, draw_setting, parse_setting_with_stresses
from tests.suites.chaos.histories.levels import RELEASES, Levels, draw_levels
from tests.suites.chaos.run import CANNOT

VENV = Path(ROOT, ".cache/venv")
# Fewer histories than this can miss a kind of step by chance.
ENOUGH_FOR_EVERY_STEP = 80
# The same for a node that dies in a power cut, by the value of `--only`.
ENOUGH_FOR_A_DEAD_NODE = {None: 60, "power-cuts": 5}
IGNORABLE = (
    "avoidable-loss",
    "leftover",
    "destroyed",
    "silent-loss",
    "silent-wait",
    "needless-wait",
    "false-alarm",
    "needless-warning",
    "broken-producer",
    "unavailable",
)


def options() -> argparse.Namespace:
    from tests.suites.chaos.histories.oracle import KINDS
    from tests.suites.chaos.histories.play import SELECTIONS

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/quick/logbus", type=os.path.abspath, help="the binary")
    parser.add_argument("--kafka", action="store_true", help="run the nodes on Apache Kafka instead of that binary")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="the first seed (default: the time)")
    parser.add_argument(
        "--setting",
        type=parse_setting_with_stresses,
        help=f"the network: {SYNTAX_WITH_STRESSES} (default: drawn from each seed. With --only, no stress is drawn, "
        "and power cuts are plain)",
    )
    parser.add_argument(
        "--release-version",
        choices=RELEASES,
        help="format the cluster with the feature levels of this Kafka release (default: drawn from each seed)",
    )
    parser.add_argument(
        "--unsynced",
        action="store_true",
        help="the brokers acknowledge records before they sync them, as they always do with --kafka",
    )
    parser.add_argument("--histories", type=int, default=1, help="the number of consecutive seeds (default: 1)")
    parser.add_argument("--jobs", type=int, default=1, help="the number of histories that run at once (default: 1)")
    parser.add_argument("--outages", type=int, default=4, help="the number of outages in each history (default: 4)")
    parser.add_argument(
        "--only",
        choices=SELECTIONS,
        help="play only these outages. Power cuts then run on three combined nodes that do not "
        "tier, and a history continues after an avoidable loss, so that the report counts all of them. Outages "
        "of the network run on three combined nodes too",
    )
    parser.add_argument("--file-system", choices=FILE_SYSTEMS, default="ext4", help="of the disks (default: ext4)")
    parser.add_argument(
        "--ignore",
        action="append",
        default=[],
        choices=IGNORABLE,
        help="continue after this kind of failure, to see what it leads to; may be repeated",
    )
    parser.add_argument("--max-wait", type=int, default=240, help="the longest wait under load, in seconds (default: 240)")
    parser.add_argument("--verbose", action="store_true", help="also print the histories that pass")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.epilog = "kinds of failure:\n" + "\n".join(f"  {kind:16} {text}" for kind, text in KINDS.items())
    given = parser.parse_args()
    given.unsynced |= given.kafka
    return given


def setting_of(given: argparse.Namespace, seed: int) -> Setting:
    forced: Setting | None = given.setting
    if forced:
        return forced
    if given.only == "power-cuts":
        return Setting()
    return draw_setting(seed).without_stresses() if given.only else draw_setting(seed)


def levels_of(given: argparse.Namespace, seed: int) -> Levels:
    return RELEASES[given.release_version] if given.release_version else draw_levels(seed)


def play_inside(given: argparse.Namespace) -> int:
    """Plays one history in the namespaces that `play_isolated` has created."""
    from tests.suites.chaos.histories.oracle import Violation
    from tests.suites.chaos.histories.play import play
    from tests.suites.chaos.histories.power_cuts import LOSSY_CUTS
    from tests.suites.chaos.histories.world import Options, World
    from tests.suites.chaos.segments import CorruptBatch

    ignored = [*given.ignore, "avoidable-loss"] if given.only == "power-cuts" else given.ignore
    world = World(
        Options(
            seed=given.seed,
            binary=given.logbus,
            home=given.inside,
            file_system=given.file_system,
            ignored=ignored,
            on_kafka=given.kafka,
            max_wait_seconds=given.max_wait,
            only=given.only,
            setting=given.setting,
            levels=levels_of(given, given.seed),
            is_synced=not given.unsynced,
        )
    )
    has_failed = True
    try:
        play(world, given.outages)
        has_failed = world.effects[LOSSY_CUTS] > 0
    except Violation as violation:
        print(f"FAILED: {violation}")
    except CorruptBatch as error:
        print(f"FAILED: corrupt-record: {error}")
    finally:
        world.effects.update(f"setting {part}" for part in given.setting.parts())
        world.effects.update([str(world.options.levels)])
        world.effects.update(world.site.counts())
        (given.inside / "effects.json").write_text(json.dumps(world.effects))
        world.close(keep_disks=has_failed)
    return int(has_failed)


def play_isolated(given: argparse.Namespace, seed: int) -> tuple[bool, Counter[str]]:
    """Returns whether a history passed, and what took effect in it."""
    home, began = Path(tempfile.mkdtemp(prefix=f"logbus-history-{seed}-")), time.monotonic()
    setting = setting_of(given, seed)
    levels = levels_of(given, seed)
    words = ["--logbus", given.logbus, "--seed", str(seed), "--outages", str(given.outages)]
    words += ["--file-system", given.file_system, *(word for kind in given.ignore for word in ("--ignore", kind))]
    words += ["--max-wait", str(given.max_wait), "--setting", str(setting), "--release-version", levels.release]
    words += ["--unsynced"] if given.unsynced else []
    words += ["--kafka"] if given.kafka else []
    words += ["--only", given.only] if given.only else []
    command = [*DIE_WITH_PARENT, *NAMESPACES, sys.executable, os.path.abspath(__file__), *words, "--inside", str(home)]
    environment = {**os.environ, "AWS_EC2_METADATA_DISABLED": "true"}
    with open(home / "history.txt", "w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment)
    _, status, usage = os.wait4(process.pid, 0)
    code = process.returncode = os.waitstatus_to_exitcode(status)
    counted = home / "effects.json"
    effects = Counter[str](json.loads(counted.read_text()) if counted.exists() else {})
    times = f"{time.monotonic() - began:.1f}s, with {usage.ru_utime + usage.ru_stime:.1f}s of CPU time"
    report = f"seed {seed} ({setting}, {levels}): {'FAILED' if code else 'passed'} in {times}\n"
    if code or given.verbose:
        report += (home / "history.txt").read_text()
    if code:
        report += f"logs and disks: {home}\nrepeat it: scripts/python tests/suites/chaos/history.py {' '.join(words)}\n\n"
    else:
        shutil.rmtree(home)
    print(report, end="", flush=True)
    return code == 0, effects


def main() -> int:
    if Path(sys.prefix).resolve() != VENV.resolve():
        if not (python := VENV / "bin/python").exists():
            print("history: no Python environment: scripts/setup/test-env installs it", file=sys.stderr)
            return CANNOT
        os.execv(python, [str(python), os.path.abspath(__file__), *sys.argv[1:]])
    from tests.suites.chaos.histories.oracle import Excuse
    from tests.suites.chaos.histories.play import EFFECTS, SYNCED_EFFECTS, UNSYNCED_EFFECTS
    from tests.suites.chaos.histories.power_cuts import NO_OUTAGE, TALLY
    from tests.suites.chaos.histories.servers import kafka_class_path
    from tests.suites.chaos.histories.stresses import missed_effects

    given = options()
    if given.inside:
        return play_inside(given)
    if not can_isolate():
        print("history: namespaces are not allowed here: run it as root", file=sys.stderr)
        return CANNOT
    if problem := missing_file_system(given.file_system):
        print(f"history: {problem}", file=sys.stderr)
        return CANNOT
    if given.kafka:
        # Maven cannot fetch the jars from inside the namespaces.
        kafka_class_path()
    seeds = range(given.seed, given.seed + given.histories)
    # The slowest start first, so that no job is left alone with one of them at the end.
    order = sorted(seeds, key=lambda seed: setting_of(given, seed).round_trip_ms, reverse=True)
    with ThreadPoolExecutor(given.jobs) as pool:
        results = dict(zip(order, pool.map(lambda seed: play_isolated(given, seed), order), strict=True))
    effects = sum((counted for _, counted in results.values()), Counter[str]())
    is_forced = given.only or given.setting or given.release_version
    is_complete = given.histories >= ENOUGH_FOR_EVERY_STEP and not is_forced
    required = [*EFFECTS, *(UNSYNCED_EFFECTS if given.unsynced else SYNCED_EFFECTS)]
    known = [*EFFECTS, *SYNCED_EFFECTS, *UNSYNCED_EFFECTS]
    shown = [effect for effect in known if effects[effect] or (is_complete and effect in required)]
    print("\n| step | took effect |\n|---|---:|")
    print("\n".join(f"| {effect} | {effects[effect]} |" for effect in shown))
    if cuts := effects["power cut of all"]:
        print(f"\n| {cuts} power cuts on {'Apache Kafka' if given.kafka else 'logbus'} | count |\n|---|---:|")
        print("\n".join(f"| {row} | {effects[row]} |" for row in TALLY))
    print("\n| excuse | uses |\n|---|---:|")
    print("\n".join(f"| {excuse.value} | {effects[excuse.value]} |" for excuse in Excuse))
    problems = []
    if failed := [str(seed) for seed, (passed, _) in sorted(results.items()) if not passed]:
        problems.append(f"failed seeds: {' '.join(failed)}")
    if is_complete:
        problems += [f"`{effect}` never took effect" for effect in required if not effects[effect]]
    elif not failed:
        problems += [f"`{effect}` never took effect" for effect in missed_effects(effects)]
        expects_dead_node = not given.unsynced and given.histories >= ENOUGH_FOR_A_DEAD_NODE.get(given.only, math.inf)
        if expects_dead_node and not effects[NO_OUTAGE]:
            problems.append(f"`{NO_OUTAGE}` never took effect")
    print(f"\nhistory: {'; '.join(['red', *problems]) if problems else f'green, seeds {seeds[0]} to {seeds[-1]}'}")
    return int(bool(problems))


if __name__ == "__main__":
    sys.exit(main())
