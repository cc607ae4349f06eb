//! `logbus brokers throttle`.

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, say};
use crate::partitions::carry_out::rate;
use crate::style::Style;
use crate::table::Table;
use logbus_ops::reassign::throttle::{self, Limits, Silent};

/// Hold replication traffic to a rate, show the rates that stand, or take them off
///
/// The rate holds for every replica of every topic there is, or of the topics named, also for those that only catch up:
/// too low a rate keeps replicas out of sync. Topics created later are not limited.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Bytes a second that each broker sends, and that each takes, 50MB for instance
    #[arg(long, value_name = "RATE", value_parser = rate)]
    rate: Option<u64>,
    /// Take every rate off, those of moves too
    #[arg(long, conflicts_with = "rate")]
    clear: bool,
    /// Only this broker; may be repeated
    #[arg(long = "broker", value_name = "ID")]
    brokers: Vec<i32>,
    /// Only this topic; may be repeated
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Ask whether it could be done, change nothing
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
            let (scope, silent) = self
                .connect
                .run(|cluster| async move { throttle::hold(&cluster, &brokers, &topics, rate, dry_run).await })?;
            let ids: Vec<i32> = scope.brokers.keys().copied().collect();
            let (ids, topics) = (display::ids(&ids), scope.whole_topics.len());
            let verb = if dry_run { "would be" } else { "is" };
            let sentence = format!("replication of {topics} topics {verb} held to {rate} B/s on brokers {ids}");
            tell(&mut actions, &scope);
            actions.say(&sentence)?;
            if !dry_run && silent.is_empty() {
                note!("next: logbus brokers throttle --clear   takes it off");
            }
            // Without them the rate would hold for every topic.
            let words: String = self.topics.iter().map(|topic| format!(" --topic {topic}")).collect();
            for (id, error) in untold(&silent, "is not held to the rate", &format!("--rate {rate}{words}")) {
                actions.refused(&id, &error);
            }
            return actions.finish("leave out --dry-run to hold it");
        }
        if self.clear {
            let mut actions = Actions::new(&self.output, "clear throttle", "broker", dry_run)?;
            let (scope, silent) = self
                .connect
                .run(|cluster| async move { throttle::release(&cluster, &brokers, &topics, dry_run).await })?;
            tell(&mut actions, &scope);
            actions.say(&released(&scope, dry_run))?;
            for (id, error) in untold(&silent, "keeps the rate that it may have", "--clear") {
                actions.refused(&id, &error);
            }
            return actions.finish("leave out --dry-run to take them off");
        }
        let (limits, silent) = self.connect.run(|cluster| async move { throttle::limits_told(&cluster).await })?;
        if limits == Limits::default() && self.output.is_table() {
            say("No rate is set.\n")?;
        } else {
            self.output.show("throttles", &limits, || names(&limits), |_, style| table(&limits, style))?;
        }
        untold(&silent, "does not say whether it has a rate", "").for_each(|(_, error)| error.print());
        Ok(if silent.is_empty() { Exit::Done } else { Exit::Partly })
    }
}

/// What rates were taken off, or would be.
pub fn released(scope: &Limits, dry_run: bool) -> String {
    let ids: Vec<i32> = scope.brokers.keys().copied().collect();
    let topics = scope.whole_topics.len() + scope.moved_topics.len();
    let verb = if dry_run { "would take" } else { "took" };
    format!("{verb} the rates off {topics} topics and brokers {}", display::ids(&ids))
}

fn tell(actions: &mut Actions<'_>, scope: &Limits) {
    actions.did_all("broker", scope.brokers.keys().map(i32::to_string));
    actions.did_all("topic", scope.whole_topics.union(&scope.moved_topics).cloned());
}

/// Of each broker that did not answer, what that means, and how to go on when it is back.
pub fn untold(silent: &Silent, state: &str, again: &str) -> impl Iterator<Item = (String, CliError)> {
    silent.iter().map(move |(id, error)| {
        let again = if again.is_empty() { String::new() } else { format!(" {again} --broker {id}") };
        let failed = CliError::failed(format!("broker {id} {state}: {error}"));
        (id.to_string(), failed.with_hint(format!("when it is back: logbus brokers throttle{again}")))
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
        table.row([format!("topic {topic}"), String::new(), "those that move".to_owned()]);
    }
    table
}
