"""Starts a Kafka cluster on loopback, prints how to reach it, and runs until it gets SIGINT or SIGTERM."""

import argparse
import os
import signal
import sys
from pathlib import Path

from . import TIERED_STORAGE_JARS, Cluster, LaunchError, Release

LIMITED_USER = "app"
LIMITED_PREFIX = "app-"


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/python -m tests.harness", description=__doc__)
    parser.add_argument("release", help="a Kafka release, such as 3.6.2")
    parser.add_argument("--nodes", type=int, default=3, help="number of brokers (default: 3)")
    parser.add_argument("--zookeeper", action=argparse.BooleanOptionalAction, help="default: for releases before 3.9")
    parser.add_argument(
        "--secured",
        action="store_true",
        help=f"use SASL and ACLs: admin is a super user, {LIMITED_USER} has All on the topics, groups and "
        f"transactional IDs that start with {LIMITED_PREFIX}, and nobody has no ACLs",
    )
    parser.add_argument("--config", action="append", default=[], metavar="NAME=VALUE", help="a broker config")
    parser.add_argument("--tiered-jars", action="store_true", help="add the jars of LocalTieredStorage")
    parser.add_argument("--home", type=Path, help="an empty directory in which to keep data and logs")
    parser.add_argument("--fetch", action="store_true", help="only fetch the jars")
    arguments = parser.parse_args()
    for config in arguments.config:
        if "=" not in config:
            parser.error(f"--config {config}: expected NAME=VALUE")
    return arguments


def describe(cluster: Cluster) -> None:
    print(f"Kafka {cluster.release.version} is ready. To stop it: kill {os.getpid()}")
    print(f"bootstrap servers: {cluster.bootstrap}")
    for server in [*cluster.nodes.values(), *([cluster.zookeeper] if cluster.zookeeper else [])]:
        print(f"{server.name}: {server.address}, pid {server.process and server.process.pid}, files in {server.home}")
    if cluster.zookeeper:
        print(f"controller: node-{cluster.metadata().controller}")
    for user in cluster.users:
        print(f"user {user}: --command-config {cluster.client_file(user)}")
    sys.stdout.flush()


def main() -> None:
    arguments = parse_arguments()
    extra_jars = TIERED_STORAGE_JARS if arguments.tiered_jars else ()
    if arguments.fetch:
        Release(arguments.release).class_path(extra_jars)
        return
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda *_: sys.exit(0))
    with Cluster(
        arguments.release,
        arguments.nodes,
        zookeeper=arguments.zookeeper,
        users=[LIMITED_USER, "nobody"] if arguments.secured else None,
        configs=dict(config.split("=", 1) for config in arguments.config),
        extra_jars=extra_jars,
        home=arguments.home,
    ) as cluster:
        if arguments.secured:
            grant = ["--add", "--allow-principal", f"User:{LIMITED_USER}", "--operation", "All"]
            resources = [f"--{kind}={LIMITED_PREFIX}" for kind in ("topic", "group", "transactional-id")]
            cluster.tool("kafka-acls", *grant, *resources, "--resource-pattern-type", "prefixed")
        describe(cluster)
        while True:
            signal.pause()


if __name__ == "__main__":
    try:
        main()
    except LaunchError as error:
        sys.exit(f"error: {error}")
