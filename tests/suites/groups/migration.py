"""Tests that groups keep their state when they change protocol, and when their cluster changes software.

    scripts/python tests/suites/groups/migration.py

protocol      A group under load goes from the classic protocol to the consumer protocol and back, member by member.
directories   Log directories go from Apache Kafka to logbus and back, while groups of every type keep their members.
"""

import argparse
import sys
import time
from contextlib import ExitStack, closing
from pathlib import Path

from tests.harness import run
from tests.suites.groups import catalog, programs, runner
from tests.suites.groups.consumer_groups import ClassicConsumers
from tests.suites.groups.unfinished_records import UnfinishedRecords
from tests.suites.groups.workload import Environment, Failure, Workload, broker_config, summarize

# Several heartbeat and assignment intervals.
SETTLE_SECONDS = 3


def change_protocol(given: argparse.Namespace, directory: Path) -> list[str]:
    with (
        runner.cluster(given, directory, given.kafka, broker_config()) as (cluster, environment),
        closing(ClassicConsumers(environment, "flights-protocol")) as group,
    ):
        group.start()
        group.warm_up()
        for protocol in ("consumer", "classic"):
            for client in group.clients:
                group.protocols[client] = protocol
                group.restart_member(client)
                group.wait_for_members()
                group.wait_until_balanced()
                group.expect_type("Consumer" if "consumer" in group.protocols.values() else "Classic")
        lost = [f"{member.name}: {event}" for member in group.members for event in member.events("lost")]
        # The converted group must also load from the log.
        cluster.restart_as(given.kafka)
        group.expect_type("Classic")
        problems = [*summarize("partitions that members lost in a conversion", lost), *group.finish()]
        print(f"     {group.summary()}")
        return problems


def group_state(environment: Environment) -> set[str]:
    time.sleep(SETTLE_SECONDS)
    return set(run(*programs.java("GroupState"), environment.bootstrap).splitlines())


def reconciled_state(environment: Environment, group: Workload) -> set[str]:
    """Returns the state once each member has its group's epoch. After a restart, one may take seconds to reconnect."""
    states: list[set[str]] = []

    def is_reconciled() -> bool:
        states.append(group_state(environment))
        return not any(" state Reconciling" in line for line in states[-1])

    group.wait("all members to reach the epoch of their group", is_reconciled)
    return states[-1]


def settled_state(environment: Environment, groups: list[Workload]) -> set[str]:
    """Lets all groups catch up, and returns their state once it no longer changes."""
    for group in groups:
        group.feed.pause()
    for group in groups:
        group.catch_up()
    states = [group_state(environment)]

    def is_settled() -> bool:
        states.append(group_state(environment))
        return states[-1] == states[-2]

    groups[0].wait("the state of all groups to settle", is_settled)
    for group in groups:
        for fact in (f"type {group.group_type}", "state Stable", "member", "offset"):
            if not any(line.startswith(f"{group.group} {fact}") for line in states[-1]):
                raise Failure(f"the state of {group.group} has no `{fact}`: {sorted(states[-1])}")
    return states[-1]


def membership(state: set[str]) -> set[str]:
    """Returns the lines that do not change when members process records."""
    return {line for line in state if line.startswith("flights-") and line.split()[1] != "offset"}


def differences(when: str, before: set[str], after: set[str]) -> list[str]:
    """Reports the lines that differ. An epoch may grow by one, because logbus and Kafka hash topic metadata differently."""
    expected = set()
    for line in before:
        fact, _, value = line.rpartition(" ")
        bumped = f"{fact} {int(value) + 1}" if line.split()[1] == "epoch" else line
        expected.add(bumped if bumped in after else line)
    return [f"{when}, {'missing' if line in expected else 'new'}: {line}" for line in sorted(expected ^ after)]


def move_directories(given: argparse.Namespace, directory: Path) -> list[str]:
    problems: list[str] = []
    with ExitStack() as stack:
        cluster, environment = stack.enter_context(runner.cluster(given, directory, True, broker_config(60)))
        workloads = [catalog.create(name, environment) for name in ("regex", "static", "share", "streams")]
        workloads.append(ClassicConsumers(environment, "flights-classic"))
        groups = [stack.enter_context(closing(workload)) for workload in workloads]
        for group in groups:
            group.start()
        for group in groups:
            group.wait_for_members()
        unfinished = UnfinishedRecords(environment)
        unfinished.deliver()
        for is_kafka in (given.kafka, True):
            # Make the current software write member and assignment records of its own.
            for group in groups:
                group.restart_member(group.clients[-1])
            for group in groups:
                group.wait_for_members()
            before = settled_state(environment, groups)
            cluster.restart_as(is_kafka)
            software, after = "Apache Kafka" if is_kafka else "logbus", reconciled_state(environment, groups[0])
            print(f"     comparing {len(before)} lines of group state on {software}", flush=True)
            problems += differences(f"after the start of {software}", before, after)
            unfinished.deliver()
            for group in groups:
                group.feed.resume()
            for group in groups:
                group.wait_for_members()
            working = membership(group_state(environment))
            problems += differences(f"after the members resumed on {software}", membership(before), working)
        for group in groups:
            problems += group.finish()
            print(f"     {group.summary()}")
    return problems


CASES = {"protocol": change_protocol, "directories": move_directories}


def main() -> int:
    parser = runner.parser(__doc__, CASES, nodes=1)
    parser.set_defaults(rate=50)
    given = runner.parse(parser)
    return runner.run_cases(given.cases, lambda case, directory: CASES[case](given, directory))


if __name__ == "__main__":
    sys.exit(main())
