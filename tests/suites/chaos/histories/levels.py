"""The feature levels that a history's cluster is formatted with. A migrated cluster keeps those of its release."""

from __future__ import annotations

import random
from dataclasses import dataclass

LATEST = "latest"


@dataclass(frozen=True)
class Levels:
    """The default feature levels of a Kafka release."""

    release: str
    # How often a seed selects these levels.
    weight: int
    has_elr: bool = False
    has_transaction_v2: bool = False
    allows_dynamic_quorum: bool = True
    tracks_log_dirs: bool = True

    def __str__(self) -> str:
        return f"feature levels {self.release}"

    def format_options(self) -> list[str]:
        return [] if self.release == LATEST else ["--release-version", self.release]


ALL_LEVELS = (
    Levels(LATEST, weight=4, has_elr=True, has_transaction_v2=True),
    Levels("4.0", weight=2, has_transaction_v2=True),
    Levels("3.9", weight=3),
    Levels("3.3", weight=1, allows_dynamic_quorum=False, tracks_log_dirs=False),
)
RELEASES = {levels.release: levels for levels in ALL_LEVELS}


def draw_levels(seed: int) -> Levels:
    return random.Random(f"levels {seed}").choices(ALL_LEVELS, [levels.weight for levels in ALL_LEVELS])[0]
