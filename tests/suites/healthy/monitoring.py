"""logbus's tools and daemon, as an operator runs them on one path to a cluster."""

import json
import re
import subprocess
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from tests.harness import rest
from tests.harness.standalone import Standalone
from tests.suites.healthy.site import Site

DECLARE = "logbus groups declare "
# The words of advice that loses records or interrupts an application, other than in a config or `can-restart`.
HARMFUL = re.compile(r"(?<![.-])\b(skip|reset|restart|trim|abort)\b")


@dataclass(frozen=True)
class Finding:
    """A finding of a tool, or the subject of an alert."""

    id: str
    level: str
    cause: str
    # The effects and the next step.
    advice: tuple[str, ...]

    @classmethod
    def of(cls, fields: dict[str, Any]) -> Self:
        return cls(fields["id"], fields["level"], fields["cause"], (*fields["effects"], fields.get("next") or ""))

    @property
    def kind(self) -> str:
        return self.id.partition(":")[0]

    @property
    def subject(self) -> str:
        return self.id.partition(":")[2]

    def is_harmful(self) -> bool:
        """Returns whether it would do harm on a healthy cluster. The last advice is the next step."""
        return self.kind == "group-stalled" or "stalled" in self.cause or bool(HARMFUL.search(self.advice[-1]))

    def declare_commands(self) -> list[str]:
        """Returns the commands that are a whole field, or are between backticks."""
        whole = [text for text in self.advice if text.startswith(DECLARE)]
        return whole + re.findall(f"`({DECLARE}[^`]*)`", "\n".join(self.advice))

    def __str__(self) -> str:
        return "; ".join([self.cause, *self.advice])


@dataclass(frozen=True)
class Health:
    """The result of `logbus health -o json`."""

    exit_code: int
    stderr: str
    checks: list[dict[str, Any]]

    @property
    def findings(self) -> list[Finding]:
        return list(dict.fromkeys(Finding.of(each) for check in self.checks for each in check["findings"]))


class Tools:
    """Runs the tools with nothing but the addresses: no limit, no declaration and no profile."""

    def __init__(self, site: Site, name: str, bootstrap: str, properties: str = "") -> None:
        self.site = site
        self.name = name
        self.bootstrap = bootstrap
        self.client_file = site.cluster.home / f"{name}.properties"
        self.client_file.write_text(properties)

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        command = [self.site.logbus, *words, "-b", self.bootstrap, "--command-config", str(self.client_file)]
        if self.site.connect_url:
            # `wait` has no such option.
            command = ["env", f"LOGBUS_CONNECT_URL={self.site.connect_url}", *command]
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=300, check=False
        )

    def health(self) -> Health:
        done = self.run("health", "-o", "json")
        return Health(done.returncode, done.stderr, json.loads(done.stdout)["data"] if done.stdout else [])


class Webhook(ThreadingHTTPServer):
    """Receives a daemon's alerts."""

    def __init__(self) -> None:
        messages: list[tuple[str, Finding]] = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                messages.append((body["status"], Finding.of(body)))
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self._messages = messages
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def started_alerts(self) -> list[Finding]:
        return [finding for status, finding in self._messages if status == "firing"]

    def open_alerts(self, group: str) -> list[Finding]:
        latest = {(finding.id, finding.level): (status, finding) for status, finding in self._messages}
        return [finding for status, finding in latest.values() if status == "firing" and finding.subject == group]


class Daemon(Standalone):
    """`logbus admin` with the default limits. Its webhook gets warnings and failures."""

    def __init__(self, tools: Tools) -> None:
        site = tools.site
        super().__init__(f"daemon-{tools.name}", site.cluster.home)
        self.webhook = site.stack.enter_context(Webhook())
        site.stack.callback(self.webhook.shutdown)
        self._cluster_id = site.cluster.metadata(topics=[]).cluster_id

        cluster = {"name": "prod", "bootstrap_servers": tools.bootstrap, "command_config": str(tools.client_file)}
        if site.connect_url:
            cluster["connect_url"] = site.connect_url
        alerts = {"receivers": [{"name": "hook", "url": self.webhook.url, "severity": "warn"}]}
        file = self.home / "admin.yaml"
        file.write_text(
            json.dumps({"listen": self.address, "data_dir": "data", "clusters": [cluster], "alerts": alerts})
        )
        self.command = [site.logbus, "admin", "--config", str(file)]

    def health(self) -> tuple[int, Any]:
        """Returns the HTTP status and the body of the REST API's health check."""
        return rest.request(self.address, f"/v3/clusters/{self._cluster_id}/health")
