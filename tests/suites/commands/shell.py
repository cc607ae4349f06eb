"""Runs logbus as a script does, or on a terminal."""

import os
import pty
import re
import select
import subprocess
import termios
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

TIMEOUT_S = 120
PROMPT = "[y/N] "


class Result(NamedTuple):
    code: int
    # Both streams.
    text: str

    @property
    def has_asked(self) -> bool:
        return PROMPT in self.text


def run(command: Sequence[str], directory: Path, variables: Mapping[str, str], stdin: str = "") -> Result:
    done = subprocess.run(
        command,
        input=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        cwd=directory,
        env={**os.environ, **variables},
        timeout=TIMEOUT_S,
        check=False,
    )
    return Result(done.returncode, done.stdout)


def run_on_terminal(command: Sequence[str], directory: Path, variables: Mapping[str, str], reply: str) -> Result:
    """Replies to every question. The terminal is wide, so that no line is wrapped."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, 2000))
    environment = {**os.environ, **variables, "NO_COLOR": "1", "TERM": "xterm"}
    process = subprocess.Popen(command, stdin=theirs, stdout=theirs, stderr=theirs, cwd=directory, env=environment)
    os.close(theirs)
    output = b""
    try:
        while select.select([ours], [], [], TIMEOUT_S)[0] and (part := read(ours)):
            output += part
            if output.endswith(PROMPT.encode()):
                os.write(ours, f"{reply}\n".encode())
        code = process.wait(5)
    finally:
        process.kill()
        os.close(ours)
    return Result(code, re.sub(r"\x1b\[[\d;?]*\w", "", output.decode(errors="replace")).replace("\r", "\n"))


def read(terminal: int) -> bytes:
    """Linux reports the end of a terminal as an error."""
    try:
        return os.read(terminal, 65536)
    except OSError:
        return b""
