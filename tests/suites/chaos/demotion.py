"""A demoted broker stays out of the ISRs for a while after its fault has ended, so waits for a recovery allow for that."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from tests.harness.isolated.nodes import Node
from tests.harness.waits import holds_within

# Each relapse doubles the time.
FIRST_BACKOFF_SECONDS, MAX_BACKOFF_SECONDS = 20, 320


def _longest_backoff(nodes: Iterable[Node]) -> float:
    demotions = sum(node.log_since(0).count("broker demoted") for node in nodes if node.process)
    return min(MAX_BACKOFF_SECONDS, FIRST_BACKOFF_SECONDS << (demotions - 1)) if demotions else 0


def holds_after_backoff(condition: Callable[[], object], seconds: float, pause: float, nodes: Iterable[Node]) -> bool:
    """Like `holds_within`, but adds the backoff of the demotions that the controllers among these nodes have logged."""
    return holds_within(condition, seconds, pause) or holds_within(condition, _longest_backoff(nodes), pause)
