"""Runs a command, and ends it halfway. A pipe that is held or a count of records marks that point, and never a time."""

import fcntl
import os
import select
import signal
import struct
import subprocess
import tempfile
import termios
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from enum import Enum
from io import FileIO
from pathlib import Path
from typing import IO, NamedTuple

from .shell import HANGS, TIMEOUT_S

# The smallest capacity that Linux gives a pipe.
PIPE_BYTES = 4096
# A thread that wakes another can be missed by one sample of their states.
QUIET_SAMPLES = 5


class Ending(Enum):
    PLAIN = "plain"
    SIGINT = "SIGINT"
    SIGTERM = "SIGTERM"
    CLOSED = "closed output"
    FULL = "full output"

    @property
    def is_signal(self) -> bool:
        return self in (Ending.SIGINT, Ending.SIGTERM)


class Outcome(NamedTuple):
    code: int
    # What was read from stdout.
    output: bytes
    errors: str


class Input(NamedTuple):
    """The parts of a command's stdin. The signal comes after `second`."""

    first: bytes
    second: bytes
    # Without a rest, the pipe stays open, and the command has read everything before the signal comes.
    rest: bytes | None


class Child:
    def __init__(self, process: subprocess.Popen[bytes], errors: IO[bytes]) -> None:
        self.process, self._errors, self._deadline = process, errors, time.monotonic() + TIMEOUT_S

    def wait_for(self, condition: Callable[[], object]) -> None:
        """Also returns if the command has exited, or hangs."""
        while self._left_ms() and self.process.poll() is None and not condition():
            time.sleep(0.005)

    def settle(self) -> None:
        """Waits until the command has done all that it can do without more input."""
        self.wait_for(lambda: all(self._is_asleep() for _ in range(QUIET_SAMPLES)))

    def interrupt(self, ending: Ending) -> None:
        self.process.send_signal(signal.Signals[ending.name])
        self.settle()

    def read(self, pipe: FileIO, lines: int | None = None) -> bytes:
        """Reads at least so many lines, or to the end."""
        output = bytearray()
        while (lines is None or lines > 0) and self._is_ready(pipe, select.POLLIN) and (part := pipe.read(65536)):
            output += part
            lines = lines and lines - part.count(b"\n")
        return bytes(output)

    def write(self, pipe: FileIO, data: bytes) -> None:
        left = memoryview(data)
        with suppress(BrokenPipeError):
            while left and self._is_ready(pipe, select.POLLOUT):
                left = left[pipe.write(left) or 0 :]

    def finish(self, output: bytes = b"") -> Outcome:
        try:
            code = self.process.wait(self._left_ms() / 1000)
        except subprocess.TimeoutExpired:
            code = HANGS
        self._errors.seek(0)
        return Outcome(code, output, self._errors.read().decode(errors="replace"))

    def _left_ms(self) -> float:
        return max(self._deadline - time.monotonic(), 0) * 1000

    def _is_ready(self, pipe: FileIO, event: int) -> bool:
        poller = select.poll()
        poller.register(pipe, event)
        return bool(self._left_ms() and poller.poll(self._left_ms()))

    def _is_asleep(self) -> bool:
        try:
            stats = [path.read_text() for path in Path(f"/proc/{self.process.pid}/task").glob("*/stat")]
        except FileNotFoundError, ProcessLookupError:
            return False
        return all(stat.rpartition(") ")[2].startswith("S") for stat in stats)


@contextmanager
def pipe() -> Iterator[tuple[FileIO, FileIO]]:
    reading, writing = os.pipe()
    with FileIO(reading, "r") as reader, FileIO(writing, "w") as writer:
        yield reader, writer


def unread_bytes(end: FileIO) -> int:
    return int(struct.unpack("i", fcntl.ioctl(end, termios.FIONREAD, bytes(4)))[0])


@contextmanager
def start(command: Sequence[str], directory: Path, stdin: IO[bytes], stdout: IO[bytes]) -> Iterator[Child]:
    """Hands `stdin` and `stdout` over to a command that has no terminal. Kills it if it outlives the block."""
    with tempfile.TemporaryFile() as errors:
        with stdin, stdout:
            process = subprocess.Popen(
                command, stdin=stdin, stdout=stdout, stderr=errors, cwd=directory, start_new_session=True
            )
        try:
            yield Child(process, errors)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()


def run(
    command: Sequence[str],
    directory: Path,
    ending: Ending = Ending.PLAIN,
    *,
    stdin: bytes = b"",
    halfway: int | Callable[[], object] = 0,
) -> Outcome:
    """`halfway` is a number of lines of the output, or a condition for a command that prints only at its end."""
    with ExitStack() as stack:
        source = stack.enter_context(tempfile.TemporaryFile())
        source.write(stdin)
        source.seek(0)
        if ending is Ending.FULL:
            full = stack.enter_context(FileIO("/dev/full", "w"))
            return stack.enter_context(start(command, directory, source, full)).finish()

        reader, writer = stack.enter_context(pipe())
        if ending is Ending.CLOSED and (callable(halfway) or not halfway):
            reader.close()
            return stack.enter_context(start(command, directory, source, writer)).finish()

        if ending is not Ending.PLAIN:
            fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        child = stack.enter_context(start(command, directory, source, writer))
        if ending is Ending.PLAIN:
            return child.finish(child.read(reader))

        if callable(halfway):
            child.wait_for(halfway)
        output = b"" if callable(halfway) else child.read(reader, halfway)
        if ending.is_signal:
            child.interrupt(ending)
            return child.finish(output + child.read(reader))

        reader.close()
        return child.finish(output)


def feed(
    command: Sequence[str], directory: Path, ending: Ending, parts: Input, has_begun: Callable[[], object]
) -> Outcome:
    """Sends a signal to a command that reads a pipe, once `has_begun` shows that it has acted on the first part."""
    with pipe() as (reader, writer), FileIO(os.devnull, "w") as null, start(command, directory, reader, null) as child:
        os.set_blocking(writer.fileno(), False)
        child.write(writer, parts.first)
        child.wait_for(has_begun)
        child.write(writer, parts.second)

        if parts.rest is None:
            child.wait_for(lambda: not unread_bytes(writer))
            child.settle()
        child.interrupt(ending)

        if parts.rest is not None:
            child.write(writer, parts.rest)
            writer.close()
        return child.finish()
