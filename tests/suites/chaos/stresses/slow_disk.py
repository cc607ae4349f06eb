"""Each write to one log directory takes half a second. Its partitions must make progress, and the rest stay prompt."""

from __future__ import annotations

import contextlib
import functools
import math
import statistics
import threading
import time
from collections.abc import Callable
from typing import Self

from tests.harness import wire as plain_wire
from tests.harness.isolated.availability import RESUME_SECONDS
from tests.harness.isolated.disks import Disk
from tests.harness.isolated.network import address
from tests.harness.isolated.nodes import KAFKA, Node
from tests.harness.isolated.slow_writes import SlowWrites
from tests.harness.waits import holds_within
from tests.suites.chaos.probe_requests import Partition
from tests.suites.chaos.red import Red

from .stage import Stage

# Each partition has its own topic, because their replication factors differ.
SLOW_PREFIX, FAST_PREFIX = "slow", "fast"
WRITE_SECONDS = 0.5
# A request that has waited for one slow write takes longer than this.
PROMPT_SECONDS = WRITE_SECONDS / 2
# A kind of request is prompt once this many of a window of consecutive requests were. An overloaded machine gets more
# tries, but a broker whose threads wait for the disk passes in none.
WINDOW, PROMPT_IN_WINDOW = 10, 9
PAUSE_SECONDS = 0.1


class Requests:
    """Repeats one request to a broker in a thread, and records how long each takes. A failure takes forever."""

    def __init__(self, what: str, send: Callable[[], bool], pause: float, limit: float | None = None) -> None:
        self.what = what
        self._send = send
        self._pause = pause
        self._limit = limit
        self._durations: list[float] = []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._stop.wait(self._pause):
            began = time.monotonic()
            try:
                has_succeeded = self._send()
            except OSError:
                has_succeeded = False

            self._durations.append(time.monotonic() - began if has_succeeded else math.inf)
            if not has_succeeded:
                self._stop.wait(PAUSE_SECONDS)

    def has_passed(self) -> bool:
        """Returns whether the requests were prompt, or without a limit, whether one has succeeded."""
        durations = list(self._durations)
        if self._limit is None:
            return any(map(math.isfinite, durations))

        is_prompt = [seconds < self._limit for seconds in durations]
        windows = (is_prompt[end - WINDOW : end] for end in range(WINDOW, len(is_prompt) + 1))
        return any(sum(window) >= PROMPT_IN_WINDOW for window in windows)

    def __str__(self) -> str:
        if not self._durations:
            return f"{self.what}: no response"
        return f"{self.what}: {statistics.median(self._durations):.2f}s"


def _write(source: int, partition: Partition) -> bool:
    """Asks `source` for the leader each time, because a slow disk can lose its leaderships."""
    with plain_wire.connect(f"{address(source)}:{KAFKA}", RESUME_SECONDS) as connection:
        leader = plain_wire.metadata(connection, [partition[0]]).topics[partition[0]][partition[1]].leader

    with plain_wire.connect(f"{address(leader)}:{KAFKA}", RESUME_SECONDS + 1) as connection:
        return plain_wire.produce_empty_record(connection, *partition, 1000 * RESUME_SECONDS) == 0


def _ask_versions(broker: int) -> bool:
    with plain_wire.connect(f"{address(broker)}:{KAFKA}", RESUME_SECONDS) as connection:
        return plain_wire.Response(plain_wire.exchange(connection, plain_wire.API_VERSIONS, 0)).int16() == 0


def _ask_metadata(broker: int) -> bool:
    topic = f"{SLOW_PREFIX}0"
    with plain_wire.connect(f"{address(broker)}:{KAFKA}", RESUME_SECONDS) as connection:
        return plain_wire.metadata(connection, [topic]).has_leaders(topic)


def _open_partition(stage: Stage, topic: str, replicas: list[int], node: Node, disk: Disk | None) -> Callable[[], bool]:
    """Creates a topic with one partition that a node stores on this disk. Returns a function that writes to it."""
    partition = (topic, 0)
    stage.open_topic(topic, [replicas])
    if disk and node.id in replicas:
        stage.place(node, partition, disk)
    return functools.partial(_write, replicas[0], partition)


def slow_down_disk(stage: Stage, node: Node, slow: Disk, fast: Disk | None) -> bool:
    """`slow` must not have the metadata log. `fast` is another log directory of the node, if it has one."""
    others = [broker for broker in stage.ids if broker != node.id]
    shared = [[node.id, *others], [*others, node.id]] if others else []

    # The node leads four. That is more than a small machine has cores, and half of Kafka's `num.io.threads`.
    slow_replicas = [[node.id]] * (3 if others else 4) + shared
    everything = []
    for number, replicas in enumerate(slow_replicas):
        write = _open_partition(stage, f"{SLOW_PREFIX}{number}", replicas, node, slow)
        everything.append(Requests(f"{SLOW_PREFIX}{number} on {replicas}", write, pause=0))

    fast_replicas = ([[node.id], *shared] if fast else []) + ([others] if others else [])
    for number, replicas in enumerate(fast_replicas):
        write = _open_partition(stage, f"{FAST_PREFIX}{number}", replicas, node, fast)
        replication_seconds = 2 * stage.site.setting.round_trip_ms / 1000 if len(replicas) > 1 else 0
        # As in Kafka, a partition may wait for a slow one that is replicated by the same fetch requests.
        limit = None if replicas in shared else PROMPT_SECONDS + replication_seconds
        everything.append(Requests(f"{FAST_PREFIX}{number} on {replicas}", write, PAUSE_SECONDS, limit))

    for api, ask in (("ApiVersions", _ask_versions), ("Metadata", _ask_metadata)):
        everything.append(Requests(api, functools.partial(ask, node.id), PAUSE_SECONDS, PROMPT_SECONDS))

    fault = SlowWrites(node.process.pid, f"{slow.path}/data", seconds=WRITE_SECONDS)
    # The fault ends first, so that the last requests end soon.
    with contextlib.ExitStack() as threads, fault:
        for requests in everything:
            threads.enter_context(requests)

        holds_within(lambda: all(requests.has_passed() for requests in everything), RESUME_SECONDS)
        failed = [requests.what for requests in everything if not requests.has_passed()]
        times = "; ".join(map(str, everything))

    medians = f"median times while the disk {slow.name} of node {node.id} is slow: {times}"
    if failed:
        raise Red(f"a slow disk holds up {', '.join(failed)}. The {medians}")
    stage.say(medians)

    stage.wait_for_full_isrs("after a disk was slow")
    stage.delete_topics()
    return any(f"/data/{SLOW_PREFIX}" in path for path in fault.delayed_paths)
