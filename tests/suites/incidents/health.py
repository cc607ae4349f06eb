"""Runs logbus as an operator does: `health` with its default options, and then the command in a finding."""

import json
import shlex
import subprocess
from dataclasses import dataclass
from typing import Any

from tests.suites.incidents.site import Site

TIMEOUT_S = 120

Finding = dict[str, Any]


@dataclass(frozen=True)
class Report:
    exit_code: int
    findings: list[Finding]


def run_logbus(site: Site, args: list[str]) -> subprocess.CompletedProcess[str]:
    """Adds the connection options, as logbus does when it prints a command."""
    at = args.index("--") if "--" in args else len(args)
    connection = [] if "--command-config" in args else site.connection
    command = [site.logbus, *args[:at], *connection, *args[at:]]
    return subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )


def check_health(site: Site) -> Report:
    done = run_logbus(site, ["health", "-o", "json"])
    try:
        checks = json.loads(done.stdout)["data"]
    except ValueError, KeyError:
        raise RuntimeError(f"health exited with {done.returncode} and printed no report:\n{done.stderr}") from None

    findings = {finding["id"]: finding for check in checks for finding in check.get("findings") or []}
    return Report(done.returncode, list(findings.values()))


def suggested_change(finding: Finding) -> list[str] | None:
    """Returns the arguments of the command that previews the finding's fix, unless advice comes first."""
    command = finding["next"]
    fix = finding["fix"] or {}
    # The skip of a record may follow the advice to check the consumer's log.
    if fix.get("type") == "skip_record" and command.endswith("`"):
        command = command.split("`")[-2]
    return shlex.split(command)[1:] if fix and command.startswith("logbus ") else None


def applying(preview: list[str]) -> list[str]:
    """Returns the arguments that apply what a preview has shown."""
    if "--dry-run" in preview:
        # A change that can delete records, or cannot be undone, needs a confirmation.
        confirmation = ["--execute"] if preview[:2] in (["configs", "set"], ["topics", "alter"]) else []
        return [arg for arg in preview if arg != "--dry-run"] + confirmation
    at = preview.index("--") if "--" in preview else len(preview)
    return [*preview[:at], "--yes" if "--evict" in preview else "--execute", *preview[at:]]
