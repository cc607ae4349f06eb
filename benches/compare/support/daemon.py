"""An admin daemon under measurement."""

import gzip
import http.client
import json
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from benches.compare.support import machine
from tests.harness import AdminDaemon


@dataclass
class Daemon:
    """`logbus admin`, or the daemon inside a broker."""

    pid: int
    address: str

    def get(self, path: str, compressed: bool = True) -> bytes:
        """Returns the body of a response. By default it accepts gzip, as Prometheus and browsers do."""
        connection = http.client.HTTPConnection(self.address, timeout=60)
        try:
            connection.request("GET", path, headers={"Accept-Encoding": "gzip"} if compressed else {})
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise RuntimeError(f"{path}: {response.status} {body[:500]!r}")
            return gzip.decompress(body) if response.getheader("Content-Encoding") == "gzip" else body
        finally:
            connection.close()

    def cluster_path(self) -> str:
        return "/v3/clusters/" + json.loads(self.get("/v3/clusters"))["data"][0]["cluster_id"]

    def cpu(self) -> float:
        return machine.cpu_seconds(self.pid)

    def peak_mb(self) -> float:
        return round(machine.memory_bytes(self.pid)[1] / 1e6, 1)


@contextmanager
def start_daemon(binary: str, bootstrap: str, *options: str) -> Iterator[Daemon]:
    with tempfile.TemporaryDirectory(prefix="logbus-admin-") as home, ExitStack() as stack:
        server = stack.push(AdminDaemon(binary, home, bootstrap, *options))
        server.start()
        # The pause is short, because the time of the first response is measured.
        server.wait_until_ready(pause=0.002)
        yield Daemon(server.pid, server.address)
