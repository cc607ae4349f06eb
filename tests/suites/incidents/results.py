"""The results of a run, their totals, and the files that store them."""

import dataclasses
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from tests.suites.incidents.health import Finding
from tests.suites.incidents.incident import Incident, Score
from tests.suites.incidents.site import Site

RESULTS = Path(__file__).with_name("results")
BROKERS = {"logbus": "logbus", "kafka": "Apache Kafka"}


@dataclass
class Result:
    score: Score = Score.GREEN
    runs: int = 0
    # The runs of `health` that named the causes.
    named_runs: int = 0
    exit_code: int = 0
    # The findings that decided the score.
    findings: list[Finding] = field(default_factory=list)
    # The commands that were pasted.
    commands: list[str] = field(default_factory=list)
    is_ended_by_command: bool = False
    # What went wrong besides the score, such as a preview that made a change.
    faults: list[str] = field(default_factory=list)

    @property
    def is_handled(self) -> bool:
        return self.score in (Score.NAMED, Score.IMMUNE)


def shortfalls(incident: type[Incident], broker: str, result: Result) -> list[str]:
    """Returns the ways in which an incident has done worse than its file states."""
    found = list(result.faults)
    expected = incident.expectation(broker).score
    if result.score.is_below(expected) or result.score is Score.UNSTEADY:
        found.append(f"the score is '{result.score.value}', and should be '{expected.value}'")
    if result.score is Score.NAMED and incident.ends_with_command and not result.is_ended_by_command:
        found.append("no pasted command ended it")
    return found


def count(results: Mapping[str, Result], score: Score) -> int:
    return sum(result.score is score for result in results.values())


def normalize(site: Site, finding: Finding) -> Finding:
    """Replaces the paths, ports and IDs that differ from run to run."""
    text = json.dumps(finding)
    text = text.replace(" " + " ".join(site.connection), "")
    for node in site.cluster.brokers:
        text = text.replace(node.address, f"broker-{node.id}:9092")
        text = text.replace(site.replication_proxies[node.id].address, f"broker-{node.id}:9094")
        text = text.replace(node.controller_address, f"broker-{node.id}:9093")
        text = text.replace(str(node.home), "/var/lib/kafka")
    text = text.replace(f"{site.cluster.home}/", "")
    text = re.sub(r"127\.0\.0\.1:\d+", "old-host:9092", text)
    text = re.sub(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "UUID", text)
    return json.loads(text)


def read(broker: str) -> dict[str, Result]:
    path = RESULTS / f"{broker}.json"
    stored = json.loads(path.read_text()) if path.exists() else {}
    return {name: Result(**fields | {"score": Score(fields["score"])}) for name, fields in stored.items()}


def store(broker: str, results: Mapping[str, Result]) -> None:
    """Replaces the stored results of these incidents, and keeps those of the others."""
    merged = read(broker) | dict(results)
    fields = {name: dataclasses.asdict(result) | {"score": result.score.value} for name, result in merged.items()}
    RESULTS.mkdir(exist_ok=True)
    (RESULTS / f"{broker}.json").write_text(json.dumps(fields, indent=2, sort_keys=True, ensure_ascii=False) + "\n")
