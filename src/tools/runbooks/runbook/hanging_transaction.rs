//! Aborts the transactions that block `read_committed` consumers.

use std::sync::Arc;
use std::time::Duration;

use super::{Conclusion, Outcome, Result, Run, Runbook, of_kind};
use logbus_actions::transactions::AbortTransaction;
use logbus_client::shortfall::Partial;
use logbus_client::{At, Cluster, ErrorKind};
use logbus_findings::collect::Collected;
use logbus_findings::{Finding, Kind, Snapshot, survey};
use logbus_model::{SuggestedCommand, TimestampMs, format, plural};
use logbus_ops::health::{Facts, Inspection};
use logbus_ops::reassign::name;
use logbus_ops::transactions::{self, Described, Hanging, HeldBack, ListFilter};

const ONGOING: &str = "Ongoing";

/// Aborts hanging transactions and, on request, running ones.
pub struct HangingTransaction {
    /// The topics, or none for all.
    pub topics: Vec<String>,
    /// The age below which no transaction is aborted.
    pub older_than: Duration,
    /// Whether to also abort transactions that a coordinator tracks.
    pub abort_open: bool,
}

struct Survey {
    hanging: Vec<Hanging>,
    /// Hanging transactions that are too recent to abort.
    recent: Vec<HeldBack>,
    /// Old transactions that a coordinator tracks.
    open: Vec<Described>,
    findings: Vec<Finding>,
    /// The reason why there may be more.
    gap: Option<String>,
}

impl Survey {
    const fn count(&self) -> usize {
        self.hanging.len() + self.recent.len() + self.open.len()
    }
}

impl Runbook for HangingTransaction {
    const NAME: &str = "hanging-transaction";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let mut survey = self.survey(&run.cluster()).await.map_err(|error| match error.kind() {
            ErrorKind::Unsupported => Outcome::Unknown.because(error),
            _ => error.into(),
        })?;
        self.report(run, &survey);
        let success = if survey.count() == 0 { Outcome::Healthy } else { Outcome::Fixed };
        for hanging in &survey.hanging {
            self.abort_hanging(run, hanging).await?;
        }
        let doomed: Vec<_> = survey.open.iter().filter(|open| self.abort_open && open.state == ONGOING).collect();
        for open in &doomed {
            abort_open(run, open).await?;
        }
        run.end_preview()?;
        if !survey.hanging.is_empty() || !doomed.is_empty() {
            run.wait("the abort markers are written", async |cluster| {
                let now = self.survey(cluster).await?;
                let is_open = now.open.iter().any(|new| doomed.iter().any(|old| is_same(old, new)))
                    || now.hanging.iter().any(|new| survey.hanging.contains(new));
                Ok(is_open.then(|| "an aborted transaction is still open".to_owned()))
            })
            .await?;
            survey = self.survey(&run.cluster()).await?;
        }
        if survey.count() > 0 {
            return Ok(Outcome::Unresolved.because(format!("{} still open", plural(survey.count(), "transaction"))));
        }
        if let Some(gap) = survey.gap {
            return Ok(Outcome::Unknown.because(gap));
        }
        if self.topics.is_empty() {
            run.require_full_view().await?;
        }
        let limit = format::duration(self.older_than);
        let scope = if self.topics.is_empty() { String::new() } else { format!(" in {}", self.topics.join(", ")) };
        Ok(success.because(format!("no transaction{scope} is hanging, or open for longer than {limit}")))
    }
}

impl HangingTransaction {
    fn older_than_ms(&self) -> i64 {
        self.older_than.as_millis().try_into().unwrap_or(i64::MAX)
    }

    async fn search(&self, cluster: &Cluster, partitions: &[At]) -> logbus_ops::Result<Partial<Vec<Hanging>>> {
        transactions::find_hanging(cluster, partitions, None, self.older_than_ms(), TimestampMs::now().0).await
    }

    async fn survey(&self, cluster: &Cluster) -> logbus_ops::Result<Survey> {
        let partitions = transactions::partitions_to_search(cluster, &self.topics, None).await?;
        let states = [ONGOING, "PrepareCommit", "PrepareAbort"].map(str::to_owned).into();
        let filter = ListFilter { states, longer_than_ms: Some(self.older_than_ms()), ..ListFilter::default() };
        let (listed, search, blocked) = tokio::try_join!(
            Box::pin(transactions::list(cluster, &filter)),
            Box::pin(self.search(cluster, &partitions)),
            Box::pin(transactions::held_back(cluster, &partitions)),
        )?;
        let gap = search.shortfalls().iter().chain(blocked.shortfalls()).chain(listed.shortfalls()).next();
        let gap = gap.map(|shortfall| shortfall.fact.clone());
        let hanging = search.best_effort();

        let mut open = Vec::new();
        for transaction in listed.value() {
            open.push(transactions::describe(cluster, &transaction.transactional_id).await?);
        }
        let now_ms = TimestampMs::now().0;
        // A producer may have begun its next transaction since it was listed.
        open.retain(|t| filter.states.contains(&t.state) && t.started_ms <= Some(now_ms - self.older_than_ms()));
        open.retain(|t| self.topics.is_empty() || t.partitions.iter().any(|(topic, _)| self.topics.contains(topic)));

        let is_old = |held: &HeldBack| {
            let is_here = |old: &&Hanging| old.topic == held.topic && old.partition == held.partition;
            hanging.iter().filter(is_here).any(|old| Some(&old.producer) == held.producer.as_ref())
        };
        let recent = blocked.value().iter().filter(|held| held.is_hanging() && !is_old(held)).cloned().collect();

        let facts = Facts { held_back: Some(blocked), now_ms, ..Facts::default() };
        let survey = survey::Survey::of(&Collected::new(Inspection { facts, ..Inspection::default() }));
        let mut snapshot = Snapshot { now_ms, survey: Some(Arc::new(survey)), ..Snapshot::default() };
        let mut older = |limit, kind| {
            snapshot.thresholds.limits.transaction = limit;
            Vec::from_iter(of_kind(&snapshot.evaluate(), kind).cloned())
        };
        let findings = [older(Duration::ZERO, Kind::HangingTransaction), older(self.older_than, Kind::LongTransaction)];
        Ok(Survey { hanging, recent, open, findings: findings.concat(), gap })
    }

    fn report(&self, run: &mut Run<'_>, survey: &Survey) {
        let limit = format::duration(self.older_than);
        run.findings.clone_from(&survey.findings);
        for Hanging { topic, partition, producer } in &survey.hanging {
            run.found(format!("{topic}-{partition} has a hanging transaction of producer {}", producer.producer_id));
        }
        for held @ HeldBack { topic, partition, .. } in &survey.recent {
            run.found(format!("{topic}-{partition} has {}, younger than {limit}", held.whose().unwrap_or_default()));
            let explain = SuggestedCommand::new("explain lso").arg(topic);
            run.suggest("to abort it now, set --older-than below its age", &explain);
        }
        for Described { transactional_id: id, state, coordinator, .. } in &survey.open {
            run.found(format!("transaction {id} has been open for longer than {limit} ({state})"));
            if state != ONGOING {
                run.next(format!("check the log of broker {coordinator}, which has not completed {id}"));
            } else if !self.abort_open {
                run.next(format!("{id} ends at its transaction.timeout.ms, or when it commits"));
                run.next("abort it (--open) only if its producer is gone: its records are lost");
            }
        }
    }

    async fn abort_hanging(&self, run: &mut Run<'_>, hanging: &Hanging) -> Result<()> {
        let at = (hanging.topic.clone(), hanging.partition);
        let is_hanging = self.search(&run.cluster(), std::slice::from_ref(&at)).await?.value().contains(hanging);
        let Some(start) = hanging.producer.transaction_start.filter(|_| is_hanging) else {
            run.note(format!("the transaction in {} has changed, so it is not aborted", name(&at)));
            return Ok(());
        };
        let step = format!("abort the transaction at offset {start} of {}", name(&at));
        let abort = run.preview(AbortTransaction::Partition(at, start)).await?;
        run.apply(step, abort).await.map(drop)
    }
}

async fn abort_open(run: &mut Run<'_>, open: &Described) -> Result<()> {
    let id = &open.transactional_id;
    // The action aborts only the transaction of its preview, so the check comes after that.
    let abort = run.preview(AbortTransaction::Id(id.clone())).await?;
    let now = transactions::describe(&run.cluster(), id).await?;
    if now.state != ONGOING || !is_same(open, &now) {
        run.note(format!("transaction {id} has already ended"));
        return Ok(());
    }
    run.apply(format!("abort the running transaction {id}"), abort).await.map(drop)
}

fn is_same(old: &Described, new: &Described) -> bool {
    old.transactional_id == new.transactional_id && old.started_ms == new.started_ms
}
