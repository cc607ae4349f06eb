"""The description of an incident, and the loading of incident files."""

import enum
import importlib.util
import inspect
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import ClassVar

from tests.suites.incidents.stage import Stage

CASES = Path(__file__).with_name("cases")
# The findings about a group that is behind. Which of them it gets depends on the moment.
# The time after which an operator looks at a group that is behind, and the default limit of a group.
LAG_NOTICED_S = 5 * 60
LAG_LIMIT_S = 15 * 60

LAG_KINDS = ("group-stalled", "high-lag", "group-falling-behind", "group-rebalancing")


class Score(enum.Enum):
    """What `health` made of an incident, from worst to best."""

    MISLEADING = "misleading"
    GREEN = "green"
    SYMPTOM = "only the symptom"
    # Named in some runs, but in fewer than nine of ten.
    UNSTEADY = "unsteady"
    NAMED = "named"
    # The broker prevented the incident.
    IMMUNE = "immune"

    def is_below(self, other: Score) -> bool:
        order = list(Score)
        return order.index(self) < order.index(other)


@dataclass(frozen=True)
class Source:
    """A public report. It has a URL only if that was verified."""

    name: str
    url: str | None = None


class Cause:
    """A finding that names a cause: it has one of these IDs, and this evidence.

    `mentions` is the name of a config, a feature or a resource, for a finding that has no evidence field for it.
    `level` is for a finding whose warning means something other than its failure.
    """

    def __init__(self, *ids: str, mentions: str = "", level: str | None = None, **evidence: object) -> None:
        self.ids = ids
        self.mentions = mentions
        self.level = level
        self.evidence = evidence


def lag_cause(group: str, reason: str) -> Cause:
    """Returns the cause of a group that is behind for this reason."""
    return Cause(*(f"{kind}:{group}" for kind in LAG_KINDS), reason=reason)


@dataclass(frozen=True)
class Expectation:
    """The worst score that passes on one kind of broker. The manual prints `why`."""

    score: Score
    why: str = ""
    lacks_evidence: bool = False


def no_evidence(why: str) -> Expectation:
    """States that the broker's API does not show the incident."""
    return Expectation(Score.GREEN, why, lacks_evidence=True)


def immune(why: str) -> Expectation:
    """States that the broker ends the incident by itself. The runner then waits for `is_over` after `set_up`."""
    return Expectation(Score.IMMUNE, why)


class Incident:
    """An incident. The package's docstring explains how to write one."""

    title: ClassVar[str]
    source: ClassVar[Source]
    # What ends the incident, in a sentence or two for the manual. Leave it out if the finding's `next` says it all.
    fix: ClassVar[str] = ""
    # `health` must name all of these.
    causes: ClassVar[Sequence[Cause]]
    # The IDs of other findings that are true. Those about the incident's own resources need not be listed.
    symptoms: ClassVar[Sequence[str]] = ()
    # The reasons for a group's lag that are also true, although they are not the cause.
    true_reasons: ClassVar[Sequence[str]] = ()
    # The brokers that the incident harms.
    brokers: ClassVar[Sequence[int]] = ()
    # The configs of a cluster that only this incident uses.
    broker_configs: ClassVar[Mapping[str, str]] = {}
    # The time from the end of `set_up` to the first run of `health`, if `has_effect` does not take longer.
    develops_in_s: ClassVar[float] = 0

    on_logbus: ClassVar[Expectation] = Expectation(Score.NAMED)
    on_kafka: ClassVar[Expectation] = Expectation(Score.NAMED)
    # Whether the command in the finding must end the incident, wherever the cause is named.
    ends_with_command: ClassVar[bool] = False
    # Whether the incident was chosen without knowledge of the findings, to test them. The goals do not count it.
    is_from_trial: ClassVar[bool] = False

    def __init__(self, name: str, stage: Stage) -> None:
        self.name = name
        self.stage = stage

    @classmethod
    def expectation(cls, broker: str) -> Expectation:
        return cls.on_logbus if broker == "logbus" else cls.on_kafka

    def set_up(self) -> None:
        """Starts the clients, and causes the incident."""
        raise NotImplementedError

    def has_effect(self) -> bool:
        """Returns whether clients show that the incident has happened."""
        raise NotImplementedError

    def before_command(self) -> None:
        """Does what the finding's command requires, such as stopping consumers. `fix` must mention it."""

    def after_command(self) -> None:
        """Reverts `before_command`."""

    def repair(self) -> None:
        """Ends the incident by hand."""
        raise NotImplementedError

    def is_over(self) -> bool:
        """Returns whether clients work again. It must be false while the incident lasts."""
        raise NotImplementedError

    def clean_up(self) -> None:
        """Restores the brokers for the next incident, however this one has ended."""


def load(folder: Path = CASES) -> dict[str, type[Incident]]:
    """Returns the incidents in a folder by name. A file whose name starts with `_` has none."""
    return {path.stem: load_file(path) for path in sorted(folder.glob("[!_]*.py"))}


def load_file(path: Path) -> type[Incident]:
    spec = importlib.util.spec_from_file_location(f"incident_{path.stem}", path)
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)

    classes = [each for _, each in inspect.getmembers(module, inspect.isclass) if each.__module__ == spec.name]
    incidents = [each for each in classes if issubclass(each, Incident)]
    if len(incidents) != 1:
        raise SystemExit(f"{path} must have one subclass of Incident, and has {len(incidents)}")
    return incidents[0]
