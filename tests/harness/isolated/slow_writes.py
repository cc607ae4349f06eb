"""A slow or stalled disk for a running node of logbus or Apache Kafka. It needs root and a C compiler.

    with SlowWrites(node.process.pid, log_directory, seconds=0.5) as fault:
        ...
    assert fault.delayed_writes > 0

`start` and `stop` do the same without a block, and can be repeated. With `seconds=STALL`, writes wait until `stop`.
`SlowSyncs` delays fsync, fdatasync and syncfs instead of the writes.

A tracer (slow_writes.c) attaches to the process for the time of the fault, so a node needs no preparation and pays
nothing at other times. Each thread waits for its own write only. Reads and stores to mapped files are not delayed,
but every system call takes some microseconds longer. Signals and the exit status reach their receivers as usual. The
fault ends with the process, so a node that is started again is healthy. A process can have only one tracer at a time.
"""

import hashlib
import math
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Self

from ..errors import LaunchError
from ..paths import ROOT

STALL = math.inf
SOURCE = Path(__file__).with_suffix(".c")


def build_tracer() -> Path:
    """Compiles the tracer unless the cache has this version of it, and returns its path."""
    digest = hashlib.sha256(SOURCE.read_bytes()).hexdigest()[:16]
    program = ROOT / ".cache" / "slow-writes" / digest
    if program.exists():
        return program

    program.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=program.parent) as directory:
        built = Path(directory, "tracer")
        subprocess.run(["cc", "-O2", "-Wall", "-o", built, SOURCE], check=True)
        built.replace(program)
    return program


class SlowWrites:
    """Makes each write of a process to a file under one of the directories take `seconds` longer."""

    CALLS = "writes"

    def __init__(self, pid: int, *directories: str | Path, seconds: float = 0.5) -> None:
        self.pid = pid
        self.directories = [os.path.realpath(directory, strict=True) for directory in directories]
        self.seconds = seconds
        self._program = build_tracer()
        self._record = tempfile.NamedTemporaryFile(prefix="logbus-slow-writes-")  # noqa: SIM115
        self._tracer: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    @property
    def delayed_paths(self) -> list[str]:
        """The file of each write that was delayed so far, including the writes that still wait."""
        return Path(self._record.name).read_text().splitlines()

    @property
    def delayed_writes(self) -> int:
        return len(self.delayed_paths)

    @property
    def took_effect(self) -> bool:
        return self.delayed_writes > 0

    def start(self) -> None:
        """Returns once the fault applies to every thread. Does nothing if it has already started."""
        if self._tracer:
            return

        milliseconds = -1 if self.seconds == STALL else round(self.seconds * 1000)
        command = [str(self._program), str(self.pid), self.CALLS, str(milliseconds), self._record.name]
        command += self.directories
        tracer = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert tracer.stdout

        line = tracer.stdout.readline().decode().strip()
        if line != "attached":
            tracer.communicate()
            raise LaunchError(f"cannot delay the {self.CALLS} of process {self.pid}: {line}")
        self._tracer = tracer

    def stop(self) -> None:
        """Ends the fault, and lets the waiting writes proceed at once. Does nothing if it has already stopped."""
        if not self._tracer:
            return

        tracer = self._tracer
        self._tracer = None
        output, _ = tracer.communicate()
        if tracer.returncode != 0:
            raise LaunchError(f"the tracer of process {self.pid} exited with {tracer.returncode}: {output.decode()}")


class SlowSyncs(SlowWrites):
    """Makes each sync of one of the directories, or of a file under it, take `seconds` longer."""

    CALLS = "syncs"
