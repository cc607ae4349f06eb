"""A base class for tests that need a Kafka cluster with a special storage setup."""

import json
import os
import shlex
import subprocess
import unittest
from typing import Any

from tests.harness import SUPER_USER, Cluster

TIMEOUT_S = 180


class ClusterTest(unittest.TestCase):
    cluster: Cluster

    @classmethod
    def run_logbus(
        cls, command: str, *, user: str = SUPER_USER, code: int = 0, connect: bool = True
    ) -> subprocess.CompletedProcess[str]:
        """Runs the binary in LOGBUS_BIN, and checks its exit code."""
        words = [os.path.abspath(os.environ["LOGBUS_BIN"]), *shlex.split(command)]
        words += cls.cluster.connection(user) if connect else []
        done = subprocess.run(
            words, capture_output=True, text=True, timeout=TIMEOUT_S, cwd=cls.cluster.home, check=False
        )
        if done.returncode != code:
            raise AssertionError(f"`{command}` exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done

    @classmethod
    def data(cls, command: str, user: str = SUPER_USER) -> Any:
        return json.loads(cls.run_logbus(f"{command} -o json", user=user).stdout)["data"]

    @classmethod
    def kcat(cls, *args: str, stdin: str = "") -> str:
        configs = [f"-X{name}={value}" for name, value in cls.cluster.librdkafka_config().items()]
        command = ["kcat", "-q", *configs, *args]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=TIMEOUT_S, check=True
        ).stdout
