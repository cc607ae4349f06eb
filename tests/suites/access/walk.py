"""Checks that no default gives an outsider more than the Kafka protocol does. Needs root.

Each seed selects a documented way to start logbus, its security, and an operator's steps. Another local user and a user
on another host then try every port, route and file. librdkafka measures what the same user can read and change through
Kafka, and planted markers show what a response or a file reveals. The owner and a user with credentials must be served.
Everything runs in namespaces of the test, which have no route out.
"""

import argparse
import itertools
import random
import sys
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.harness.bastion import TOOLS, install_tools
from tests.harness.isolated.namespaces import call_isolated
from tests.suites.access.plans import Plan, draw
from tests.suites.access.routes import check_discovery
from tests.suites.access.scenario import CHECKS, Outcome, play_isolated
from tests.suites.upgrade import previous_release

MAX_DETAILS = 4


def features(plan: Plan) -> set[str]:
    return {*plan.kinds(), *plan.steps}


def coverage(plan: Plan) -> set[str]:
    return features(plan) | {plan.situation()}


def draw_plans(first_seed: int, count: int) -> list[Plan]:
    """Returns the plans of consecutive seeds, and of later ones that add a feature or a situation which those lack."""
    plans = [draw(seed) for seed in range(first_seed, first_seed + count)]
    covered = set[str]().union(*map(coverage, plans))
    for plan in map(draw, range(first_seed + count, first_seed + count + 5000)):
        if not coverage(plan) <= covered:
            plans.append(plan)
            covered |= coverage(plan)
    return plans


def print_outcome(plan: Plan, outcome: Outcome, is_verbose: bool) -> None:
    lines = [f"{'FAILED' if outcome.violations else 'ok'}: seed {plan.seed}: {', '.join(plan.kinds())}"]
    if outcome.violations or is_verbose:
        lines += [f"    {event}" for event in outcome.history]

    for kind, details in outcome.violations.items():
        # Those that name a marker come first.
        shown = sorted(details, key=lambda detail: " reveals " not in detail and " can " not in detail)
        lines.append(f"  {kind} ({len(details)}):")
        lines += [f"    {detail}" for detail in (shown if is_verbose else shown[:MAX_DETAILS])]
    print("\n".join(lines), flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", required=True, type=Path)
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="the first seed (default: random)")
    parser.add_argument("--count", type=int, default=10, help="consecutive seeds, which others complete (default: 10)")
    parser.add_argument("--only", type=int, nargs="+", metavar="SEED", help="play only these seeds, with all details")
    parser.add_argument("--jobs", type=int, default=2, help="the number of deployments at a time (default: 2)")
    args = parser.parse_args()

    check_discovery()
    install_tools()
    binaries = (args.logbus.resolve(), previous_release.binary())
    plans = [draw(seed) for seed in args.only] if args.only else draw_plans(args.seed, args.count)

    effects, violations = Counter[str](), Counter[str]()
    with ThreadPoolExecutor(args.jobs) as pool:
        outcomes = pool.map(lambda plan: call_isolated(play_isolated, plan, *binaries, TOOLS), plans)
        for plan, outcome in zip(plans, outcomes, strict=True):
            print_outcome(plan, outcome, is_verbose=bool(args.only))
            effects.update(outcome.effects)
            violations.update(outcome.violations.keys())

    print(f"\n{len(plans)} deployments from seed {plans[0].seed}. These took effect:")
    for kind, count in sorted(effects.items()):
        print(f"{count:7} {kind}")
    for kind, count in violations.most_common():
        print(f"FAILED in {count} of {len(plans)} deployments: {kind}")

    due = [] if args.only else itertools.chain(CHECKS, *map(features, plans))
    if idle := sorted({str(kind) for kind in due if not effects[kind]}):
        print(f"FAILED: never took effect: {'; '.join(idle)}")
    return 1 if violations or idle else 0


if __name__ == "__main__":
    sys.exit(main())
