//! `logbus topics create`.

use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_model::{ErrorCode, plural};
use logbus_ops::Outcome;
use logbus_ops::configs::no_effect;
use logbus_ops::topics::{self, CreatedTopic, NewTopic};

/// Create topics
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics to create
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Number of partitions [default: the cluster's num.partitions]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Replication factor [default: the cluster's default.replication.factor]
    #[arg(short, long, value_name = "N", visible_alias = "rf", value_parser = clap::value_parser!(i16).range(1..))]
    replication_factor: Option<i16>,
    /// Replica assignment, with colons between broker ids and commas between partitions, such as 1:2,2:3
    #[arg(long, value_name = "1:2,…", conflicts_with_all = ["partitions", "replication_factor"], value_parser = parse_assignment)]
    assignment: Option<Assignment>,
    /// Set a topic config; may be repeated
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = crate::configs::parse_pair)]
    configs: Vec<(String, String)>,
    /// Do not fail if a topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

#[derive(Clone, Debug)]
struct Assignment(Vec<Vec<i32>>);

fn parse_assignment(text: &str) -> Result<Assignment, String> {
    let ids = |part: &str| part.split(':').map(|id| id.trim().parse::<i32>()).collect::<Result<Vec<_>, _>>();
    let parsed = text.split(',').map(ids).collect::<Result<Vec<_>, _>>();
    parsed.map(Assignment).map_err(|_| format!("`{text}` is not a replica assignment such as 1:2,2:3"))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let new = |name: &String| NewTopic {
            name: name.clone(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            assignment: self.assignment.clone().map_or_else(Vec::new, |a| a.0),
            configs: self.configs.clone(),
        };
        let wanted: Vec<NewTopic> = self.names.iter().map(new).collect();
        let dry_run = self.dry_run;
        self.output.validate(&[(); 0], |_, _| table(&[]))?;
        let configs = &self.configs;
        let ((outcomes, min_isr), warnings) = self.connect.run(|cluster| async move {
            let created = topics::create_checking_min_isr(&cluster, &wanted, dry_run).await?;
            Ok::<_, logbus_ops::OpsError>((created, no_effect::of_new_topics(&cluster, configs).await))
        })?;
        crate::configs::impact::warn_no_effect(&warnings);
        crate::configs::impact::warn_min_isr(&min_isr);
        let (existing, outcomes): (Vec<_>, Vec<_>) = outcomes.into_iter().partition(|outcome| {
            let exists = outcome.result.as_ref().is_err_and(|r| r.code == ErrorCode::TopicAlreadyExists);
            self.if_not_exists && exists
        });
        if !self.output.is_table() {
            let names = || outcomes.iter().filter(|o| o.result.is_ok()).map(|o| o.name.clone()).collect();
            self.output.show("created-topics", &outcomes, names, |_, _| table(&outcomes))?;
            return Ok(super::report_failures("create", &outcomes));
        }
        for outcome in &existing {
            note!("topic {} already exists", outcome.name);
        }
        for outcome in &outcomes {
            if let Ok(topic) = &outcome.result {
                print_out(&format!("{}\n", summary(&outcome.name, topic, dry_run)))?;
            }
        }
        Ok(super::report_failures("create", &outcomes))
    }
}

/// Describes a topic that was created, or that would be created in a dry run.
pub fn summary(name: &str, topic: &CreatedTopic, dry_run: bool) -> String {
    let verb = if dry_run { "would create" } else { "created" };
    if topic.partitions <= 0 {
        return format!("{verb} topic {name}");
    }
    let partitions = plural(topic.partitions, "partition");
    format!("{verb} topic {name} ({partitions}, replication factor {})", topic.replication_factor)
}

fn table(outcomes: &[Outcome<CreatedTopic>]) -> Table {
    let mut table = Table::new(&["TOPIC", ">PARTITIONS", ">RF", "ID", "REFUSED"]);
    for outcome in outcomes {
        let row = match &outcome.result {
            Ok(t) => [t.partitions.to_string(), t.replication_factor.to_string(), t.id.clone(), String::new()],
            Err(refusal) => [String::new(), String::new(), String::new(), refusal.text().to_owned()],
        };
        table.row(std::iter::once(outcome.name.clone()).chain(row));
    }
    table
}
