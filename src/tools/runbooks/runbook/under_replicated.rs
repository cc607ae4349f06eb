//! Brings replicas back in sync.

use super::{Conclusion, LineKind, Outcome, Result, Run, Runbook, inspect, leaders};
use crate::hook::Hook;
use logbus_actions::list;
use logbus_actions::partitions::ChangeThrottles;
use logbus_findings::cluster::replication::Reason;
use logbus_findings::{CheckId, Evidence, Finding, Kind, Outage, Subject};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::log_dirs::FULL_PERCENT;
use logbus_ops::reassign::{requests, throttle};
use logbus_reassignment::inherited_rates;
use logbus_watch::wait::Condition;

const GOAL: &str = "every replica is in sync";

/// Removes a leftover throttle, starts the brokers that are down, and waits for the replicas.
pub struct UnderReplicated {
    /// The command that starts broker `$ID`.
    pub start_with: Option<Hook>,
}

impl Runbook for UnderReplicated {
    const NAME: &str = "under-replicated-partitions";

    async fn run(&self, run: &mut Run<'_>) -> Result<Conclusion> {
        let report = inspect(&run.cluster(), FULL_PERCENT.into()).await?;
        let count =
            report.evaluation.check(CheckId::UnderReplicated).and_then(|check| check.value).unwrap_or(0.0) as usize;
        if count == 0 {
            run.require_full_view().await?;
            return Ok(Outcome::Healthy.because(GOAL));
        }
        let causes: Vec<&Finding> =
            report.evaluation.findings.iter().filter(|finding| affects_replicas(finding)).collect();
        causes.iter().for_each(|finding| run.finding(finding));
        let partitions = plural(count, "under-replicated partition");
        let unresolved = Outcome::Unresolved.because(format!("found {partitions}"));
        if !report.evidence.has_controller() {
            run.suggest("restore the controller first", &SuggestedCommand::new("runbook lost-controller"));
            return Ok(unresolved);
        }
        remove_leftover_throttle(run).await?;
        let mut can_recover = true;
        for cause in causes {
            can_recover &= self.address(run, cause).await?;
        }
        if can_recover {
            run.wait_for(GOAL, Condition::InSync(Vec::new())).await?;
            leaders::restore(run).await?;
        }
        run.end_preview()?;
        Ok(if can_recover { Outcome::Fixed.because(GOAL) } else { unresolved })
    }
}

impl UnderReplicated {
    /// Takes or suggests the step for one cause. Returns whether its replicas can now catch up.
    async fn address(&self, run: &mut Run<'_>, cause: &Finding) -> Result<bool> {
        let Subject::Broker(id) = cause.id.subject else {
            run.advise(&cause.next);
            return Ok(false);
        };
        match (&cause.evidence, &self.start_with) {
            (Evidence::Broker { state: Outage::Unreachable | Outage::UnreachableFromHere, .. }, _) => {
                let text = format!("the cluster still lists broker {id} as live, so check the connection");
                run.suggest(&text, &SuggestedCommand::new("doctor"));
            }
            (Evidence::Broker { .. }, Some(hook)) => {
                if inspect(&run.cluster(), FULL_PERCENT.into())
                    .await?
                    .evaluation
                    .findings
                    .iter()
                    .any(|now| now.id == cause.id)
                {
                    run.hook(&format!("start broker {id}"), hook, &[("ID", &id.to_string())]).await?;
                } else {
                    run.note(format!("broker {id} is already back"));
                }
                return Ok(true);
            }
            (Evidence::Broker { .. }, None) => {
                let text = format!("start broker {id} (--start-with does it), or move its replicas");
                run.suggest(&text, &SuggestedCommand::new("brokers drain").arg(id));
            }
            (Evidence::Disk { .. } | Evidence::LogDirs { .. }, _) => {
                run.suggest(&format!("fix the disk of broker {id}"), &SuggestedCommand::new("runbook disk-full"));
            }
            (Evidence::Replication(replication), _)
                if matches!(replication.reason, Reason::NotFetching | Reason::Demoted) =>
            {
                run.advise(&cause.next);
            }
            _ => return Ok(true),
        }
        Ok(false)
    }
}

fn affects_replicas(finding: &Finding) -> bool {
    match finding.evidence {
        Evidence::Broker { impact, .. } | Evidence::Disk { impact, .. } | Evidence::LogDirs { impact, .. } => {
            impact.replicas > 0
        }
        Evidence::Replication(_) => true,
        _ => matches!(finding.id.kind, Kind::NoController | Kind::PartitionsOffline),
    }
}

/// Removes a throttle that has outlived its reassignment, because it slows down every replica that must catch up.
async fn remove_leftover_throttle(run: &mut Run<'_>) -> Result<()> {
    let cluster = run.cluster();
    let read = async {
        let (limits, skipped) = throttle::limits(&cluster).await?.into_parts();
        Ok::<_, logbus_ops::OpsError>((limits, inherited_rates::read(&cluster, &skipped).await?))
    };
    let (throttles, inherited) = match read.await {
        Ok(found) => found,
        Err(error) => {
            run.note(format!("cannot check for a replication throttle: {error}"));
            return Ok(());
        }
    };
    for (id, rate) in &inherited.static_rates {
        run.next(format!(
            "the config file of broker {id} throttles replication to {rate} B/s: remove that if it is too low"
        ));
    }
    if throttles.brokers.is_empty() && inherited.default_rate.is_none() {
        return Ok(());
    }
    let own = throttles.brokers.iter().map(|(id, rate)| format!("broker {id}: {rate} B/s"));
    let rates = list(inherited.default_rate.map(|rate| format!("all brokers: {rate} B/s")).into_iter().chain(own));
    let removal = run.preview(ChangeThrottles::default()).await?;
    if !requests::moving(&run.cluster(), None).await?.is_empty() {
        run.next(format!("review the throttle of the running reassignment ({rates})"));
    } else if run.apply(format!("remove the replication throttle ({rates})"), removal).await?.is_some() {
        let on = |id| SuggestedCommand::new("brokers throttle").option("--broker", id);
        let everywhere = inherited.default_rate.map(|rate| (SuggestedCommand::new("brokers throttle"), rate));
        for (command, rate) in everywhere.into_iter().chain(throttles.brokers.iter().map(|(id, rate)| (on(id), *rate)))
        {
            let command = command.option("--rate", rate);
            let topics = throttles.whole_topics.union(&throttles.moved_topics);
            run.print(LineKind::Undo, run.command(&topics.fold(command, |all, topic| all.option("--topic", topic))));
        }
    }
    Ok(())
}
