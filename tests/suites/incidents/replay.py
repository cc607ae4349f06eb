"""Replays public incidents, and fails if `health` does worse on one than its file states.

It uses the default limits, so it takes about half an hour on each kind of broker. It needs root, for the small disks and the slow disk.
"""

import argparse
import faulthandler
import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from tests.harness import isolate
from tests.harness.small_disk import use_private_mounts
from tests.suites.incidents import incident, page, results
from tests.suites.incidents.incident import Incident, Score
from tests.suites.incidents.results import BROKERS, Result, count
from tests.suites.incidents.runner import hold, log, replay_together
from tests.suites.incidents.score import runs_alone
from tests.suites.incidents.site import Site

# For the 23 incidents that are not from a trial: how many `health` names or the broker prevents, and how many end with a
# pasted command.
GOALS = {"logbus": 21, "kafka": 18}
COMMAND_GOAL = 10

Incidents = Mapping[str, type[Incident]]


def plan(incidents: Incidents) -> list[Incidents]:
    """Returns the rounds of a run. The incidents of a round happen at the same time."""
    on_brokers = [{name: kind} for name, kind in incidents.items() if kind.brokers and not kind.broker_configs]
    shared = {name: kind for name, kind in incidents.items() if not runs_alone(kind)}
    on_own_cluster = [{name: kind} for name, kind in incidents.items() if kind.broker_configs]
    # The shared round is the last on its cluster, so it need not remove its topics and groups.
    return [*on_brokers, *([shared] if shared else []), *on_own_cluster]


def configs_of(incidents: Incidents) -> dict[str, str]:
    return {name: value for kind in incidents.values() for name, value in kind.broker_configs.items()}


def replay_all(logbus: str, broker: str, incidents: Incidents, home: Path) -> dict[str, Result]:
    found: dict[str, Result] = {}
    site = None
    with ExitStack() as stack:
        for number, together in enumerate(plan(incidents), 1):
            if site is None or configs_of(together):
                stack.close()
                log(f"starting a cluster of {BROKERS[broker]}")
                site = stack.enter_context(Site(logbus, broker, home / f"cluster-{number}", configs_of(together)))

            replays = replay_together(site, together)
            crashes = site.cluster.crashes()
            for replay in replays:
                replay.result.faults += crashes
                found[replay.incident.name] = replay.result
            if crashes or any(replay.is_broken for replay in replays):
                site = None
    return found


def print_results(broker: str, incidents: Incidents, found: Mapping[str, Result]) -> bool:
    """Prints each result and the score. Returns whether every incident has done as well as its file states."""
    has_passed = True
    for name, result in sorted(found.items()):
        ending = ", ended by one command" if result.is_ended_by_command else ""
        print(f"\n{name}: {result.score.value} (named in {result.named_runs} of {result.runs} runs){ending}")
        for finding in result.findings:
            print(f"    {finding['id']} {finding.get('evidence')}")
            print("\n".join(f"    {line}" for line in page.finding_lines(finding)))
        for shortfall in results.shortfalls(incidents[name], broker, result):
            has_passed = False
            print(f"    FAILED: {shortfall}")

    print()
    if first := {name: result for name, result in found.items() if not incidents[name].is_from_trial}:
        print(f"{BROKERS[broker]}: {summary(first)}")
        print(f"the goals for the first 23: {GOALS[broker]} named, none misleading, {COMMAND_GOAL} ended")
    if later := {name: result for name, result in found.items() if incidents[name].is_from_trial}:
        print(f"{BROKERS[broker]}, incidents of the trial: {summary(later)}")
    return has_passed


def summary(found: Mapping[str, Result]) -> str:
    handled = sum(result.is_handled for result in found.values())
    ended = sum(result.is_ended_by_command for result in found.values())
    scores = ", ".join(f"{count(found, score)} {score.value}" for score in reversed(Score))
    named = [result for result in found.values() if result.named_runs]
    right = f"{sum(result.named_runs for result in named)} of {sum(result.runs for result in named)}"
    return f"{handled} of {len(found)} named or prevented ({scores}), {right} runs right, {ended} ended by one command"


def passes(args: argparse.Namespace, broker: str, incidents: Incidents) -> bool:
    home = Path(tempfile.mkdtemp(prefix=f"incidents-{broker}-"))
    isolate(home)
    keeps_logs = False
    try:
        if args.hold:
            with Site(args.logbus, broker, home / "cluster", configs_of(incidents)) as site:
                hold(site, incidents)

        found = replay_all(args.logbus, broker, incidents, home)
        has_passed = print_results(broker, incidents, found)
        if args.record:
            results.store(broker, found)
            page.write()
        keeps_logs = not has_passed
        print(f"passed on {broker}" if has_passed else f"FAILED on {broker}. The logs are in {home}")
        return has_passed
    finally:
        if not keeps_logs:
            shutil.rmtree(home, ignore_errors=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    parser.add_argument("--broker", choices=list(BROKERS), help="what the clusters run (default: one after the other)")
    parser.add_argument(
        "--only", nargs="+", metavar="NAME", help="the incidents to replay, by the names of their files"
    )
    parser.add_argument("--cases", type=Path, default=incident.CASES, metavar="DIR", help="the folder of the incidents")
    parser.add_argument("--hold", action="store_true", help="set the incidents up, print how to connect, and wait")
    parser.add_argument("--record", action="store_true", help="store the results, and update the page of the manual")
    args = parser.parse_args()

    incidents = incident.load(args.cases)
    if not incidents:
        parser.error(f"{args.cases} has no incident")
    if unknown := [name for name in args.only or [] if name not in incidents]:
        parser.error(f"there is no incident {unknown[0]}. Choose from: {' '.join(incidents)}")
    if args.hold and not (args.only and args.broker):
        parser.error("--hold needs --broker and --only")
    if args.record and args.cases.resolve() != incident.CASES.resolve():
        parser.error("--record stores only the suite's own incidents, so it does not work with --cases")
    incidents = {name: incidents[name] for name in args.only or incidents}

    # Shows where a client library has crashed.
    faulthandler.enable()
    use_private_mounts()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        outcomes = [passes(args, broker, incidents) for broker in ([args.broker] if args.broker else BROKERS)]
    except KeyboardInterrupt:
        # The servers have stopped. Steps that still wait for them must not delay the exit.
        sys.stdout.flush()
        os._exit(130)
    sys.exit(0 if all(outcomes) else 1)


if __name__ == "__main__":
    main()
