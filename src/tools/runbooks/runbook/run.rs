//! The rules for every runbook: a preview changes nothing, the profile is checked before a hook, a failed step ends
//! the run, and success needs a response from every node.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Conclusion, Line, LineKind, Outcome, Report, Result, Runbook};
use crate::hook::Hook;
use logbus_actions::{Action, ActionError, Consent, Context, Preview, Undo, with_connection_options};
use logbus_client::{Cluster, ErrorKind, LocalBoxFuture};
use logbus_findings::{Finding, FindingId, Kind, Next, Subject};
use logbus_model::{SuggestedCommand, format};
use logbus_ops::evidence::{Evidence, Missing};
use logbus_watch::wait::{self, Condition};

/// Pause between two checks of a step's result.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A [`Runbook`] of any type, so that [`Run::follow`] is compiled once.
trait AnyRunbook {
    fn name(&self) -> &'static str;
    fn needs_broker(&self) -> bool;
    fn steps<'a>(&'a self, run: &'a mut Run<'_>) -> LocalBoxFuture<'a, Result<Conclusion>>;
}

impl<R: Runbook> AnyRunbook for R {
    fn name(&self) -> &'static str {
        R::NAME
    }

    fn needs_broker(&self) -> bool {
        R::NEEDS_BROKER
    }

    fn steps<'a>(&'a self, run: &'a mut Run<'_>) -> LocalBoxFuture<'a, Result<Conclusion>> {
        Box::pin(self.run(run))
    }
}

/// One run of a runbook.
pub struct Run<'a> {
    pub(super) context: Context,
    pub(super) execute: bool,
    /// The limit for each hook and each wait.
    pub(super) timeout: Duration,
    pub(super) changed: bool,
    /// The line to print if the run ends now, in the middle of a change.
    pub(super) unfinished: Option<(LineKind, String)>,
    pub(super) findings: Vec<Finding>,
    lines: Vec<Line>,
    on_line: &'a mut dyn FnMut(&Line),
}

impl<'a> Run<'a> {
    /// Prepares a run, which is a preview unless `execute` is set.
    pub fn new(context: Context, execute: bool, timeout: Duration, on_line: &'a mut dyn FnMut(&Line)) -> Run<'a> {
        let findings = Vec::new();
        let lines = Vec::new();
        Run { context, execute, timeout, changed: false, unfinished: None, findings, lines, on_line }
    }

    /// Follows a runbook to its end, or until `stop` completes.
    pub fn follow(self, runbook: &'a impl Runbook, stop: impl Future<Output = ()> + 'a) -> LocalBoxFuture<'a, Report> {
        Box::pin(self.follow_any(runbook, Box::pin(stop)))
    }

    async fn follow_any(mut self, runbook: &dyn AnyRunbook, stop: LocalBoxFuture<'_, ()>) -> Report {
        let steps = async {
            let before = if runbook.needs_broker() { Some(Evidence::gather(&self.cluster()).await?) } else { None };
            let (Ok(conclusion) | Err(conclusion)) = runbook.steps(&mut self).await;
            self.qualify(conclusion, before).await
        };
        let (Ok(conclusion) | Err(conclusion)) = tokio::select! {
            biased;
            () = stop => Ok(Outcome::Unresolved.because("the runbook was interrupted")),
            result = steps => result,
        };
        if let Some((kind, text)) = self.unfinished.take() {
            self.print(kind, text);
        }
        let Run { execute: executed, changed, findings, lines, .. } = self;
        Report { runbook: runbook.name(), executed, changed, conclusion, findings, lines }
    }

    /// Names the nodes that do not respond. If there is one, the metadata behind a success may be stale.
    async fn qualify(&mut self, conclusion: Conclusion, before: Option<Evidence>) -> Result<Conclusion> {
        let is_success = conclusion.outcome.is_success();
        let evidence = match before.filter(|_| !self.has(LineKind::Step)) {
            Some(evidence) => evidence,
            None if is_success => Evidence::gather(&self.cluster()).await?,
            None => return Ok(conclusion),
        };
        for missing in &evidence.missing {
            let id = match missing {
                Missing::Controller { .. } => FindingId { kind: Kind::NoController, subject: Subject::Cluster },
                Missing::Broker { id, .. } => FindingId { kind: Kind::BrokerDown, subject: Subject::Broker(*id) },
            };
            if self.findings.iter().all(|finding| finding.id != id) {
                self.found(missing.to_string());
            }
        }
        if is_success && !evidence.is_complete() {
            self.suggest("check the cluster", &SuggestedCommand::new("health"));
            return Ok(Outcome::Unknown.because("some nodes do not respond"));
        }
        Ok(conclusion)
    }

    pub(super) fn cluster(&self) -> Cluster {
        self.context.cluster.clone()
    }

    /// Replaces the client, which remembers the nodes that did not respond.
    pub(super) fn reconnect(&mut self) {
        self.context.cluster = Cluster::new(self.context.cluster.config().clone());
    }

    fn has(&self, kind: LineKind) -> bool {
        self.lines.iter().any(|line| line.kind == kind)
    }

    pub(super) fn print(&mut self, kind: LineKind, text: String) {
        let line = Line { kind, text };
        (self.on_line)(&line);
        self.lines.push(line);
    }

    pub(super) fn found(&mut self, text: String) {
        self.print(LineKind::Found, text);
    }

    pub(super) fn finding(&mut self, finding: &Finding) {
        self.found(finding.to_string());
        self.findings.push(finding.clone());
    }

    pub(super) fn note(&mut self, text: impl Into<String>) {
        self.print(LineKind::Note, text.into());
    }

    pub(super) fn next(&mut self, text: impl Into<String>) {
        self.print(LineKind::Next, text.into());
    }

    /// Prints the next step of a finding.
    pub(super) fn advise(&mut self, next: &Next) {
        self.next(logbus_actions::next_with_connection_options(next, &self.context.command_options));
    }

    pub(super) fn suggest(&mut self, text: &str, command: &SuggestedCommand) {
        self.next(format!("{text}: {}", self.command(command)));
    }

    /// Formats a command for the cluster of this run.
    pub(super) fn command(&self, command: &SuggestedCommand) -> String {
        with_connection_options(command, &self.context.command_options)
    }

    /// Ends the run if ACLs hide a part of the cluster, because the problem may be in that part.
    pub(super) async fn require_full_view(&self) -> Result<()> {
        let gap = self.cluster().visibility().await?.ignoring_groups().gap();
        gap.map_or(Ok(()), |gap| Err(Outcome::Unknown.because(gap)))
    }

    /// Ends a preview that has left out a step, because there is no result to check.
    pub(super) fn end_preview(&self) -> Result<()> {
        if self.has(LineKind::Would) { Err(Outcome::Preview.because("nothing was changed")) } else { Ok(()) }
    }

    /// Fails if a step is denied. A preview only says so.
    pub(super) fn check_allowed(&mut self, denied: Option<ActionError>) -> Result<()> {
        let Some(error) = denied else { return Ok(()) };
        if self.execute {
            return Err(error.into());
        }
        if self.lines.iter().all(|line| line.text != error.message) {
            self.note(error.message);
        }
        Ok(())
    }

    /// Announces a change, and returns whether to make it.
    pub(super) fn begin(&mut self, step: String) -> Result<bool> {
        self.check_allowed(self.cluster().config().guard.check_change("this action").err().map(Into::into))?;
        self.print(if self.execute { LineKind::Step } else { LineKind::Would }, step);
        self.changed |= self.execute;
        Ok(self.execute)
    }

    /// Runs the user's command. Its exit code proves nothing, so the caller must then wait for its effect.
    pub(super) async fn hook(&mut self, step: &str, hook: &Hook, variables: &[(&str, &str)]) -> Result<()> {
        if self.begin(format!("{step}: {}", hook.command()))? {
            hook.run(variables, self.timeout).await.map_err(|error| {
                ActionError::failed(format!("could not {step}: {error}"))
                    .with_hint("check the command, and what it has already changed")
            })?;
            self.reconnect();
        }
        Ok(())
    }

    pub(super) async fn preview<A: Action>(&self, action: A) -> Result<Preview<A>> {
        Ok(logbus_actions::preview(&self.context, action).await?)
    }

    /// Runs a previewed action. Returns `None` if the run is a preview.
    pub(super) async fn apply<A: Action>(&mut self, step: String, preview: Preview<A>) -> Result<Option<A::Output>> {
        self.check_allowed(preview.report.denied.clone())?;
        let execute = self.begin(step)?;
        preview.report.warnings.iter().for_each(|warning| self.note(&warning.text));
        if !execute {
            return Ok(None);
        }
        let (report, output) = preview.run(&self.context, Consent::Given).await?;
        if let Some(undo) = report.undo.as_ref().and_then(Undo::file).and(report.undo_command()) {
            self.print(LineKind::Undo, self.command(&undo));
        }
        report.errors().next().map_or(Ok(Some(output)), |error| Err(error.clone().into()))
    }

    /// Polls until `obstacle` returns `None`, and ends the run with its last reason at the timeout. Errors are
    /// retried, because requests fail while nodes start.
    pub(super) async fn wait(
        &mut self,
        goal: &str,
        obstacle: impl AsyncFn(&Cluster) -> Result<Option<String>>,
    ) -> Result<()> {
        if !self.execute {
            self.print(LineKind::Would, format!("wait until {goal}"));
            return Ok(());
        }
        let started = Instant::now();
        let limit = format::duration(self.timeout);
        self.print(LineKind::Step, format!("wait until {goal}, for at most {limit}"));
        loop {
            let reason = match Box::pin(obstacle(&self.cluster())).await {
                Ok(None) => return Ok(()),
                Ok(Some(reason)) => reason,
                Err(end) if end.error.as_ref().is_some_and(|error| error.kind() == ErrorKind::Denied) => {
                    return Err(Outcome::Unknown.because(end.summary));
                }
                Err(end) => end.summary,
            };
            if started.elapsed() >= self.timeout {
                return Err(Outcome::Unresolved.because(format!("timed out after {limit}: {reason}")));
            }
            sleep(POLL_INTERVAL).await;
            self.reconnect();
        }
    }

    /// Waits for a condition of `logbus wait`.
    pub(super) async fn wait_for(&mut self, goal: &str, condition: Condition) -> Result<()> {
        self.wait(goal, async |cluster| Ok(wait::holds(cluster, &condition).await?.err())).await
    }
}
