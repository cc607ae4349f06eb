//! `logbus brokers can-restart`.

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::restart::{self, Blocker, Reason, Verdict};

/// Check whether a broker can be restarted safely (exit code 5 if not)
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Broker ID
    #[arg(value_name = "ID")]
    broker: i32,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        // The verdict has its own evidence, and a second look could contradict what was printed.
        let (verdict, blockers) =
            self.connect.run(|cluster| async move { restart::check(&cluster, self.broker).await })?;
        let names = || vec![yes_or_no(&verdict).to_owned()];
        let mut reporter = Reporter::new(&self.output);
        reporter.show_pages(
            "can-restart",
            &verdict,
            names,
            |wide| text(&verdict, &blockers, wide),
            |_, _| table(&verdict),
        )?;
        if !verdict.can_restart && verdict.reasons.is_empty() {
            let fact = format!("cannot tell whether broker {} can be restarted safely", verdict.broker);
            let needed = "grant Describe on the cluster, and Describe and DescribeConfigs on all topics";
            reporter.add_hidden(Part::Topics, &fact, needed);
        }
        let exit = reporter.finish()?;
        if verdict.can_restart || verdict.reasons.is_empty() {
            return Ok(exit);
        }
        let error = CliError::failed(format!("broker {} cannot be restarted safely", verdict.broker));
        let hint = verdict.reasons.first().map(|reason| hint(reason, verdict.brokers)).unwrap_or_default();
        Err(error.with_exit(Exit::ConditionFails).with_hint(hint))
    }
}

/// Suggests the next step for a reason that blocks the restart.
fn hint(reason: &Reason, brokers: usize) -> String {
    let grow = |topic, to| SuggestedCommand::new("topics alter").arg(topic).option("--replication-factor", to);
    match reason {
        Reason::LastInSync { .. } => "`logbus isr` shows which replicas are out of sync, and why".to_owned(),
        Reason::UnderMinIsr { replicas, left, .. } if left + 1 < *replicas => {
            "`logbus isr` shows which replicas are out of sync, and why".to_owned()
        }
        Reason::UnderMinIsr { topic, replicas, min_isr, .. } if *min_isr >= brokers && *replicas > 1 => {
            let lower = SuggestedCommand::new("configs set").option("--topic", topic);
            let lower = lower.arg(format!("min.insync.replicas={}", replicas - 1));
            format!("no broker is left for a spare replica: add one, or accept fewer copies with `{lower}`")
        }
        Reason::OnlyReplica { .. } | Reason::UnderMinIsr { .. } if brokers < 2 => {
            "add a broker for a second replica, or accept the outage".to_owned()
        }
        Reason::OnlyReplica { topic, .. } => {
            format!("`{}` adds a second replica", grow(topic, 2))
        }
        Reason::UnderMinIsr { topic, min_isr, .. } => {
            format!("`{}` adds a spare replica", grow(topic, min_isr + 1))
        }
        Reason::Reassignment { .. } => {
            "`logbus partitions reassign status --keep-throttle` shows the progress".to_owned()
        }
        Reason::Unanswered { .. } => "`logbus health` shows which nodes are unreachable, and the impact".to_owned(),
        Reason::QuorumMajority { .. } => "`logbus quorum describe` shows which voters are lagging".to_owned(),
    }
}

fn yes_or_no(verdict: &Verdict) -> &'static str {
    match (verdict.can_restart, verdict.reasons.is_empty()) {
        (true, _) => "yes",
        (false, true) => "unknown",
        (false, false) => "no",
    }
}

fn table(verdict: &Verdict) -> Table {
    let mut table = Table::new(&[">BROKER", "CAN RESTART", "REASON"]);
    let mut row = |reason: String| table.row([verdict.broker.to_string(), yes_or_no(verdict).to_owned(), reason]);
    if verdict.reasons.is_empty() {
        row(if verdict.can_restart { String::new() } else { verdict.untold.join("; ") });
    }
    verdict.reasons.iter().for_each(|reason| row(describe_reason(reason)));
    table
}

/// Prints a line for each cause, or with `wide` for each partition.
fn text(verdict: &Verdict, blockers: &[Blocker], wide: bool) -> String {
    let Verdict { broker, replicas, leads, reasons, untold: unreported, .. } = verdict;
    let replicas = plural(*replicas, "replica");
    let leads = plural(*leads, "leader");
    let head = if verdict.can_restart {
        format!("yes: broker {broker} can be restarted   {replicas}, {leads} will move\n")
    } else if reasons.is_empty() {
        format!("unknown: a restart of broker {broker} may take hidden topics offline\n")
    } else {
        format!("no: broker {broker} cannot be restarted safely\n")
    };
    let causes: Vec<String> = if wide {
        reasons.iter().map(describe_reason).collect()
    } else {
        blockers.iter().map(|blocker| blocker.text.clone()).collect()
    };
    let lines = causes.iter().chain(unreported);
    head + &lines.map(|line| format!("  {line}\n")).collect::<String>()
}

fn describe_reason(reason: &Reason) -> String {
    match reason {
        Reason::OnlyReplica { topic, partition } => {
            format!("{topic}-{partition}: this is the only replica, so the partition would be offline")
        }
        Reason::LastInSync { topic, partition, out } => {
            format!("{topic}-{partition}: this is the last in-sync replica; out of sync: {}", display::ids(out))
        }
        Reason::UnderMinIsr { topic, partition, left, min_isr, .. } => {
            format!(
                "{topic}-{partition}: the ISR would shrink to {left}, below min.insync.replicas={min_isr}, so \
                 acks=all writes would fail"
            )
        }
        Reason::Reassignment { topic, partition } => {
            format!("{topic}-{partition}: a reassignment that involves this broker is in progress")
        }
        Reason::Unanswered { who } => who.clone(),
        Reason::QuorumMajority { left, needed } => {
            format!("metadata quorum: a majority needs {needed}, but only {left} of the other voters would be alive")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_matches_the_reason() {
        let topic = "t".to_owned();
        let under =
            |replicas| Reason::UnderMinIsr { topic: topic.clone(), partition: 0, left: 1, min_isr: 2, replicas };
        assert!(
            hint(&under(2), 3).starts_with("`logbus topics alter t --replication-factor 3`"),
            "all replicas are in sync"
        );
        assert!(hint(&under(3), 3).starts_with("`logbus isr`"), "one replica is out of sync");
        assert!(hint(&under(2), 2).ends_with("`logbus configs set --topic t min.insync.replicas=1`"));
        let only = Reason::OnlyReplica { topic, partition: 0 };
        assert!(hint(&only, 1).starts_with("add a broker"));
        assert!(hint(&only, 2).starts_with("`logbus topics alter t --replication-factor 2`"));
    }
}
