//! `logbus brokers throttle`.

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::partitions::execute::parse_rate;
use crate::style::Style;
use crate::table::Table;
use logbus_model::plural;
use logbus_ops::reassign::throttle::{self, Limits, Silent};

/// Set, show or remove replication throttles
///
/// The throttle applies to all replicas of all existing topics, or of the given topics. That includes followers that
/// are catching up, so a rate that is too low keeps them out of sync. Topics created later are not throttled.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Maximum bytes per second that each broker sends and receives, such as 50MB
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    rate: Option<u64>,
    /// Remove all throttles, including those of reassignments
    #[arg(long, conflicts_with = "rate")]
    clear: bool,
    /// Only this broker; may be repeated
    #[arg(long = "broker", value_name = "ID")]
    brokers: Vec<i32>,
    /// Only this topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let (brokers, topics, dry_run) = (self.brokers.clone(), self.topics.clone(), self.dry_run);
        if let Some(rate) = self.rate {
            let mut actions = Actions::new(&self.output, "throttle", "broker", dry_run)?;
            let (scope, unreachable) = self.connect.run(|cluster| async move {
                throttle::set_throttle(&cluster, &brokers, &topics, rate, dry_run).await
            })?;
            let ids: Vec<i32> = scope.brokers.keys().copied().collect();
            let (ids, topics) = (display::ids(&ids), plural(scope.whole_topics.len(), "topic"));
            let verb = if dry_run { "would throttle" } else { "throttled" };
            let summary = format!("{verb} replication of {topics} to {rate} B/s on brokers {ids}");
            record_actions(&mut actions, &scope);
            actions.print(&summary)?;
            if !dry_run && unreachable.is_empty() {
                note!("next: logbus brokers throttle --clear   to remove the throttle");
            }
            // Without these flags, the suggested command would throttle every topic.
            let topic_flags: String = self.topics.iter().map(|topic| format!(" --topic {topic}")).collect();
            for (id, error) in
                unreachable_errors(&unreachable, "was not throttled", &format!("--rate {rate}{topic_flags}"))
            {
                actions.failed(&id, &error);
            }
            return actions.finish("leave out --dry-run to set the throttle");
        }
        if self.clear {
            let mut actions = Actions::new(&self.output, "clear throttle", "broker", dry_run)?;
            let (scope, unreachable) = self
                .connect
                .run(|cluster| async move { throttle::remove_throttle(&cluster, &brokers, &topics, dry_run).await })?;
            record_actions(&mut actions, &scope);
            actions.print(&removal_summary(&scope, dry_run))?;
            for (id, error) in unreachable_errors(&unreachable, "may still be throttled", "--clear") {
                actions.failed(&id, &error);
            }
            return actions.finish("leave out --dry-run to remove the throttles");
        }
        let (limits, unreachable) =
            self.connect.run(|cluster| async move { throttle::available_limits(&cluster).await })?;
        if limits == Limits::default() && self.output.is_table() {
            print_out("No throttle is set.\n")?;
        } else {
            self.output.show("throttles", &limits, || names(&limits), |_, style| table(&limits, style))?;
        }
        unreachable_errors(&unreachable, "did not report its throttle", "").for_each(|(_, error)| error.print());
        Ok(if unreachable.is_empty() { Exit::Done } else { Exit::Partly })
    }
}

/// Describes the throttles that were removed, or that would be removed in a dry run.
pub fn removal_summary(scope: &Limits, dry_run: bool) -> String {
    let ids: Vec<i32> = scope.brokers.keys().copied().collect();
    let topics = plural(scope.whole_topics.len() + scope.moved_topics.len(), "topic");
    let verb = if dry_run { "would remove" } else { "removed" };
    format!("{verb} throttles from {topics} and brokers {}", display::ids(&ids))
}

fn record_actions(actions: &mut Actions<'_>, scope: &Limits) {
    actions.all_succeeded("broker", scope.brokers.keys().map(i32::to_string));
    actions.all_succeeded("topic", scope.whole_topics.union(&scope.moved_topics).cloned());
}

/// Returns an error for each unreachable broker, with the command to run once it is back.
pub fn unreachable_errors(unreachable: &Silent, state: &str, again: &str) -> impl Iterator<Item = (String, CliError)> {
    unreachable.iter().map(move |(id, error)| {
        let again = if again.is_empty() { String::new() } else { format!(" {again} --broker {id}") };
        let failed = CliError::failed(format!("broker {id} {state}: {error}"));
        (id.to_string(), failed.with_hint(format!("when the broker is back, run: logbus brokers throttle{again}")))
    })
}

fn names(limits: &Limits) -> Vec<String> {
    limits.brokers.keys().map(i32::to_string).collect()
}

fn table(limits: &Limits, style: Style) -> Table {
    let mut table = Table::new(&["LIMITED", ">RATE B/S", "REPLICAS"]);
    for (id, rate) in &limits.brokers {
        table.row([format!("broker {id}"), style.grouped(i64::try_from(*rate).unwrap_or(i64::MAX)), String::new()]);
    }
    for topic in &limits.whole_topics {
        table.row([format!("topic {topic}"), String::new(), "all".to_owned()]);
    }
    for topic in &limits.moved_topics {
        table.row([format!("topic {topic}"), String::new(), "reassigning".to_owned()]);
    }
    table
}
