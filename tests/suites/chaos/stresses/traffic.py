"""Steady writes and offset commits, and a record of the replicas that leave an ISR meanwhile."""

from __future__ import annotations

import contextlib
import functools
import itertools
import math
import statistics
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Self

from tests.harness.waits import overload
from tests.suites.chaos.histories import wire
from tests.suites.chaos.probe_requests import Partition, PartitionState, metadata

WRITE_INTERVAL_SECONDS = 0.05
WRITES_PER_COMMIT = 5
# So many that every broker coordinates one.
GROUPS = 12
REFRESH_SECONDS = 1
RETRY_SECONDS = 0.1
GIVE_UP_SECONDS = 5


@dataclass
class Request:
    partition: Partition
    began: float
    # Includes the retries, and is infinite until the request has succeeded.
    seconds: float = math.inf


class Traffic:
    """Sends on a schedule, so a request that waits does not hide those behind it.

    Like a client with `metadata.max.age.ms=1000`, it writes to the leader that it knows until its next refresh.
    """

    def __init__(self, topic: str, partitions: int, sources: Sequence[int]) -> None:
        """The `sources` are the brokers that it asks for metadata and coordinators."""
        self.writes: list[Request] = []
        self.commits: list[Request] = []
        # The first state of a partition whose ISR lacked a replica, by the partition and that replica's broker.
        self.departures: dict[tuple[Partition, int], PartitionState] = {}
        self._partitions = [(topic, index) for index in range(partitions)]
        self._sources = sources
        self._states = metadata(sources[0])
        self._overloads = [overload()]
        self._stop = threading.Event()
        self._loops = [threading.Thread(target=loop, daemon=True) for loop in (self._send, self._refresh)]
        self._senders: list[threading.Thread] = []

    def __enter__(self) -> Self:
        for thread in self._loops:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._loops:
            thread.join()
        for thread in self._senders:
            thread.join()

    @property
    def mean_overload(self) -> float:
        return statistics.fmean(self._overloads)

    def describe_partitions(self, since: float) -> str:
        """Returns the state of each partition, and the median duration of its writes since a time."""
        parts = []
        for partition in self._partitions:
            times = [write.seconds for write in self.writes if write.partition == partition and write.began >= since]
            state = self._states[partition]
            median = statistics.median(times or [math.inf])
            parts.append(f"{partition[0]}-{partition[1]}: {median:.3f} s, leader {state.leader}, ISR {state.isr}")
        return "; ".join(parts)

    def _refresh(self) -> None:
        sources = itertools.cycle(self._sources)
        while not self._stop.wait(REFRESH_SECONDS):
            self._overloads.append(overload())
            with contextlib.suppress(OSError):
                self._states = metadata(next(sources))

            for partition, state in self._states.items():
                for broker in set(state.replicas) - set(state.isr):
                    self.departures.setdefault((partition, broker), state)

    def _send(self) -> None:
        for number, partition in enumerate(itertools.cycle(self._partitions)):
            if self._stop.wait(WRITE_INTERVAL_SECONDS):
                return

            self._start(self.writes, partition, functools.partial(self._write, partition))
            if number % WRITES_PER_COMMIT == 0:
                group = f"steady-{number % GROUPS}"
                commit = functools.partial(wire.commit_offset, self._sources[0], group, partition, 1)
                self._start(self.commits, partition, commit)

    def _write(self, partition: Partition) -> None:
        if (leader := self._states[partition].leader) < 0:
            raise ConnectionError(f"{partition} has no leader")
        wire.produce(leader, partition, [(b"steady", b"")])

    def _start(self, requests: list[Request], partition: Partition, attempt: Callable[[], object]) -> None:
        request = Request(partition, time.monotonic())

        def repeat() -> None:
            while time.monotonic() - request.began < GIVE_UP_SECONDS and not self._stop.is_set():
                with contextlib.suppress(OSError, wire.Refused):
                    attempt()
                    request.seconds = time.monotonic() - request.began
                    return
                time.sleep(RETRY_SECONDS)

        requests.append(request)
        self._senders.append(threading.Thread(target=repeat, daemon=True))
        self._senders[-1].start()


def durations(requests: Sequence[Request], since: float, until: float) -> list[float]:
    """Waits for the requests that began in a period which has ended, and returns their durations in order of size."""
    chosen = [request for request in requests if since <= request.began < until]
    while time.monotonic() < until + GIVE_UP_SECONDS and any(request.seconds == math.inf for request in chosen):
        time.sleep(RETRY_SECONDS)
    return sorted(request.seconds for request in chosen)
