"""Decides what the findings of `health` are worth for an incident."""

import json
import re
from collections.abc import Sequence

from tests.suites.incidents.health import Finding
from tests.suites.incidents.incident import Cause, Incident, Score

# The suite shares the machine with three brokers and dozens of clients, which is enough to cause this finding.
IGNORED_KINDS = ("slow-requests",)
# The reasons for lag that blame the brokers. Like any other reason, they are wrong unless the incident explains them.
CLUSTER_REASONS = ("no-leader", "commits-rejected")
MIN_NAMED_SHARE = 0.9


def kind_of(finding: Finding) -> str:
    return finding["id"].partition(":")[0]


def subject_of(finding: Finding) -> str:
    return finding["id"].partition(":")[2]


def names(finding: Finding, cause: Cause) -> bool:
    evidence = finding.get("evidence") or {}
    has_evidence = all(evidence.get(name) == value for name, value in cause.evidence.items())
    has_level = cause.level in (None, finding["level"])
    return finding["id"] in cause.ids and has_evidence and has_level and cause.mentions in json.dumps(finding)


def naming(incident: Incident, findings: Sequence[Finding]) -> list[Finding]:
    """Returns the finding for each of the incident's causes, or nothing unless all causes are named."""
    found = [next((each for each in findings if names(each, cause)), None) for cause in incident.causes]
    return [] if None in found else [finding for finding in found if finding]


def is_about(incident: Incident, finding: Finding) -> bool:
    """Returns whether the finding is about something that the incident has touched."""
    if finding["id"] in incident.symptoms or any(finding["id"] in cause.ids for cause in incident.causes):
        return True

    subject = subject_of(finding)
    if not subject:
        # Such a finding blames no resource. It belongs to the incident if that has the cluster to itself.
        return runs_alone(type(incident))
    if subject.isdigit():
        return int(subject) in incident.brokers
    if subject.startswith("__") and incident.brokers:
        # Every broker has replicas of the internal topics.
        return True

    owners = incident.stage.site.owners
    topic_of_partition = re.sub(r"-\d+$", "", subject)
    return incident.name in (owners.get(subject), owners.get(topic_of_partition))


def runs_alone(incident: type[Incident]) -> bool:
    return bool(incident.brokers or incident.broker_configs)


def has_wrong_reason(incident: Incident, finding: Finding) -> bool:
    reason = (finding.get("evidence") or {}).get("reason")
    if reason is None or not kind_of(finding).startswith(("group-", "high-lag")):
        return False

    planted = [cause.evidence.get("reason") for cause in incident.causes]
    return reason not in [*planted, *incident.true_reasons, *(CLUSTER_REASONS if incident.brokers else ())]


def misleading(incident: Incident, together: Sequence[Incident], findings: Sequence[Finding]) -> list[Finding]:
    """Returns the findings that give a wrong reason, or blame something that no running incident has touched."""
    wrong = [each for each in findings if is_about(incident, each) and has_wrong_reason(incident, each)]
    for finding in findings:
        if subject_of(finding) and not any(is_about(other, finding) for other in together):
            # It counts against the incidents whose resources it mentions, or else against all of them.
            suspects = [other for other in together if mentions_resource(other, finding)] or together
            if incident in suspects:
                wrong.append(finding)
    return wrong


def mentions_resource(incident: Incident, finding: Finding) -> bool:
    words = set(re.findall(r"[\w.-]*\w", json.dumps(finding)))
    words |= {re.sub(r"-\d+$", "", word) for word in words}
    return any(incident.stage.site.owners.get(word) == incident.name for word in words)


def score(named_share: float, own: Sequence[Finding], wrong: Sequence[Finding]) -> Score:
    if wrong:
        return Score.MISLEADING
    if named_share > 0:
        return Score.NAMED if named_share >= MIN_NAMED_SHARE else Score.UNSTEADY
    return Score.SYMPTOM if own else Score.GREEN
