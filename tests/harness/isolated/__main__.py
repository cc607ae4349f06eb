"""Starts a cluster on the network of a setting, and reads commands until stdin ends. It needs root."""

import argparse
import os
import sys

from ..jars import Release
from ..paths import ROOT
from .namespaces import IsolatedError, call_isolated
from .prompt import COMMANDS, serve
from .setting import SYNTAX, parse_setting


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="scripts/python -m tests.harness.isolated",
        description=__doc__,
        epilog=f"commands:\n{COMMANDS}",
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--setting", type=parse_setting, required=True, help=SYNTAX)
    parser.add_argument("--logbus", type=os.path.abspath, default=f"{ROOT}/target/quick/logbus", help="the binary")
    parser.add_argument("--kafka", metavar="RELEASE", help="run the nodes on this release of Apache Kafka instead")
    parser.add_argument("--nodes", type=int, default=3, help="number of brokers (default: 3)")
    parser.add_argument("--controllers", type=int, default=0, help="number of dedicated controllers (default: 0)")
    parser.add_argument("--dynamic-quorum", action="store_true", help="use a dynamic quorum (KIP-853)")
    parser.add_argument("--config", action="append", default=[], metavar="NAME=VALUE", help="a broker config")
    parser.add_argument("--home", help="an empty directory in which to keep data and logs")
    given = parser.parse_args()
    for config in given.config:
        if "=" not in config:
            parser.error(f"--config {config}: expected NAME=VALUE")

    options = {
        "nodes": given.nodes,
        "controllers": given.controllers,
        "dynamic_quorum": given.dynamic_quorum,
        "configs": dict(config.split("=", 1) for config in given.config),
        "home": given.home,
    }
    if given.kafka:
        Release(given.kafka).class_path()
        options["release"] = given.kafka
    else:
        options["logbus"] = given.logbus
    call_isolated(serve, given.setting, given.logbus, options)


if __name__ == "__main__":
    try:
        main()
    except IsolatedError as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
