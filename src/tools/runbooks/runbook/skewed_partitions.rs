//! Balances replicas and leaders, and reports hot keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::sync::Notify;

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook, inspect, leaders, of_kind};
use logbus_actions::partitions::reassign::summary;
use logbus_actions::partitions::{BALANCE_TOLERANCE_PERCENT, Goal, Reassign, throttle::down_broker_lines};
use logbus_actions::{ActionError, Preview};
use logbus_findings::Kind;
use logbus_model::{SuggestedCommand, format, plural};
use logbus_ops::log_dirs::FULL_PERCENT;
use logbus_ops::reassign::file;
use logbus_ops::topics::skew::skew;
use logbus_ops::undo;
use logbus_reassignment::{AtEnd, Execution, Update};

// The defaults of `logbus topics skew`.
const RATE_WINDOW: Duration = Duration::from_secs(600);
const SAMPLED_RECORDS: u64 = 10_000;
const TOP_KEYS: usize = 10;

/// Balances the brokers, and reports the skew that only producers can fix.
pub struct SkewedPartitions {
    /// The topics whose keys to check.
    pub topics: Vec<String>,
    /// The multiple of the mean above which a partition is hot.
    pub factor: f64,
    /// The replication throttle, in bytes per second.
    pub throttle: u64,
    /// The file to which the plan is written. The undo file is then `FILE.undo.json`.
    pub plan_file: Option<PathBuf>,
}

impl Runbook for SkewedPartitions {
    const NAME: &str = "skewed-partitions";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let report = inspect(&run.cluster(), FULL_PERCENT.into()).await?;
        of_kind(&report.evaluation, Kind::NoController)
            .chain(of_kind(&report.evaluation, Kind::BrokerDown))
            .for_each(|found| run.finding(found));
        if !run.findings.is_empty() {
            return Ok(Outcome::Unresolved.because("balancing needs the controller and every broker"));
        }
        run.require_full_view().await?;
        report_leftover_throttle(run).await;
        run.findings.extend(of_kind(&report.evaluation, Kind::LeaderImbalance).cloned());
        let hot = self.report_hot_partitions(run).await?;
        let beside_plan = self.plan_file.as_ref().map(|path| PathBuf::from(format!("{}.undo.json", path.display())));
        let undo_file = beside_plan.unwrap_or_else(|| undo::file("rebalance"));
        let preview = run.preview(self.action(undo_file.clone())).await?;
        let plan = &preview.output.plan;
        let mut notes = preview.output.plan.notes.clone();
        let displaced = leaders::displaced(run).await?.len();
        if displaced > 0 {
            run.found(format!("{} not led by the preferred replica", plural(displaced, "partition")));
        }
        let is_balanced = plan.moves.is_empty() && displaced == 0;
        if !plan.moves.is_empty() {
            run.found(format!("the brokers are unbalanced: {}", summary(plan)));
            let topics = std::collections::BTreeSet::from_iter(plan.changes().map(|m| m.topic.clone()));
            run.note(format!("the plan covers the whole cluster, and changes {}", logbus_actions::list(topics)));
            self.reassign(run, preview, &undo_file).await?;
        }
        if !is_balanced {
            leaders::restore(run).await?;
            run.end_preview()?;
            let after = run.preview(self.action(undo_file)).await?.output;
            if !after.plan.moves.is_empty() || !leaders::displaced(run).await?.is_empty() {
                return Ok(Outcome::Unresolved.because("the brokers are still unbalanced"));
            }
            notes = after.plan.notes;
        }
        notes.iter().for_each(|note| run.found(note.clone()));
        if hot > 0 {
            return Ok(Outcome::Unresolved.because(format!("no reassignment can fix {}", plural(hot, "hot partition"))));
        }
        if !notes.is_empty() {
            return Ok(Outcome::Unresolved.because("no reassignment can balance the brokers further"));
        }
        let success = if is_balanced { Outcome::Healthy } else { Outcome::Fixed };
        Ok(success.because(format!(
            "replicas and leaders are balanced over {}",
            plural(report.cluster.snapshot.brokers.len(), "broker")
        )))
    }
}

impl SkewedPartitions {
    /// Reports the hot partitions, and returns their number.
    async fn report_hot_partitions(&self, run: &mut Run<'_>) -> Result<usize> {
        let mut count = 0;
        for topic in &self.topics {
            let skew = Box::pin(skew(&run.cluster(), topic, RATE_WINDOW, SAMPLED_RECORDS, TOP_KEYS)).await?;
            let (skew, shortfalls) = skew.into_parts();
            if let Some(shortfall) = shortfalls.first() {
                return Err(Outcome::Unknown.because(&shortfall.fact));
            }
            let factors = skew.partitions.iter().map(|share| (share.partition, share.of_mean.max(share.rate_of_mean)));
            for (partition, factor) in factors.filter(|(_, factor)| *factor > self.factor) {
                let key = skew.keys.iter().find(|key| key.partition == partition).map(|top| {
                    let key = top.key.as_ref().map_or_else(|| "no key".to_owned(), |key| format!("the key {key}"));
                    format!("; {}% of the sampled records have {key}", top.records * 100 / skew.sampled.max(1))
                });
                run.found(format!("{topic}-{partition} has {factor:.1} times the mean{}", key.unwrap_or_default()));
                count += 1;
            }
        }
        if count > 0 {
            run.next("change the key in the producers, or add a suffix to it");
        }
        Ok(count)
    }

    fn action(&self, undo_file: PathBuf) -> Reassign {
        let goal = Goal::Rebalance { replicas: true, leaders: true, tolerance: BALANCE_TOLERANCE_PERCENT };
        Reassign { undo_file: Some(undo_file), ..Reassign::in_batches(goal, Some(self.throttle)) }
    }

    async fn reassign(&self, run: &mut Run<'_>, preview: Preview<Reassign>, undo_file: &Path) -> Result<()> {
        let status = run.command(&SuggestedCommand::new("partitions reassign status").arg(undo_file.display()));
        run.check_allowed(preview.report.denied.clone())?;
        if let Some(path) = self.plan_file.as_ref().filter(|_| run.execute) {
            let text = file::format(
                &preview.output.plan.changes().map(|m| (m.at(), m.to.clone())).collect(),
                &file::LogDirs::new(),
            ) + "\n";
            logbus_platform::permissions::write_private(path, text)
                .map_err(|error| ActionError::file("write", path, &error))?;
        }
        let step = format!("move the replicas, throttled to {}/s", format::size(self.throttle));
        if let Some(execution) = run.apply(step, preview).await?.and_then(|started| started.execution) {
            let text =
                format!("repeat the runbook to resume, or remove the throttle once the started moves end: {status}");
            run.unfinished = Some((LineKind::Next, text));
            finish(run, execution).await?;
            run.unfinished = None;
        }
        Ok(())
    }
}

/// Waits for a reassignment. Copying can take hours, so the timeout limits only the time without progress.
async fn finish(run: &mut Run<'_>, mut execution: Execution) -> Result<()> {
    run.print(LineKind::Step, "wait until the replicas have moved".to_owned());
    let cluster = run.cluster();
    let timeout = run.timeout;
    let stalled = Notify::new();
    let mut on_update = |update: &Update| {
        if update.stalled_for > timeout {
            stalled.notify_one();
        }
    };
    let outcome = tokio::select! {
        outcome = execution.finish(&cluster, AtEnd::Close, &mut on_update) => Some(outcome?),
        () = stalled.notified() => None,
    };
    let Some(outcome) = outcome else {
        execution.leave(&cluster).await?;
        let limit = format::duration(timeout);
        return Err(Outcome::Unresolved.because(format!("the reassignment has copied nothing for {limit}")));
    };
    down_broker_lines(&outcome.cleared).into_iter().for_each(|line| run.next(line));
    outcome.failure.map_or(Ok(()), |error| Err(error.into()))
}

/// Reports the throttle of an earlier run that stopped waiting. Only its undo file has the throttles to restore.
async fn report_leftover_throttle(run: &mut Run<'_>) {
    let limits = logbus_ops::reassign::throttle::limits(&run.cluster()).await;
    if limits.is_ok_and(|limits| !limits.value().moved_topics.is_empty()) {
        run.note("the throttle of an earlier reassignment is still set");
        run.suggest("remove it once that has ended", &SuggestedCommand::new("partitions reassign status"));
    }
}
