#!/usr/bin/env python3
"""Runs the example of README as it stands there, and writes down what it says and what `logbus top` shows.

    scripts/pictures.py target/release/logbus          rewrite README.md from a real run
    scripts/pictures.py target/quick/logbus --check    only run it: red when a command fails

It needs ports of its own, for which it takes a network namespace, and tmux for the picture.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

README = Path(__file__).resolve().parent.parent / "README.md"
INSIDE = "LOGBUS_PICTURES_INSIDE"
CANNOT = 77
PATIENCE_SECONDS = 300
WIDTH, HEIGHT = 112, 24
# What the picture shows: readers of two topics, one that keeps up and one that does not.
LOAD = [
    "logbus topics create orders --partitions 12",
    "while sleep 0.05; do seq 100; done | logbus produce orders >/dev/null 2>&1 &",
    "while sleep 0.05; do seq 450; done | logbus produce clicks >/dev/null 2>&1 &",
    "logbus consume orders --group audit >/dev/null 2>&1 &",
    "logbus consume clicks --group click-analytics >/dev/null 2>&1 &",
]
SHOWN_AFTER_SECONDS = 60


def isolate() -> None:
    """Runs this program again where nobody else listens."""
    if os.environ.get(INSIDE):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        return
    spaces = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
    if os.geteuid() != 0:
        spaces.insert(1, "--map-root-user")
    if subprocess.run([*spaces, "true"], check=False, capture_output=True).returncode != 0:
        print("pictures: namespaces are not allowed here", file=sys.stderr)
        sys.exit(CANNOT)
    words = [sys.executable, os.path.abspath(__file__), *sys.argv[1:]]
    os.execvpe("unshare", [*spaces, *words], {**os.environ, INSIDE: "1"})


class Shell:
    """Runs lines as a person types them, in an empty directory."""

    def __init__(self, logbus: Path, home: str) -> None:
        os.symlink(logbus, os.path.join(home, "logbus"))
        self.home = home
        kept = {name: value for name, value in os.environ.items() if not name.startswith("LOGBUS_")}
        self.env = {**kept, "PATH": f"{home}:{os.environ['PATH']}", "HOME": home}

    def run(self, line: str) -> str:
        """What a line says. One that goes on in the background is waited for until it has said something."""
        out = os.path.join(self.home, "said")
        # A file, not a pipe: what goes on in the background would hold a pipe open.
        with open(out, "w+", encoding="utf-8") as said:
            command = ["bash", "-o", "pipefail", "-c", line]
            code = subprocess.run(command, cwd=self.home, env=self.env, stdout=said, stderr=said, check=False).returncode
            until = time.monotonic() + PATIENCE_SECONDS
            while line.endswith("&") and not Path(out).read_text() and time.monotonic() < until:
                time.sleep(0.05)
        text = Path(out).read_text().strip("\n")
        if code != 0 or (line.endswith("&") and not text):
            raise SystemExit(f"README's example fails: `{line}` ended with {code}:\n{text}")
        return text


def blocks(text: str) -> tuple[re.Match[str], re.Match[str]]:
    """Returns the demo's block, and the picture's block above it."""
    above, _, below = text.partition("## What it looks like")
    example = re.search(r"```\n(.*?)```", below, re.DOTALL)
    top = re.search(r"```\n( logbus top .*?)```", above, re.DOTALL)
    if not example or not top:
        raise SystemExit("README.md needs a picture above `What it looks like` and a demo below it")
    return example, top


def picture(shell: Shell) -> str:
    for line in LOAD:
        subprocess.run(["bash", "-c", line], cwd=shell.home, env=shell.env, check=True, stdout=subprocess.DEVNULL)
    tmux = ["tmux", "-S", os.path.join(shell.home, "tmux")]
    size = ["-x", str(WIDTH), "-y", str(HEIGHT)]
    subprocess.run([*tmux, "new-session", "-d", *size, "logbus top"], env=shell.env, check=True)
    time.sleep(SHOWN_AFTER_SECONDS)
    shown = subprocess.check_output([*tmux, "capture-pane", "-p"], env=shell.env, text=True)
    lines = "\n".join(line.rstrip() for line in shown.rstrip().splitlines())
    return re.sub(r"\n{3,}", "\n\n", lines)


def end_all() -> None:
    """Ends what the lines left in the background, and waits for it: as the first process of its namespace this one inherits all."""
    if os.getpid() != 1:
        raise SystemExit("pictures: not in a namespace of its own")
    with contextlib.suppress(ProcessLookupError):
        os.kill(-1, signal.SIGKILL)
    with contextlib.suppress(ChildProcessError):
        while True:
            os.wait()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("logbus", type=Path, help="the binary")
    parser.add_argument("--check", action="store_true", help="run the example and change nothing")
    given = parser.parse_args()
    isolate()
    text = README.read_text()
    example, top = blocks(text)
    lines = [line[2:] for line in example.group(1).splitlines() if line.startswith("$ ")]
    with tempfile.TemporaryDirectory(prefix="logbus-pictures-") as home:
        shell = Shell(given.logbus.resolve(), home)
        told = [f"$ {line}\n{shell.run(line)}".strip() + "\n" for line in lines]
        shown = "" if given.check else picture(shell)
        end_all()
    if given.check:
        print(f"{len(lines)} commands of README.md ran as they stand there")
        return
    for old, new in ((example, "\n".join(told)), (top, shown + "\n")):
        text = text.replace(old.group(0), f"```\n{new}```")
    README.write_text(text)


if __name__ == "__main__":
    main()
