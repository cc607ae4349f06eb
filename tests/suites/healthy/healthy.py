"""Runs real applications on healthy clusters, and fails if logbus reports a problem.

Phase 1 declares nothing. `health`, `wait`, `top`, REST and the alerts must be green: directly, on a link that loses
packets, and through proxies that imitate Event Hubs and MSK Serverless. Phase 2 runs at the same time on a second
cluster. Its groups cannot be told from failures, and must be quiet after the command that their finding prints. Phase 3
runs on a third, during deployments and a rolling restart, and fails on any advice to skip, reset or restart.

All limits are the defaults, so a run takes about 25 minutes for each kind of broker.
"""

import argparse
import os
import random
import shutil
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from tests.harness import Cluster, busy_groups, isolate
from tests.harness.distant_cluster import DistantListener
from tests.suites.healthy.changing import run_changing
from tests.suites.healthy.declared import run_declared
from tests.suites.healthy.record import Record
from tests.suites.healthy.site import Site
from tests.suites.healthy.undeclared import run_undeclared

BROKERS = ["logbus", "kafka"]
# Long enough for the limit, the alert delay, and some checks after both.
FULL_MINUTES = 20
# `health` rightly fails above 85%.
MAX_DISK_USE = 0.8
DISTANT_ROUND_TRIP_MS = 80


def run(args: argparse.Namespace, broker: str, home: Path, record: Record) -> None:
    binary = args.logbus if broker == "logbus" else None
    seconds = 60 * (args.minutes or FULL_MINUTES)
    phases = args.phases or ([1, 3] if args.minutes else [1, 2, 3])
    with ExitStack() as stack:
        clusters = []
        background = []

        if 2 in phases:
            clusters.append(stack.enter_context(Cluster(nodes=1, logbus=binary, home=home / "declared")))
            ambiguous = stack.enter_context(Site(args.logbus, clusters[-1], args.seed, record))
            background.append(ambiguous.spawn("phase 2", lambda: run_declared(ambiguous)))

        if 3 in phases:
            clusters.append(stack.enter_context(Cluster(nodes=3, logbus=binary, home=home / "changing")))
            changing = stack.enter_context(Site(args.logbus, clusters[-1], args.seed, record))
            background.append(changing.spawn("phase 3", lambda: run_changing(changing, seconds)))

        if 1 in phases:
            ordinary = Cluster(nodes=3, logbus=binary, configs=busy_groups.BROKER_CONFIGS, home=home / "undeclared")
            distant = stack.enter_context(DistantListener(ordinary, DISTANT_ROUND_TRIP_MS))
            clusters.append(stack.enter_context(ordinary))
            with Site(args.logbus, ordinary, args.seed, record) as site:
                run_undeclared(site, distant, seconds)

        for phase in background:
            phase.join()

        for cluster in clusters:
            for crash in cluster.crashes():
                record.fault("a broker crashed", crash)


def passes(args: argparse.Namespace, broker: str) -> bool:
    record = Record()
    record.note(f"starting {broker} with seed {args.seed}")
    home = Path(tempfile.mkdtemp(prefix=f"healthy-{broker}-"))
    isolate(home)
    run(args, broker, home, record)

    print(record.summary())
    if record.faults:
        print(f"FAILED. The logs are in {home}. To repeat the run, use --broker {broker} --seed {args.seed}")
        return False
    shutil.rmtree(home)
    print(f"passed on {broker} with seed {args.seed}")
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    parser.add_argument("--broker", choices=BROKERS, help="what the clusters run (default: one after the other)")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6), help="selects the mix and the timing")
    parser.add_argument("--minutes", type=float, help="leave out phase 2, and check the others for this long")
    parser.add_argument("--phases", type=int, nargs="+", choices=[1, 2, 3], help="run only these phases")
    args = parser.parse_args()

    disk = shutil.disk_usage(tempfile.gettempdir())
    if 1 - disk.free / disk.total > MAX_DISK_USE:
        sys.exit(f"the disk of {tempfile.gettempdir()} is over {MAX_DISK_USE:.0%} full: set TMPDIR to another disk")

    results = [passes(args, broker) for broker in ([args.broker] if args.broker else BROKERS)]
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
