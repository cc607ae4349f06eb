"""Runs `logbus admin` and sends requests to it."""

import base64
import http.client
import json
import os
import time
from collections.abc import Sequence
from pathlib import Path

from tests.harness import LaunchError, Processes, free_port

CLUSTER_PATH = "/v3/clusters/{cluster_id}"
TIMEOUT_S = 60


def environment(home: Path) -> dict[str, str]:
    """Returns an environment in which logbus neither reads nor writes the files of the user who runs the suite."""
    return {"PATH": os.environ["PATH"], "HOME": str(home), "LANG": "C.UTF-8", "AWS_EC2_METADATA_DISABLED": "true"}


class Daemon:
    def __init__(self, logbus: Path, options: Sequence[str], home: Path, processes: Processes) -> None:
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        log = home / f"daemon-{self.port}.log"
        command = [str(logbus), "admin", "--listen", f"127.0.0.1:{self.port}", *options]
        command += ["--data-dir", str(home / f"daemon-{self.port}")]
        self._process = processes.start(command, log, environment(home))
        deadline = time.monotonic() + TIMEOUT_S
        while "logbus admin ready" not in log.read_text():
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise LaunchError(f"logbus admin did not start:\n{log.read_text()}")
            time.sleep(0.05)

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()

    def send(self, method: str, path: str, body: object, user: str | None) -> http.client.HTTPResponse:
        headers = {"Content-Type": "application/json", "Connection": "close"}
        if user is not None:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        return connection.getresponse()
