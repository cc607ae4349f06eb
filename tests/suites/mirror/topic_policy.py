"""Fails over in an Apache Kafka cluster whose topic policy refuses some configs.

The topic of the fences must either keep its records for good, or not exist while `failover` says so.
"""

import argparse
import subprocess
import sys
from pathlib import Path

from tests.harness import ROOT, Cluster, Processes, isolate, run, wait_until
from tests.harness.topic_policy import MANAGED_CONFIGS, refuse_topic_configs

# The configs that the policy refuses, and the override that the topic of the fences then has, if it can be created.
POLICIES = [
    (("cleanup.policy", "retention.bytes"), "retention.ms"),
    (("cleanup.policy", "retention.ms"), None),
]


def check(logbus: str, refused: tuple[str, ...], override: str | None) -> None:
    cluster = Cluster(nodes=1, configs={"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "1"})
    refuse_topic_configs(cluster, refused + MANAGED_CONFIGS)
    isolate(cluster.home)

    def command(words: str) -> list[str]:
        return [logbus, *words.split(), "-b", cluster.bootstrap]

    def attempt(words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(command(words), capture_output=True, text=True, timeout=120, check=False)

    with cluster:
        run(*command("topics create orders -p 1"))
        run(*command("produce orders"), stdin="first\n")
        state = f"--state {cluster.home}/progress"
        standby = Processes()
        try:
            words = f"copy orders copied {state} --create-topics --follow --sync-interval 200ms"
            standby.start(command(words), cluster.home / "standby.log")
            wait_until("the standby has caught up", lambda: attempt("failover").returncode == 0)
        finally:
            standby.close()

        failover = attempt("failover --execute")
        configs = attempt("configs describe --topic __logbus_failover")
        if override:
            assert failover.returncode == 0, failover.stderr
            assert override in configs.stdout, configs
        else:
            assert failover.returncode == 4, failover
            assert "the fence will expire" in failover.stderr, failover.stderr
            assert configs.returncode != 0, configs
        run(*command(f"recover orders copied {state} --execute"))
        run(*command(f"failback --from-bootstrap-server {cluster.bootstrap} --execute"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=Path, default=ROOT / "target/release/logbus", metavar="BIN")
    logbus = str(parser.parse_args().logbus.resolve())
    for refused, override in POLICIES:
        check(logbus, refused, override)
        print(f"passed without {' and '.join(refused)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
