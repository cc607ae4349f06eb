"""Writers that send with acks=all as fast as the cluster acknowledges.

    with Saturation(topic, {partition: leader}, value_sizes=(4096, 4096)) as load:
        ...
    assert load.took_effect

Give the topic `TOPIC_CONFIGS`, or it fills the disks. The writers stay with the given leaders.
"""

import contextlib
import threading
from collections.abc import Mapping, Sequence
from typing import Self

from .. import wire
from .heavy_writes import TIMEOUT_SECONDS, produce, produce_request
from .network import address
from .nodes import KAFKA

TOPIC_CONFIGS = {"segment.bytes": 16 << 20, "retention.bytes": 16 << 20, "file.delete.delay.ms": 0}
RETRY_SECONDS = 0.1


class Saturation:
    """Each partition gets one connection for each of the `value_sizes`, with one request in flight."""

    def __init__(self, topic: str, leaders: Mapping[int, int], value_sizes: Sequence[int]) -> None:
        self.acknowledged_writes = 0
        self.acknowledged_bytes = 0
        self._lock = threading.Lock()
        self._stop = threading.Event()
        self._threads = [
            threading.Thread(target=self._write, args=(leader, produce_request(topic, partition, size)), daemon=True)
            for partition, leader in leaders.items()
            for size in value_sizes
        ]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    @property
    def took_effect(self) -> bool:
        return self.acknowledged_writes > len(self._threads)

    def _write(self, leader: int, request: bytes) -> None:
        while not self._stop.wait(RETRY_SECONDS):
            with contextlib.suppress(OSError), wire.connect(f"{address(leader)}:{KAFKA}", TIMEOUT_SECONDS) as connection:
                while not self._stop.is_set() and produce(connection, request).error == 0:
                    with self._lock:
                        self.acknowledged_writes += 1
                        self.acknowledged_bytes += len(request)
