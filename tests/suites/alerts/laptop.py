"""Runs `lag` and `health` as an operator does who is far from the cluster."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests.harness.link import Link
from tests.suites.alerts.incidents import log

EXIT_UNKNOWN, EXIT_UNHEALTHY = 4, 5
# The disk is that of the machine that runs the test, and so is the latency while the fleet runs.
ANY_DISK = ["--disk", "100"]
ANY_LATENCY = ["--p99", "1h"]
LATENCY_ATTEMPTS = 10


class Laptop:
    """Connects as the super user, with the lag settings in `policy`."""

    def __init__(self, logbus: str, link: Link, home: Path, policy: Mapping[str, str]) -> None:
        self._logbus, self._link, self._home, self._policy = logbus, link, home, policy

    def verdict(self, group: str, topic: str) -> tuple[str, list[str]]:
        """Returns the condition and the levels of the findings that a single run of `lag` reports."""
        done = self._run(["lag", group, "--topic", topic, "-o", "json"])
        assert done.returncode in (0, EXIT_UNKNOWN), done
        [row] = json.loads(done.stdout)["data"]
        return row["condition"], [finding["level"] for finding in row["findings"]]

    def check_latency_passes(self) -> None:
        """A busy machine can fail some runs. A link that is counted against the cluster fails all of them."""
        for _ in range(LATENCY_ATTEMPTS):
            done = self._run(["health", *ANY_DISK])
            if done.returncode == 0:
                return
        raise AssertionError(f"health fails an idle cluster:\n{done.stdout}{done.stderr}")

    def check_health_passes(self, ignored: Iterable[str]) -> None:
        done = self._run(["health", *ANY_DISK, *ANY_LATENCY], ignored)
        assert done.returncode == 0, f"health fails a healthy cluster:\n{done.stdout}{done.stderr}"

    def check_health_reports(self, group: str, ignored: Iterable[str]) -> None:
        """The other broken groups must be `ignored`, because any of them would fail the run."""
        done = self._run(["health", *ANY_DISK, *ANY_LATENCY], ignored)
        output = done.stdout + done.stderr
        log(f"  health exits with {done.returncode} for {group}")
        is_named = re.search(rf"group {group}\b|\b{group}(:| is declared)", output)
        is_reported = done.returncode in (EXIT_UNKNOWN, EXIT_UNHEALTHY) and is_named
        assert is_reported, f"health exits with {done.returncode} while the daemon pages for {group}:\n{output}"

    def _run(self, words: list[str], ignored: Iterable[str] = ()) -> subprocess.CompletedProcess[str]:
        settings = dict(self._policy)
        if names := ",".join(ignored):
            settings["logbus.groups.ignore"] = names

        with tempfile.NamedTemporaryFile("w", dir=self._home, suffix=".properties") as file:
            file.write(self._link.properties() + "".join(f"{key}={value}\n" for key, value in settings.items()))
            file.flush()
            connection = ["-b", self._link.bootstrap, "--command-config", file.name, "--timeout", "60s"]
            done = subprocess.run([self._logbus, *words, *connection], capture_output=True, text=True, check=False)

        output = done.stdout + done.stderr
        assert "ACL" not in output, f"{words[0]} exits with {done.returncode} and blames an ACL:\n{output}"
        return done
