"""Runs an instrumented binary through the loads for which `make dist` optimizes it.

    benches/run train BINARY

The loads are short forms of rows of `benches/run pairs`. Nothing is measured.
"""

import argparse
import contextlib
from dataclasses import replace

from benches.compare import pairs
from benches.compare.support import brokers
from benches.compare.support.deployments import Deployment
from benches.compare.support.progress import say
from tests.harness.paths import KAFKA_JARS

LOADS = {
    Deployment.THREE_NODES: ["services", "replicated-defaults", "replicated-java", "replicated-latency-acks-1"],
    Deployment.THREE_NODES_SASL_SSL: ["secured-java"],
}
RUNS = 8


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary")
    binary = parser.parse_args().binary
    tools = brokers.Tools(binary, KAFKA_JARS)
    rows = {row.name: replace(row, long_run=None) for row in pairs.ROWS}
    for deployment, names in LOADS.items():
        by = pairs.new_clients(tools, is_rehearsal=True)
        with contextlib.closing(by.java), pairs.running(deployment, [binary], tools) as clusters:
            for name in names:
                say(f"training with {name}")
                pairs.compare(rows[name], by, clusters, RUNS)
            # A process writes its counts when it exits, so the nodes must not be killed.
            for node in clusters[0].nodes:
                node.stop()
    return 0
