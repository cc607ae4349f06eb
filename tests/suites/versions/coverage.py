"""Discovers the binary's commands and routes, and finds those that the table lacks."""

import json
import re
import subprocess
import tempfile
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.harness import Processes, free_port

from .daemon import CLUSTER_PATH, Daemon
from .table import REQUIRED, Row

# These have no man page.
HIDDEN = {"bench floor", "bench null-broker", "sim", "sim check", "sim scale"}


def commands(logbus: Path) -> set[str]:
    """Returns the native commands, which have man pages, and the Kafka-named tools, which have links."""
    with tempfile.TemporaryDirectory() as pages, tempfile.TemporaryDirectory() as links:
        subprocess.run([logbus, "man", "--dir", pages], check=True, capture_output=True)
        subprocess.run([logbus, "links", "install", links], check=True, capture_output=True)
        found = HIDDEN | {link.name.removesuffix(".sh") for link in Path(links).iterdir()}
        for page in Path(pages).rglob("logbus-*.1"):
            text = page.read_text().replace("\\-", "-")
            # A command whose subcommand is optional also runs on its own.
            if synopsis := re.search(r"^\\fBlogbus ([a-z -]+)\\fR(?!.*<\\fIsubcommands\\fR>)", text, re.MULTILINE):
                found.add(synopsis[1])
    return found


def routes(logbus: Path) -> set[str]:
    """Returns the routes in the OpenAPI document of a daemon, which needs no running cluster to serve it."""
    processes = Processes()
    with tempfile.TemporaryDirectory() as home:
        try:
            daemon = Daemon(logbus, ["-b", f"127.0.0.1:{free_port()}"], Path(home), processes)
            with urllib.request.urlopen(f"{daemon.url}/openapi.json") as response:
                paths = json.load(response)["paths"]
        finally:
            processes.close()
    return {
        f"{method.upper()} {path.replace(CLUSTER_PATH, '~')}"
        for path, operations in paths.items()
        for method in operations
        if method != "parameters"
    }


def gaps(discovered: set[str], rows: Sequence[Row], exemptions: Mapping[str, str]) -> list[str]:
    """Returns a message for each command or route without a row, and for each outdated entry."""
    covered = {name for row in rows for name in row.covers}
    found = []
    for name in sorted(discovered - exemptions.keys()):
        situations = {situation for row in rows if name in row.covers for situation in row.situations}
        if missing := [situation.value for situation in REQUIRED if situation not in situations]:
            found.append(f"`{name}` has no row for {', '.join(missing)}: add one in tests/suites/versions/rows")
    found += [f"`{name}` is in the table, but not in logbus" for name in sorted({*covered, *exemptions} - discovered)]
    found += [f"`{name}` has both a row and an exemption" for name in sorted(covered & exemptions.keys())]
    return found


def matches(name: str, call: str) -> bool:
    """Returns whether `call`, a command line or a request, is a use of the command or route `name`."""
    pattern = "[^/:?]+".join(re.escape(part) for part in re.split(r"\{\w+\}", name))
    return re.match(f"{pattern}($|[ ?])", call) is not None
