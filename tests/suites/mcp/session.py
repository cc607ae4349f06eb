"""Runs one session of the official client, and checks the limits of every result."""

import json
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

CLIENT = Path(__file__).with_name("official_client.py")
PYTHON = Path(__file__).parents[3] / ".cache/mcp/bin/python"
MAX_BYTES = 32 * 1024
# The server's limit is 25 seconds.
MAX_SECONDS = 27

Call = tuple[str, Mapping[str, Any]]


def run_session(server: Mapping[str, Any], calls: Sequence[Call], mode: str = "auto") -> dict[str, Any]:
    """`server` has a `command`, or a `url` with optional `headers`, or `user` and `password`.

    The mode `legacy` starts with `initialize`.
    """
    plan = json.dumps({**server, "mode": mode, "calls": calls})
    done = subprocess.run([PYTHON, "-P", CLIENT], input=plan, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr

    session: dict[str, Any] = json.loads(done.stdout)
    for call, result in zip(calls, session["results"], strict=True):
        assert len(result["text"].encode()) <= MAX_BYTES, f"{call} returned too much"
        assert result["seconds"] <= MAX_SECONDS, f"{call} took {result['seconds']:.0f} s"
    return session
