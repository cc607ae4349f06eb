//! Checks one broker, and restarts it with [`crate::restart`].

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook, inspect};
use crate::hook::Hook;
use crate::restart::{self, Cause, Event, Failure, Options};
use logbus_actions::ActionError;
use logbus_findings::{Finding, Subject};
use logbus_model::SuggestedCommand;
use logbus_ops::log_dirs::FULL_PERCENT;
use logbus_ops::restart::not_recovered;

/// Restarts one broker safely, or only checks it.
pub struct BrokerRestart {
    /// The broker.
    pub id: i32,
    /// The command that restarts broker `$ID`.
    pub restart_with: Option<Hook>,
    /// Whether to accept an outage that no waiting can avoid.
    pub allow_downtime: bool,
}

impl Runbook for BrokerRestart {
    const NAME: &str = "broker-restart";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let id = self.id;
        let cluster = run.cluster();
        let report = inspect(&cluster, FULL_PERCENT.into()).await?;
        report
            .evaluation
            .findings
            .iter()
            .filter(|found| found.id.subject == Subject::Broker(id))
            .for_each(|f| run.finding(f));
        run.require_full_view().await?;
        if let Some(hook) = &self.restart_with {
            restart(run, id, hook, self.allow_downtime).await?;
            run.end_preview()?;
            return Ok(Outcome::Fixed.because(format!("broker {id} was restarted, and its replicas are in sync")));
        }
        if run.findings.iter().any(Finding::is_broker_down) {
            run.next(format!("restart broker {id} (--restart-with does it)"));
            return Ok(Outcome::Unresolved.because(format!("broker {id} is not available")));
        }
        let blockers = Box::pin(restart::blockers(&cluster, id)).await.map_err(|failure| conclude(run, failure))?;
        if !blockers.is_empty() {
            blockers.into_iter().for_each(|blocker| run.found(blocker));
            return Ok(Outcome::Unresolved.because(format!("broker {id} cannot be restarted safely")));
        }
        let problems = not_recovered(&cluster, id).await?;
        if !problems.is_empty() {
            run.suggest("find out why", &SuggestedCommand::new("runbook under-replicated-partitions"));
            return Ok(Outcome::Unresolved.because(problems.join("; ")));
        }
        Ok(Outcome::Healthy.because(format!("broker {id} is in sync, and can be restarted safely")))
    }
}

/// Restarts a broker once that is safe, and waits until its new process is in sync.
pub(super) async fn restart(run: &mut Run<'_>, id: i32, hook: &Hook, allow_downtime: bool) -> Result<()> {
    let _lock = lock(run).await?;
    let options = Options { allow_downtime, ..Options::new(vec![id], hook.clone(), run.timeout) };
    let cluster = run.cluster();
    let step = format!("restart broker {id}: {}", hook.command());
    let result = if run.execute {
        let mut on_event = |id: i32, event: &Event| {
            run.changed |= *event == Event::Running;
            let text = if *event == Event::Running { step.clone() } else { format!("broker {id}: {event}") };
            run.print(if matches!(event, Event::Remark(_)) { LineKind::Note } else { LineKind::Step }, text);
        };
        Box::pin(restart::run(&cluster, &options, &mut on_event, std::future::pending())).await
    } else {
        Box::pin(restart::preview(&cluster, &options)).await
    };
    let report = result.map_err(|failure| conclude(run, failure))?;
    if let Some(failure) = report.failure {
        return Err(conclude(run, failure));
    }
    if !run.execute {
        return run.begin(step).map(drop);
    }
    if report.brokers.iter().any(|broker| broker.leaders_restored.is_none()) {
        run.suggest("restore the leaders", &SuggestedCommand::new("partitions elect").flag("--all"));
        return Err(Outcome::Unresolved.because(format!("broker {id} was restarted, but does not lead its partitions")));
    }
    run.reconnect();
    Ok(())
}

/// Takes the lock of `logbus brokers restart`, unless the run is a preview.
pub(super) async fn lock(run: &mut Run<'_>) -> Result<Option<std::fs::File>> {
    if !run.execute {
        return Ok(None);
    }
    restart::exclude_other_restarts(&run.cluster()).await.map_err(|failure| conclude(run, failure))
}

fn conclude(run: &mut Run<'_>, Failure { cause, message, details, hint, error }: Failure) -> Conclusion {
    match error {
        Some(error) => (*error).into(),
        None if cause == Cause::HookFailed => ActionError { hint, details, ..ActionError::failed(message) }.into(),
        None => {
            details.into_iter().for_each(|detail| run.found(detail));
            hint.into_iter().for_each(|hint| run.next(hint));
            Outcome::Unresolved.because(message)
        }
    }
}
