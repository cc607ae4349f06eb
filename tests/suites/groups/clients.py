"""Tests consumer, share and Streams groups with real clients, which read the flights while members and brokers are killed.

    scripts/python tests/suites/groups/clients.py                                all cases on three nodes
    scripts/python tests/suites/groups/clients.py share --nodes 1 --no-kills     a smoke test

consumer_groups.py, share_groups.py and streams_groups.py describe the cases and their checks.
"""

import argparse
import random
import sys
import time
from contextlib import closing
from pathlib import Path

from tests.harness import Cluster
from tests.suites.groups import catalog, runner
from tests.suites.groups.workload import Workload, broker_config, summarize


def kill_members_and_brokers(cluster: Cluster, workload: Workload, dice: random.Random) -> None:
    """Kills every node once, so that each coordinator moves, with a member killed shortly before or after."""
    for node in dice.sample(cluster.brokers, len(cluster.nodes)):
        first, second = dice.sample([node.kill, lambda: workload.kill_member(dice)], 2)
        first()
        time.sleep(dice.uniform(0, 2))
        second()
        if len(cluster.nodes) > 1:
            workload.wait_for_members()
        node.start()
        cluster.wait_until_ready()
        workload.environment.tool("wait", "--until", "in-sync", "--timeout", "2m")
        workload.wait_for_members()


def run_case(given: argparse.Namespace, case: str, directory: Path) -> list[str]:
    dice = random.Random(f"{given.seed}-{case}")
    with (
        runner.cluster(given, directory, given.kafka, broker_config()) as (cluster, environment),
        closing(catalog.create(case, environment)) as workload,
    ):
        workload.start()
        workload.warm_up()
        workload.restart_member(dice.choice(workload.clients))
        workload.wait_for_members()
        lost = (f"{member.name}: {event}" for member in workload.members for event in member.events("lost"))
        problems = list(summarize("partitions that members lost on a healthy cluster", lost))
        for _ in range(0 if given.no_kills else given.rounds):
            kill_members_and_brokers(cluster, workload, dice)
        problems += workload.finish()
        print(f"     {workload.summary()}")
        return problems


def main() -> int:
    parser = runner.parser(__doc__, catalog.WORKLOADS, nodes=3)
    parser.add_argument("--no-kills", action="store_true", help="only let members join and leave")
    parser.add_argument("--rounds", type=int, default=1, help="how often each node is killed")
    parser.add_argument("--seed", type=int, default=int(time.time()), help="chooses the order of the kills")
    given = runner.parse(parser)
    print(f"seed {given.seed}", flush=True)
    return runner.run_cases(given.cases, lambda case, directory: run_case(given, case, directory))


if __name__ == "__main__":
    sys.exit(main())
