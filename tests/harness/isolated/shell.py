"""Commands of the system."""

import subprocess


def run(command):
    """Runs a command that must go well; gives its output."""
    done = subprocess.run(command.split() if isinstance(command, str) else command, capture_output=True, text=True)
    if done.returncode != 0:
        raise SystemExit(f"{command}: exit code {done.returncode}\n{done.stderr.strip()}")
    return done.stdout
