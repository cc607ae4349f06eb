"""Faults that leave a node of logbus or Apache Kafka running, but slow.

    with Throttle(node.pid) as fault:
        ...
    assert fault.took_effect

`SlowSyncs` of slow_writes.py is the third of them.
"""

import contextlib
import os
import random
import signal
import threading
from typing import Protocol, Self

from .link import BadCable
from .network import Network

# The length of a pause varies, so that the pauses of two processes are unrelated.
PAUSED_SECONDS = (0.3, 0.5)
RUNNING_SECONDS = 0.1
LOSS = 0.25


class Sickness(Protocol):
    def __enter__(self) -> Self: ...

    def __exit__(self, *_: object) -> None: ...

    @property
    def took_effect(self) -> bool: ...


class Throttle:
    """Pauses a process for four fifths of the time, as a CPU limit or an overcommitted host does."""

    def __init__(self, pid: int) -> None:
        self._pid = pid
        self._pauses = 0
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    @property
    def took_effect(self) -> bool:
        return self._pauses > 1

    def _run(self) -> None:
        with contextlib.suppress(ProcessLookupError):
            while not self._stop.wait(RUNNING_SECONDS):
                os.kill(self._pid, signal.SIGSTOP)
                self._stop.wait(random.uniform(*PAUSED_SECONDS))
                os.kill(self._pid, signal.SIGCONT)
                self._pauses += 1


class PacketLoss:
    """Drops a share of the frames that a node sends and receives, including those of its clients."""

    def __init__(self, network: Network, node: int, loss: float = LOSS) -> None:
        self._network = network
        self._node = node
        self._loss = loss

    def __enter__(self) -> Self:
        self._cable: BadCable = self._network.bad_cable(self._node, self._loss, delay=(0, 0))
        return self

    def __exit__(self, *_: object) -> None:
        self._cable.close()

    @property
    def took_effect(self) -> bool:
        return bool(self._cable.lost and self._cable.passed)
