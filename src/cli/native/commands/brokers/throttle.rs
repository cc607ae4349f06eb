//! `logbus brokers throttle`.

use crate::actions::Actions;
use crate::commands::partitions::execute::parse_rate;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_actions::Mode;
use logbus_actions::partitions::ChangeThrottles;
use logbus_ops::reassign::progress::{self, Progress};
use logbus_ops::reassign::throttle::{self, Limits};
use logbus_reassignment::inherited_rates::{self, InheritedRates};
use logbus_reassignment::{PlanProgress, Plans};

/// Set, show or remove replication throttles
///
/// The throttle applies to all replicas of all existing topics, or of the given topics. That includes followers that
/// are catching up, so a rate that is too low keeps them out of sync. Topics created later are not throttled.
///
/// To slow down a reassignment plan, use `logbus partitions reassign throttle`. While a plan is running, --rate alone
/// does the same, but a moment later it would throttle all topics.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Maximum bytes per second that each broker sends and receives, such as 50MB
    #[arg(long, value_name = "RATE", value_parser = parse_rate)]
    rate: Option<u64>,
    /// Remove all throttles, including those of reassignments and the default rate of all brokers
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
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Default, PartialEq, serde::Serialize)]
struct Throttles {
    #[serde(flatten)]
    limits: Limits,
    #[serde(flatten)]
    inherited: InheritedRates,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    plans: Vec<PlanProgress>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if let Some(action) = self.action() {
            let (verb, effect) =
                if self.clear { ("clear throttle", "remove the throttles") } else { ("throttle", "set the throttle") };
            let mut actions = Actions::new(&self.output, verb, "broker", self.dry_run)?;
            let (report, scope) = self.connect.act(action, Mode::run_unless(self.dry_run))?;
            actions.report(&report)?;
            actions.all_succeeded("topic", scope.whole_topics.union(&scope.moved_topics).cloned());
            if !scope.whole_topics.is_empty() && !self.clear && !self.dry_run && report.errors().next().is_none() {
                note!("next: logbus brokers throttle --clear   to remove the throttle");
            }
            return actions.finish(&format!("leave out --dry-run to {effect}"));
        }

        let mut reporter = Reporter::new(&self.output);
        let shown = self.connect.run(async |cluster| {
            let limits = throttle::limits(&cluster).await?;
            let inherited = inherited_rates::read(&cluster, limits.shortfalls()).await?;
            let plans = Plans::read(&cluster, Plans::BRIEF_WAIT).await?;
            plans.record_completion(&cluster).await;
            let open = plans.open;
            let moving = Progress::default();
            let moving = if open.is_empty() { moving } else { progress::poll(&cluster, None).await? };
            // A finished plan limits nothing but the brokers and topics that are listed anyway.
            let is_throttling = |plan: &PlanProgress| plan.throttle.is_some() && plan.moving + plan.not_started > 0;
            let plans = open.iter().map(|plan| plan.progress(&moving)).filter(is_throttling).collect();
            Ok::<_, logbus_ops::OpsError>(Throttles { limits: reporter.take(limits), inherited, plans })
        })?;

        if shown == Throttles::default() && self.output.is_table() {
            print_out("No throttle is set.\n")?;
        } else {
            reporter.show("throttles", &shown, || names(&shown.limits), |_, style| table(&shown, style))?;
        }
        reporter.finish()
    }

    /// Returns the action, or `None` if the command only shows the throttles.
    fn action(&self) -> Option<ChangeThrottles> {
        if !self.clear && self.rate.is_none() {
            return None;
        }
        Some(ChangeThrottles { rate: self.rate, brokers: self.brokers.clone(), topics: self.topics.clone() })
    }
}

fn names(limits: &Limits) -> Vec<String> {
    limits.brokers.keys().map(i32::to_string).collect()
}

fn table(Throttles { limits, inherited, plans }: &Throttles, style: Style) -> Table {
    let mut table = Table::new(&["LIMITED", ">RATE B/S", "REPLICAS"]);
    let default = inherited.default_rate.map(|rate| ("all brokers (default)".to_owned(), rate));
    let in_files = inherited.static_rates.iter().map(|(id, rate)| (format!("broker {id} (config file)"), *rate));
    let own = limits.brokers.iter().map(|(id, rate)| (format!("broker {id}"), *rate));
    let of_plans = plans.iter().filter_map(|plan| Some((format!("plan to {}", plan.title), plan.current_throttle?)));
    for (limited, rate) in of_plans.chain(default).chain(in_files).chain(own) {
        table.row([limited, style.grouped(i64::try_from(rate).unwrap_or(i64::MAX)), String::new()]);
    }
    for topic in &limits.whole_topics {
        table.row([format!("topic {topic}"), String::new(), "all".to_owned()]);
    }
    for topic in &limits.moved_topics {
        table.row([format!("topic {topic}"), String::new(), "listed".to_owned()]);
    }
    table
}
