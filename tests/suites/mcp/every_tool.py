"""Calls every tool over both transports and in both revisions, and searches a limited user's results for hidden data."""

import argparse
import json
import os
import re
import subprocess
import tempfile
import threading
import urllib.error
import urllib.request
from collections.abc import Mapping
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from tests.harness import LogbusCluster, Processes, isolate
from tests.suites.mcp.session import Call, run_session
from tests.suites.versions.daemon import Daemon

HIDDEN = "payroll"
MASKED = "4111-secret"
PASSWORD = "team-secret"
PASSWORD_HASH = "$2b$04$QyHdEMPsinc3FtW8UjrcieIMbtzrMMiAl0Sa.GD60U4zTNCTjFHsW"
MANUAL = Path(__file__).parents[3] / "docs/admin/mcp.md"
VERSIONS = {"auto": "2026-07-28", "legacy": "2025-11-25"}

# Each call, with a text that its result must contain.
CALLS: list[tuple[Call, str]] = [
    (("health", {}), "passed_checks"),
    (("list_clusters", {}), "level"),
    (("events", {}), "events"),
    (("list_topics", {}), "orders"),
    (("describe_topic", {"topic": "orders"}), "retention.ms"),
    (("describe_broker", {"broker": 1}), "log_dirs"),
    (("list_groups", {"filter": "READER"}), "orders-reader"),
    (("explain_group", {"group": "orders-reader"}), "observations"),
    (("list_clients", {}), "is_measured"),
    (("list_transactions", {}), "is_known"),
    (("list_connectors", {}), "orders-sink"),
    (("get_schema", {}), "orders-value"),
    (("get_schema", {"subject": "orders-value"}), "AVRO"),
    (
        ("preview_change", {"action": "reset_offsets", "fields": {"group": "orders-reader", "to": "earliest"}}),
        "reset-off",
    ),
    (("preview_change", {"action": "delete_topic", "fields": {"topic": "orders"}}), "logbus topics delete orders"),
    (
        ("preview_change", {"action": "connector", "fields": {"name": "orders-sink", "operation": "pause"}}),
        "connect pause",
    ),
    (("read_records", {"topic": "orders"}), "visible"),
    (("query", {"statement": "SELECT * FROM orders"}), "visible"),
    (("query", {"statement": "SHOW TABLES"}), "orders"),
]
# These need a grant on the whole cluster.
WHOLE_CLUSTER = ("list_clients", "list_transactions")
DENIED: list[Call] = [
    ("describe_topic", {"topic": HIDDEN}),
    ("explain_group", {"group": f"{HIDDEN}-reader"}),
    ("get_schema", {"subject": f"{HIDDEN}-value"}),
    ("read_records", {"topic": HIDDEN}),
    ("query", {"statement": f"SELECT * FROM {HIDDEN}"}),
    ("preview_change", {"action": "delete_topic", "fields": {"topic": HIDDEN}}),
]


def connector(topic: str) -> dict[str, Any]:
    name = f"{topic}-sink"
    status = {"name": name, "type": "sink", "connector": {"state": "RUNNING", "worker_id": "worker:8083"}, "tasks": []}
    return {"status": status, "info": {"name": name, "type": "sink", "config": {"topics": topic}, "tasks": []}}


class Connect(BaseHTTPRequestHandler):
    """Imitates the reads of Kafka Connect. Any other method fails."""

    def do_GET(self) -> None:
        connectors = {f"{topic}-sink": connector(topic) for topic in ("orders", HIDDEN)}
        bodies: dict[str, Any] = {"/connectors": connectors}
        for name, each in connectors.items():
            bodies[f"/connectors/{name}"] = each["info"]
            bodies[f"/connectors/{name}/status"] = each["status"]

        body = json.dumps(bodies.get(self.path.split("?")[0], {})).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        pass


def run(logbus: str, bootstrap: str, words: str, stdin: str = "") -> str:
    command = [logbus, *words.split(), "-b", bootstrap]
    return subprocess.run(command, input=stdin, stdout=subprocess.PIPE, text=True, check=True).stdout


def populate(logbus: str, bootstrap: str, registry: str) -> None:
    for topic in ("orders", HIDDEN):
        run(logbus, bootstrap, f"topics create {topic} --config retention.ms=86400000")
        run(logbus, bootstrap, f"produce {topic}", (json.dumps({"card": MASKED, "note": "visible"}) + "\n") * 3)
        run(logbus, bootstrap, f"consume {topic} --group {topic}-reader --from-beginning -n 2")

        schema = json.dumps({"schema": '"string"'}).encode()
        url = f"{registry}/subjects/{topic}-value/versions"
        urllib.request.urlopen(urllib.request.Request(url, schema, {"Content-Type": "application/json"})).close()


def check(title: str, server: Mapping[str, Any], mode: str, is_limited: bool = False) -> None:
    is_token = "headers" in server
    calls = [call for call, _ in CALLS]
    session = run_session(server, calls, mode)
    assert session["version"] == VERSIONS[mode], session["version"]
    assert set(session["tools"]) == {name for name, _ in calls}, session["tools"]

    for (call, expected), result in zip(CALLS, session["results"], strict=True):
        text = result["text"]
        is_denied = (is_limited and call[0] in WHOLE_CLUSTER) or (is_token and call[0] == "preview_change")
        assert result["is_error"] == is_denied, f"{title}: {call}: {text}"
        assert is_denied or expected in text, f"{title}: {call} lacks {expected}: {text}"
        assert MASKED not in text, f"{title}: {call} has a masked value: {text}"
        assert not is_limited or HIDDEN not in text, f"{title}: {call} has a hidden name: {text}"

    if is_limited:
        for call, result in zip(DENIED, run_session(server, DENIED, mode)["results"], strict=True):
            assert result["is_error"], f"{title}: {call}: {result['text']}"

    largest = max(len(result["text"].encode()) for result in session["results"])
    slowest = max(result["seconds"] for result in session["results"])
    print(f"{title}, {session['version']}: {len(session['tools'])} tools, at most {largest} bytes and {slowest:.1f} s")


def server_with_token(logbus: str, token_file: Path, user: str, url: str) -> dict[str, Any]:
    """Creates a token, and returns the assistant's config from the manual with that token."""
    command = [logbus, "admin", "create-mcp-token", user, "--mcp-token-file", str(token_file)]
    token = subprocess.run(command, capture_output=True, text=True, check=True).stdout.strip()

    (example,) = re.findall(r'^\{"mcpServers".*Bearer TOKEN.*$', MANUAL.read_text(), re.MULTILINE)
    config = json.loads(example.replace("https://HOST:8082", url).replace("TOKEN", token))
    server: dict[str, Any] = config["mcpServers"]["kafka"]
    return server


def ping_status(server: Mapping[str, Any]) -> int:
    body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "ping"}).encode()
    request = urllib.request.Request(server["url"], body, {"Content-Type": "application/json", **server["headers"]})
    try:
        with urllib.request.urlopen(request) as response:
            return int(response.status)
    except urllib.error.HTTPError as error:
        return error.code


def check_tokens(logbus: str, token_file: Path, url: str) -> None:
    admin, team = (server_with_token(logbus, token_file, user, url) for user in ("admin", "team"))
    for mode in VERSIONS:
        check("HTTP with a token", admin, mode)
    check("HTTP with the token of a limited user", team, "auto", is_limited=True)

    lines = token_file.read_text().splitlines(keepends=True)
    token_file.write_text("".join(line for line in lines if not line.endswith(" admin\n")))
    assert (ping_status(admin), ping_status(team)) == (401, 200), "only the token whose line was deleted is revoked"


def write_daemon_config(home: Path, bootstrap: str, properties: Path) -> Path:
    (home / "users.htpasswd").write_text(f"admin:{PASSWORD_HASH}\nteam:{PASSWORD_HASH}\n")
    team = {"role": "admin", "read_records": True, "topics": "orders", "groups": "orders-*", "connectors": "orders-*"}
    users = {"admin": {"role": "admin", "read_records": True}, "team": team}
    config = {
        "clusters": [{"name": "prod", "bootstrap_servers": bootstrap, "command_config": str(properties)}],
        "access": {"password_file": "users.htpasswd", "users": users},
    }
    path = home / "admin.yaml"
    path.write_text(json.dumps(config))
    return path


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath)
    logbus = parser.parse_args().logbus

    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="mcp-")))
        isolate(home)
        bootstrap = stack.enter_context(LogbusCluster(logbus, nodes=1)).nodes[1].address
        connect = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Connect))
        threading.Thread(target=connect.serve_forever, daemon=True).start()
        stack.callback(connect.shutdown)

        processes = Processes()
        stack.callback(processes.close)
        registry = Daemon(Path(logbus), ["-b", bootstrap, "--serve-schema-registry"], home, processes).url
        populate(logbus, bootstrap, registry)

        properties = home / "client.properties"
        connect_url = f"http://127.0.0.1:{connect.server_port}"
        properties.write_text(
            f"logbus.mask.fields=card\nschema.registry.url={registry}\nlogbus.connect.url={connect_url}\n"
        )
        config = write_daemon_config(home, bootstrap, properties)
        token_file = home / "mcp-tokens"
        token_file.touch()
        options = ["--config", str(config), "--mcp-records", "--mcp-token-file", str(token_file)]
        daemon = Daemon(Path(logbus), options, home, processes)

        # With credentials and no access setting, a daemon serves only the user who started it.
        private = home / "private.properties"
        private.write_text(f"{properties.read_text()}logbus.connect.username=ann\nlogbus.connect.password=unused\n")
        options = ["-b", bootstrap, "--command-config", str(private), "--mcp-records"]
        own_daemon = Daemon(Path(logbus), options, home, processes)

        def state() -> list[str]:
            return [run(logbus, bootstrap, words) for words in ("export", "groups describe orders-reader")]

        before = state()
        stdio = {"command": [logbus, "mcp", "--records", "-b", bootstrap, "--command-config", str(properties)]}
        http = {"url": f"{daemon.url}/mcp", "password": PASSWORD}
        for mode in VERSIONS:
            check("stdio", stdio, mode)
            check("HTTP", http | {"user": "admin"}, mode)
        check("HTTP as a limited user", http | {"user": "team"}, "auto", is_limited=True)
        check_tokens(logbus, token_file, daemon.url)
        check("HTTP as the user who started the daemon", {"url": f"{own_daemon.url}/mcp"}, "auto")
        assert state() == before, "the cluster has changed"
    print("passed")


if __name__ == "__main__":
    main()
