//! `logbus topics create`.

use crate::actions::{print_lines, print_notes};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_actions::topics::CreateTopics;
use logbus_model::ErrorCode;
use logbus_ops::Outcome;
use logbus_ops::topics::{CreatedTopic, NewTopic};
use logbus_text::units::without_unit;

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
    #[arg(short, long = "config", value_name = "NAME=VALUE", value_parser = crate::commands::configs::parse_pair)]
    configs: Vec<(String, String)>,
    /// Do not fail if a topic already exists
    #[arg(long)]
    if_not_exists: bool,
    /// Validate the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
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
            configs: self
                .configs
                .iter()
                .map(|(name, value)| (name.clone(), without_unit(name, value.clone())))
                .collect(),
        };
        let action = CreateTopics { topics: self.names.iter().map(new).collect(), if_not_exists: self.if_not_exists };
        self.output.validate(&[(); 0], |_, _| table(&[]))?;
        let (mut report, outcomes) = self.connect.act(action, self.dry_run)?;
        if self.output.is_table() {
            print_lines(&report, None)?;
        } else {
            let names = || outcomes.iter().filter(|o| o.result.is_ok()).map(|o| o.name.clone()).collect();
            self.output.show("created-topics", &outcomes, names, |_, _| table(&outcomes))?;
        }
        let errors = report.items.iter_mut().filter_map(|item| item.error.as_mut());
        for error in errors.filter(|error| !self.if_not_exists && error.code == Some(ErrorCode::TopicAlreadyExists)) {
            error.hint.get_or_insert_default().push_str("; add --if-not-exists to ignore this error");
        }
        // Nothing was replaced, so nobody needs the hint.
        report.journal_id = None;
        Ok(print_notes(&report))
    }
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
