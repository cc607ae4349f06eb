"""Runs commands that must succeed."""

import os
import subprocess
from pathlib import Path


def run(*command: str | Path, stdin: str = "", timeout: float = 300) -> str:
    """Returns the stdout of a command, or raises `RuntimeError` with the end of its output."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=timeout, check=False)
    if done.returncode != 0:
        output = (done.stderr or done.stdout)[-1500:]
        raise RuntimeError(f"{' '.join(map(str, command))} exited with {done.returncode}:\n{output}")
    return done.stdout


def isolate(directory: str | Path) -> None:
    """Keeps child processes away from the user's profiles and state."""
    for name in [name for name in os.environ if name.startswith("LOGBUS_")]:
        del os.environ[name]
    os.environ.update(XDG_CONFIG_HOME=f"{directory}/config", XDG_STATE_HOME=f"{directory}/state")
