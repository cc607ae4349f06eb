"""Runs logbus as a script does, or on a terminal."""

import os
import pty
import re
import select
import signal
import subprocess
import termios
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

TIMEOUT_S = 120
PROMPT = re.compile(r"\[y/N\]")
# Stands for the exit code of a command that did not end in time.
HANGS = -1000


class Result(NamedTuple):
    code: int
    # Both streams.
    text: str
    # The lines that remain on a terminal, without the text that was overwritten.
    screen: Sequence[str] = ()

    @property
    def has_asked(self) -> bool:
        return PROMPT.search(self.text) is not None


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


def run_on_terminal(
    command: Sequence[str],
    directory: Path,
    variables: Mapping[str, str],
    reply: Callable[[], str] | None,
    timeout_s: float = TIMEOUT_S,
) -> Result:
    """Calls `reply` for each question. Without it, nothing is typed. The terminal is wide, so no line is wrapped."""
    ours, theirs = pty.openpty()
    termios.tcsetwinsize(theirs, (50, 2000))
    environment = {**os.environ, **variables, "NO_COLOR": "1", "TERM": "xterm"}
    # The first terminal that the leader of a session opens becomes its /dev/tty.
    attached = ["sh", "-c", ': <"$0"; exec "$@"', os.ttyname(theirs), *command]
    process = subprocess.Popen(
        attached, stdin=theirs, stdout=theirs, stderr=theirs, cwd=directory, env=environment, start_new_session=True
    )
    os.close(theirs)

    # Each claimed port holds a descriptor, so a long run has more than select() accepts.
    readable = select.poll()
    readable.register(ours, select.POLLIN)
    output, answered, deadline = bytearray(), -1, time.monotonic() + timeout_s
    try:
        while (left := deadline - time.monotonic()) > 0 and readable.poll(left * 1000):
            if not (part := read(ours)):
                break
            output += part
            # The echo of the answer is on the line of its question.
            line = output.rfind(b"\n") + 1
            if reply and line != answered and PROMPT.search(output[line:].decode(errors="replace")):
                answered = line
                os.write(ours, f"{reply()}\n".encode())
    finally:
        code = finish(process, deadline)
        os.close(ours)
    text = re.sub(r"\x1b\[[\d;?]*\w", "", output.decode(errors="replace")).replace("\r\n", "\n")
    return Result(code, text.replace("\r", "\n"), [line.rpartition("\r")[2] for line in text.split("\n")])


def finish(process: subprocess.Popen[bytes], deadline: float) -> int:
    """Waits for the leader of a session, and kills its group at the deadline."""
    try:
        return process.wait(max(deadline - time.monotonic(), 0.1))
    except subprocess.TimeoutExpired:
        return HANGS
    finally:
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()


def read(terminal: int) -> bytes:
    """Linux reports the end of a terminal as an error."""
    try:
        return os.read(terminal, 65536)
    except OSError:
        return b""
