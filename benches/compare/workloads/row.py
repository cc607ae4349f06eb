"""What a row is, and the steps that many rows share."""

import glob
import os
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from benches.compare.support import brokers, probes
from benches.compare.support.deployments import Deployment
from benches.compare.support.java_client import JavaClient
from benches.compare.support.paired import Readings

REHEARSAL_DIVISOR = 20


@dataclass(frozen=True)
class Clients:
    """Who loads the brokers."""

    light: Any
    librdkafka: Any
    perf_tools: Any
    java: JavaClient
    is_rehearsal: bool = False

    def scaled(self, amount: int) -> int:
        """Returns the size or duration of a load, which a rehearsal reduces."""
        return max(1, amount // REHEARSAL_DIVISOR) if self.is_rehearsal else amount


Measure = Callable[[Clients, brokers.Broker, str], Readings]
# Puts a load on a broker once, with the row's topic.
Run = Callable[[brokers.Broker, Measure], Readings]


@dataclass(frozen=True)
class Row:
    """A load of a few seconds, and what is read of it."""

    name: str
    title: str
    measure: Measure
    # What a topic needs to hold before; without it each turn has a new one.
    prepare: Callable[[Clients, brokers.Broker, str], None] | None = None
    partitions: int = 1
    configs: dict[str, object] = field(default_factory=dict)
    deployment: Deployment = Deployment.ONE_NODE
    # For a load that depends on what the brokers or the machine can do. Returns the load that replaces `measure`.
    calibrate: Callable[[list[brokers.Broker], Run], Measure] | None = None
    # Undoes `prepare`.
    finish: Callable[[Clients, brokers.Broker, str], None] | None = None
    # A load of minutes, which each broker gets once after the pairs.
    long_run: Measure | None = None
    # False if the row measures a start, or a process other than the broker.
    warms_up: bool = True


def settle(writes: int) -> None:
    """Before a load: none pays for what the last one left to the disk, nor for pages that the host has to find first."""
    os.sync()
    probes.prewarm(writes * 3 // 2)


def cached(broker: brokers.Broker, topic: str) -> None:
    """Before a read from memory: some systems take pages that nobody touched for seconds."""
    for path in glob.glob(os.path.join(broker.data, f"{topic}-0", "*.log")):
        with open(path, "rb", buffering=0) as file:
            while file.read(1 << 20):
                pass


def readings(load: Any) -> Readings:
    return {"MB/s": load.mb_per_second, "CPU s/GB": load.cpu_per_gb}


def on_the_wire(load: Any) -> Readings:
    return {"MB/s": load.wire_bytes / load.seconds / 1e6, "CPU s/GB": load.cpu_per_gb}
