"""The steps of a replay: set up, run `health`, paste its command, and check that the incident is over."""

import os
import shlex
import signal
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import KafkaException

from tests.harness import holds_within
from tests.suites.incidents import score
from tests.suites.incidents.health import Finding, Report, applying, check_health, run_logbus, suggested_change
from tests.suites.incidents.incident import Incident, Score
from tests.suites.incidents.results import Result, normalize
from tests.suites.incidents.site import Site
from tests.suites.incidents.stage import Stage

RUNS = 10
PAUSE_BETWEEN_RUNS_S = 3
# These times pass more slowly while the machine is overloaded.
EFFECT_TIMEOUT_S = 90
COMMAND_TIMEOUT_S = 25
REPAIR_TIMEOUT_S = 90
# The exit code of a runbook that has steps left to take.
UNRESOLVED = 5

STARTED_AT = time.monotonic()


def log(message: str) -> None:
    print(f"{time.monotonic() - STARTED_AT:4.0f} s  {message}", flush=True)


def becomes_true(check: Callable[[], bool], seconds: float) -> bool:
    """Polls a check. A request that fails does not end the wait, because incidents make requests fail."""

    def holds() -> bool:
        try:
            return check()
        except KafkaException, OSError:
            return False

    return holds_within(holds, seconds, pause=1)


class Replay:
    """One incident on its way through the steps."""

    def __init__(self, site: Site, name: str, kind: type[Incident]) -> None:
        self.site = site
        self.incident = kind(name, Stage(site, name))
        self.result = Result()
        self.is_immune = kind.expectation(site.broker).score is Score.IMMUNE
        # Whether a step has raised an exception, after which the cluster's state is unknown.
        self.is_broken = False
        self.is_diagnosed = False
        self.due_at = 0.0
        self._naming: list[Finding] = []
        self._misleading: dict[str, Finding] = {}

    def attempt(self, step: Callable[[Replay], None]) -> None:
        """Runs a step, and records an exception as a fault."""
        try:
            step(self)
        except Exception:  # noqa: BLE001
            self.is_broken = True
            self.result.faults.append(f"{step.__name__} failed: {traceback.format_exc()}")
            self._log(self.result.faults[-1])

    def set_up(self) -> None:
        self.incident.set_up()
        self.due_at = time.monotonic() + self.incident.develops_in_s

        if self.is_immune:
            if not becomes_true(self.incident.is_over, EFFECT_TIMEOUT_S):
                raise AssertionError("the broker is not immune")
        elif not becomes_true(self.incident.has_effect, EFFECT_TIMEOUT_S):
            raise AssertionError("clients do not show the incident")
        self._log("is set up")

    def assess(self, report: Report, together: Sequence[Incident]) -> None:
        """Scores one run of `health`. A misleading finding in any run decides the score."""
        incident, result = self.incident, self.result
        own = [finding for finding in report.findings if score.is_about(incident, finding)]
        naming = score.naming(incident, report.findings)
        self._naming = naming or self._naming
        self._misleading |= {each["id"]: each for each in score.misleading(incident, together, report.findings)}
        wrong = list(self._misleading.values())

        result.runs += 1
        result.named_runs += bool(naming)
        result.exit_code = report.exit_code
        share = result.named_runs / result.runs
        result.score = Score.IMMUNE if self.is_immune and not wrong else score.score(share, own, wrong)
        result.findings = [normalize(self.site, finding) for finding in wrong or self._naming or own]

        self.is_diagnosed = result.runs == RUNS
        if self.is_diagnosed:
            self._log(f"{result.score.value}, in {result.named_runs} of {RUNS} runs of health")
        elif not naming and incident.expectation(self.site.broker).score is Score.NAMED:
            self._log(f"run {result.runs} does not name it: {[(each['id'], each['cause']) for each in own + wrong]}")

    def end(self) -> None:
        """Ends the incident with the commands in its findings, or else by hand."""
        if self.is_immune:
            return
        if becomes_true(self.incident.is_over, 0):
            raise AssertionError("the incident is over, although nothing has ended it")

        changes = [suggested_change(finding) for finding in self._naming]
        previews = [change for change in changes if change]
        if previews and len(previews) == len(changes) and self._ends_with(previews):
            self.result.is_ended_by_command = True
            self._log("is ended by the pasted command")
            return

        self.incident.repair()
        if not becomes_true(self.incident.is_over, REPAIR_TIMEOUT_S):
            raise AssertionError("the repair did not end the incident")
        self._log("is ended by hand")

    def clean_up(self) -> None:
        self.incident.stage.close()
        self.incident.clean_up()
        if self.incident.brokers:
            self.site.reconnect_admin()
            self.site.settle()
            self.incident.stage.remove_resources()

    def _ends_with(self, previews: Sequence[list[str]]) -> bool:
        self.incident.before_command()
        has_succeeded = all(self._paste(preview) for preview in previews)
        self.incident.after_command()

        if has_succeeded and becomes_true(self.incident.is_over, COMMAND_TIMEOUT_S):
            return True
        self._log("is not ended by the pasted command")
        return False

    def _paste(self, preview: list[str]) -> bool:
        """Runs a command as it was printed, and then applies it. Returns whether that succeeded."""
        printed = normalize(self.site, {"next": shlex.join(["logbus", *preview])})["next"]
        self.result.commands.append(printed)

        before = self.incident.stage.snapshot()
        shown = run_logbus(self.site, preview)
        # Every broker must have had the time to apply a change.
        time.sleep(1)
        changed = [name for name, state in self.incident.stage.snapshot().items() if state != before[name]]
        if changed:
            self.result.faults.append(f"the preview `{printed}` changed the {' and the '.join(changed)}")
        if shown.returncode not in (0, UNRESOLVED):
            self.result.faults.append(f"the preview `{printed}` exited with {shown.returncode}: {shown.stderr}")

        done = run_logbus(self.site, applying(preview))
        if done.returncode not in (0, UNRESOLVED):
            self.result.faults.append(
                f"`{printed}` could not be applied, and exited with {done.returncode}: {done.stderr}"
            )
        return done.returncode == 0

    def _log(self, message: str) -> None:
        log(f"{self.incident.name}: {message}")


def in_parallel(replays: Sequence[Replay], step: Callable[[Replay], None]) -> None:
    pool = ThreadPoolExecutor(max(1, len(replays)))
    try:
        list(pool.map(lambda replay: replay.attempt(step), replays))
    finally:
        # After Ctrl-C, the cluster is stopped without waiting for the steps.
        pool.shutdown(wait=False)


def diagnose_and_end(site: Site, replays: Sequence[Replay], earlier: set[str]) -> None:
    """Gives each incident its runs of `health`, and then ends it. `earlier` has the findings to leave out."""
    together = [replay.incident for replay in replays]
    pool = ThreadPoolExecutor(max(1, len(replays)))
    endings = []

    while waiting := [replay for replay in replays if not replay.is_diagnosed and not replay.is_broken]:
        time.sleep(max(0, min(replay.due_at for replay in waiting) - time.monotonic()))
        due = [replay for replay in waiting if replay.due_at <= time.monotonic()]

        report = check_health(site)
        findings = [each for each in report.findings if score.kind_of(each) not in score.IGNORED_KINDS]
        findings = [each for each in findings if each["id"] not in earlier]

        for replay in due:
            replay.assess(Report(report.exit_code, findings), together)
            replay.due_at = time.monotonic() + PAUSE_BETWEEN_RUNS_S
        endings += [pool.submit(replay.attempt, Replay.end) for replay in due if replay.is_diagnosed]

    for ending in endings:
        ending.result()
    pool.shutdown()


def findings_left_over(site: Site, incidents: Mapping[str, type[Incident]]) -> set[str]:
    """Returns the IDs of the findings that earlier incidents have left. They count neither for nor against the next."""
    if not site.owners:
        return set()

    # A finding that one of the next incidents must cause has to end first.
    expected = {each for kind in incidents.values() for cause in kind.causes for each in cause.ids}
    deadline = time.monotonic() + EFFECT_TIMEOUT_S
    while True:
        findings = check_health(site).findings
        left_over = {each["id"] for each in findings if score.kind_of(each) not in score.IGNORED_KINDS}
        if not left_over & expected or time.monotonic() > deadline:
            break
        time.sleep(PAUSE_BETWEEN_RUNS_S)

    if left_over:
        log(f"left over from earlier incidents: {', '.join(sorted(left_over))}")
    return left_over


def replay_together(site: Site, incidents: Mapping[str, type[Incident]]) -> list[Replay]:
    """Replays incidents at the same time."""
    earlier = findings_left_over(site, incidents)
    replays = [Replay(site, name, kind) for name, kind in incidents.items()]
    in_parallel(replays, Replay.set_up)
    diagnose_and_end(site, replays, earlier)
    in_parallel(replays, Replay.clean_up)
    return replays


def hold(site: Site, incidents: Mapping[str, type[Incident]]) -> None:
    """Sets incidents up, and keeps them going until the process is interrupted."""
    replays = [Replay(site, name, kind) for name, kind in incidents.items()]
    try:
        in_parallel(replays, Replay.set_up)
        if any(replay.is_broken for replay in replays):
            raise SystemExit(f"the set-up failed. The logs are in {site.cluster.home}")
        time.sleep(max(0, max(replay.due_at for replay in replays) - time.monotonic()))

        print(f"ready. To end it, press Ctrl-C or run `kill {os.getpid()}`. Try:")
        print(shlex.join([site.logbus, "health", *site.connection]), flush=True)
        while True:
            signal.pause()
    finally:
        for replay in replays:
            replay.incident.stage.close()
