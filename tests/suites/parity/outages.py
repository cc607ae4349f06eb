"""Runs Kafka's tools and ours on a cluster that starts, hangs and loses its quorum, and compares their exit codes.

    scripts/python tests/suites/parity/outages.py --jars DIR --logbus BINARY [--on kafka]

The output is not compared, because Kafka's messages depend on the broker that its client picks at random. In a case,
`@B` stands for the connection options, and `@X` for a name that differs between the two tools.
"""

import argparse
import signal
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.harness import Cluster
from tests.harness.processes import free_address
from tests.harness.waits import wait_until
from tests.suites.parity.compare import CLASSES, java_command

# Client configs for a tool that is expected to succeed, and for one that is expected to time out.
PATIENT = "default.api.timeout.ms=240000\nrequest.timeout.ms=4000\n"
IMPATIENT = "default.api.timeout.ms=4000\nrequest.timeout.ms=2000\nmax.block.ms=2000\n"
RUN_TIMEOUT_S = 300

LIST = "kafka-topics @B --list"
API_VERSIONS = "kafka-broker-api-versions @B"
CLUSTER_ID = "kafka-cluster cluster-id @B"
QUORUM = "kafka-metadata-quorum @B describe --status"
CONFIGS = "kafka-configs @B --describe --entity-type topics"
CREATE = "kafka-topics @B --create --if-not-exists --topic @X --replication-factor 1"
LOG_DIRS = "kafka-log-dirs @B --describe"


@dataclass
class Run:
    """A tool that is running."""

    side: str
    case: str
    expected: int
    process: subprocess.Popen[bytes]
    log: Path


class Comparison:
    def __init__(self, cluster: Cluster, java: Sequence[str], logbus: str) -> None:
        self.cluster = cluster
        self.java = java
        self.logbus = logbus
        self.started = 0
        self.failures = 0

    def start(self, address: str, configs: str, case: str, expected: int) -> list[Run]:
        """Starts both tools for a case."""
        runs = []
        for side in ("kafka", "logbus"):
            self.started += 1
            file = self.cluster.home / f"tool-{self.started}.properties"
            file.write_text(configs)
            line = case.replace("@B", f"--bootstrap-server {address} --command-config {file}")
            name, *args = line.replace("@X", f"name-{self.started}").split()
            program = [*self.java, CLASSES[name]] if side == "kafka" else [self.logbus, name]
            log = file.with_suffix(".out")
            runs.append(Run(side, case, expected, self.cluster.processes.start([*program, *args], log), log))
        return runs

    def finish(self, situation: str, runs: Sequence[Run]) -> None:
        for run in runs:
            code = run.process.wait(RUN_TIMEOUT_S)
            if code != run.expected:
                self.failures += 1
                print(f"DIFFERS {situation}: {run.side} exited with {code}, not {run.expected}: {run.case}")
                print(run.log.read_text()[-1500:], flush=True)

    def check(self, situation: str, address: str, configs: str, cases: Mapping[str, int]) -> None:
        """Runs the cases, and checks that both tools exit with the given codes."""
        runs = [run for case, code in cases.items() for run in self.start(address, configs, case, code)]
        self.finish(situation, runs)
        print(f"{situation}: ran {len(cases)} cases", flush=True)


def advertise_closed_ports(cluster: Cluster) -> str:
    """Adds a listener on which only the first broker is reachable, as in a container. Returns its address."""
    first, *others = cluster.brokers
    for node in others:
        address = node.add_listener("HOST", "PLAINTEXT")
        node.configs["advertised.listeners"] = node.configs["advertised.listeners"].replace(address, free_address())
    return first.add_listener("HOST", "PLAINTEXT")


def start_slowly(comparison: Comparison) -> None:
    cluster = comparison.cluster
    first, second, third = cluster.brokers
    cluster.format()

    consume = "kafka-console-consumer @B --topic none --timeout-ms 1000"
    comparison.check("no broker listens", first.address, IMPATIENT, {API_VERSIONS: 1, consume: 0})

    waiting = [run for case in (LIST, CLUSTER_ID, CREATE) for run in comparison.start(first.address, PATIENT, case, 0)]
    wait_until("every tool to report the closed port", lambda: all(run.log.stat().st_size for run in waiting))

    first.start()
    comparison.check("the broker is not ready", first.address, IMPATIENT, {LIST: 1, API_VERSIONS: 1, CREATE: 1})

    second.start()
    comparison.finish("the broker starts late", waiting)
    cluster.wait_until_ready()
    replicated = "kafka-topics @B --create --if-not-exists --topic @X --replication-factor"
    comparison.check(
        "a broker has not registered", first.address, PATIENT, {f"{replicated} 2": 0, f"{replicated} 3": 1}
    )

    third.start()
    cluster.wait_until_ready()


def degrade(comparison: Comparison, host_address: str) -> None:
    first, second, third = comparison.cluster.brokers
    health_checks = {LIST: 0, API_VERSIONS: 0, CLUSTER_ID: 0, QUORUM: 0, CONFIGS: 0}
    comparison.check("other brokers are unreachable", host_address, PATIENT, health_checks)
    needs_all_brokers = {LOG_DIRS: 1, "kafka-groups @B --list": 1, "kafka-consumer-groups @B --list --timeout 4000": 0}
    comparison.check("other brokers are unreachable", host_address, IMPATIENT, needs_all_brokers)

    third.send_signal(signal.SIGSTOP)
    comparison.check("another broker hangs", first.address, PATIENT, health_checks)

    second.kill()
    third.kill()
    comparison.check(
        "the quorum is lost", first.address, PATIENT, {LIST: 0, API_VERSIONS: 0, CLUSTER_ID: 0, CONFIGS: 0}
    )
    comparison.check(
        "the quorum is lost", first.address, IMPATIENT, {QUORUM: 1, CREATE: 1, "kafka-topics @B --describe": 1}
    )


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--jars", required=True, help="the folder of Kafka's jars")
    parser.add_argument("--logbus", required=True)
    parser.add_argument("--on", choices=["kafka", "logbus"], default="logbus", help="the software of the cluster")
    options = parser.parse_args()
    java = java_command(argparse.Namespace(jars=options.jars, classpath="", limit=60), str(Path(__file__).parent))

    # A broker that hangs must stay in the metadata while the tools run.
    configs = {"broker.session.timeout.ms": "600000"}
    cluster = (
        Cluster(logbus=options.logbus, configs=configs)
        if options.on == "logbus"
        else Cluster(jvm=java, configs=configs)
    )
    comparison = Comparison(cluster, java, options.logbus)
    try:
        host_address = advertise_closed_ports(cluster)
        start_slowly(comparison)
        degrade(comparison, host_address)
    finally:
        cluster.close()

    print(f"{comparison.started - comparison.failures} of {comparison.started} runs exited as expected")
    return 1 if comparison.failures else 0


if __name__ == "__main__":
    sys.exit(main())
