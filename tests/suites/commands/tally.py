"""Counts what a generated run has exercised, and reports each violation with its seed and its history."""

from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import contextmanager


class ViolationError(Exception):
    pass


def require(condition: object, problem: str) -> None:
    if not condition:
        raise ViolationError(problem)


class Tally:
    def __init__(self, seed: int) -> None:
        self.seed, self.steps, self.violations = seed, 0, 0
        # The kinds of step that have taken effect.
        self.effects = Counter[str]()

    @contextmanager
    def step(self, title: str, history: list[str]) -> Iterator[None]:
        """Reports the violation of one step, and lets the run go on."""
        self.steps += 1
        history.clear()
        try:
            yield
        except ViolationError as violation:
            self.violations += 1
            print(f"FAILED (seed {self.seed}) {title}: {violation}", *history, "", sep="\n", flush=True)

    def finish(self, due: Iterable[str]) -> int:
        """Prints the counts, and returns the exit code. Each kind of step in `due` must have taken effect."""
        counts = ", ".join(f"{count} {kind}" for kind, count in sorted(self.effects.items()))
        print(f"seed {self.seed}: {self.steps} steps; took effect: {counts}")

        idle = sorted({kind for kind in due if not self.effects[kind]})
        if self.violations or idle:
            print(f"FAILED: {self.violations} violations; never took effect: {idle}")
            return 1
        return 0
