"""Runs logbus commands against a cluster of the harness, and switches its nodes as an operator would."""

import json
import subprocess
import time
from collections.abc import Callable
from typing import Any

from tests.harness import SUPER_USER, Cluster

STARTED = time.monotonic()
WAIT_SECONDS = 180
# What either software logs if it cannot read or write its persisted state.
STATE_ERRORS = ("Error loading", "Failed to load", "failed to load", " fault:", "UnwritableMetadataException")


class CheckFailedError(Exception):
    pass


def log(text: str) -> None:
    print(f"{time.monotonic() - STARTED:6.1f}s  {text}", flush=True)


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise CheckFailedError(f"{what}: expected {expected!r}, found {found!r}")


def expect_in(what: str, text: str, part: str) -> None:
    if part not in text:
        raise CheckFailedError(f"{what}: expected {part!r} in:\n{text}")


class Operator:
    def __init__(self, logbus: str, cluster: Cluster) -> None:
        self.logbus, self.cluster = logbus, cluster

    def attempt(self, *words: str, user: str = SUPER_USER, stdin: str = "") -> tuple[int, str, str]:
        command = [self.logbus, *words, *self.cluster.connection(user)]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=self.cluster.home, check=False)
        return done.returncode, done.stdout, done.stderr

    def run(self, *words: str, stdin: str = "") -> str:
        code, output, errors = self.attempt(*words, stdin=stdin)
        if code != 0:
            raise CheckFailedError(f"{' '.join(words)} exited with {code}:\n{output}{errors}")
        return output

    def data(self, *words: str) -> Any:
        return json.loads(self.run(*words, "-o", "json"))["data"]

    def files(self) -> list[str]:
        return [str(node.config_file) for node in self.cluster.nodes.values()]

    def eventually(self, check: Callable[[], object]) -> None:
        """Repeats `check` until it passes."""
        deadline = time.monotonic() + WAIT_SECONDS
        while True:
            for node in self.cluster.nodes.values():
                node.check_alive()
            try:
                check()
                return
            except CheckFailedError:
                if time.monotonic() > deadline:
                    raise
            time.sleep(1)

    def wait_until_stable(self) -> None:
        def check() -> None:
            found = {node["id"]: node["software"] for node in self.data("migrate", "status", *self.files())["nodes"]}
            expect("software", found, {n.id: "logbus" if n.logbus else "kafka" for n in self.cluster.nodes.values()})

        self.eventually(check)

    def steps(self, to: str) -> list[int]:
        """Returns the IDs of the nodes in the order of `migrate plan`, which fails if a check does."""
        return [step["node"] for step in self.data("migrate", "plan", "--to", to, *self.files())["steps"]]

    def start(self, node_id: int, to: str) -> None:
        """Starts logbus, or the Kafka release that the node ran before, and waits until all nodes are in sync."""
        node = self.cluster.nodes[node_id]
        log(f"starting {to} on node {node_id}")
        if to == "logbus":
            node.start(logbus=self.logbus)
        else:
            node.start(release=node.release.version)
        self.wait_until_stable()

    def check_logs(self) -> None:
        for node in self.cluster.nodes.values():
            lines = node.log_file.read_text(errors="replace").splitlines()
            expect(f"errors of {node.name}", [line for line in lines if any(e in line for e in STATE_ERRORS)][:3], [])
