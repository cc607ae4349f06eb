"""Runs one group member as a process, and reads its events.

A member prints one event per line: the time of the monotonic clock in nanoseconds, the kind of event, and its fields.
It leaves the group and exits when its stdin is closed.
"""

import subprocess
from pathlib import Path
from typing import NamedTuple


class Event(NamedTuple):
    nanos: int
    kind: str
    fields: list[str]


class Member:
    def __init__(self, name: str, command: list[str], directory: Path) -> None:
        self.name = name
        self.is_stopping = False
        self._events: list[Event] = []
        self._position = 0
        self._stdout, self._stderr = directory / f"{name}.events", directory / f"{name}.err"
        with self._stdout.open("wb") as stdout, self._stderr.open("wb") as stderr:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=stdout, stderr=stderr)

    def events(self, *kinds: str) -> list[Event]:
        """Returns the events so far, of these kinds or of all."""
        with self._stdout.open("rb") as file:
            file.seek(self._position)
            complete, newline, _ = file.read().rpartition(b"\n")
        self._position += len(complete + newline)
        for line in complete.decode().splitlines():
            nanos, kind, *fields = line.split()
            self._events.append(Event(int(nanos), kind, fields))
        return [event for event in self._events if not kinds or event.kind in kinds]

    def has_exited(self) -> bool:
        return self.process.poll() is not None

    def describe_exit(self) -> str:
        return f"{self.name} exited with {self.process.returncode}: {self._stderr.read_text(errors='replace')[-1500:]}"

    def stop(self) -> None:
        """Starts a clean shutdown."""
        assert self.process.stdin
        self.is_stopping = True
        self.process.stdin.close()

    def kill(self) -> None:
        self.process.kill()
        self.stop()
        self.process.wait()
