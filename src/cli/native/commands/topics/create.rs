//! `logbus topics create`.

use crate::actions::{print_lines, print_notes};
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_actions::topics::CreateTopics;
use logbus_actions::{Mode, Report};
use logbus_model::ErrorCode;
use logbus_ops::Outcome;
use logbus_ops::topics::{CreatedTopic, NewTopic};
use logbus_text::units::without_unit;

/// Create topics
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics to create
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Number of partitions [default: the cluster's num.partitions]
    #[arg(short, long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// Replication factor [default: default.replication.factor if it is set, else up to 3]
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

/// The replicas of each partition.
#[derive(Clone, Debug)]
struct Assignment(Vec<Vec<i32>>);

#[derive(Debug, thiserror::Error)]
#[error("`{0}` is not a replica assignment such as 1:2,2:3")]
struct InvalidAssignment(String);

fn parse_assignment(text: &str) -> Result<Assignment, InvalidAssignment> {
    let mut partitions = Vec::new();
    for partition in text.split(',') {
        let replicas: Result<Vec<i32>, _> = partition.split(':').map(|id| id.trim().parse()).collect();
        partitions.push(replicas.map_err(|_| InvalidAssignment(text.to_owned()))?);
    }
    Ok(Assignment(partitions))
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        // Reject invalid output options before anything is created.
        self.output.validate(&[(); 0], |_, _| table(&[]))?;

        let (mut report, outcomes) = self.connect.act(self.action(), Mode::run_unless(self.dry_run))?;

        if self.output.is_table() {
            print_lines(&report, None)?;
        } else {
            let created = outcomes.iter().filter(|outcome| outcome.result.is_ok());
            let names = || created.map(|outcome| outcome.name.clone()).collect();
            self.output.show("created-topics", &outcomes, names, |_, _| table(&outcomes))?;
        }

        if !self.if_not_exists {
            suggest_if_not_exists(&mut report);
        }
        // A new topic replaces nothing, so leave out the hint about `logbus undo`.
        report.journal_id = None;
        Ok(print_notes(&report))
    }

    fn action(&self) -> CreateTopics {
        let topics = self.names.iter().map(|name| self.new_topic(name)).collect();
        CreateTopics { topics, if_not_exists: self.if_not_exists }
    }

    fn new_topic(&self, name: &str) -> NewTopic {
        let assignment = match &self.assignment {
            Some(Assignment(partitions)) => partitions.clone(),
            None => Vec::new(),
        };
        let configs = self.configs.iter().map(|(key, value)| (key.clone(), without_unit(key, value.clone()))).collect();

        NewTopic {
            name: name.to_owned(),
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            assignment,
            configs,
        }
    }
}

/// Adds `--if-not-exists` to the hint of each topic that already exists.
fn suggest_if_not_exists(report: &mut Report) {
    for item in &mut report.items {
        if let Some(error) = &mut item.error
            && error.code == Some(ErrorCode::TopicAlreadyExists)
        {
            error.hint.get_or_insert_default().push_str("; add --if-not-exists to ignore this error");
        }
    }
}

fn table(outcomes: &[Outcome<CreatedTopic>]) -> Table {
    let mut table = Table::new(&["TOPIC", ">PARTITIONS", ">RF", "ID", "REFUSED"]);
    for Outcome { name, result } in outcomes {
        table.row(match result {
            Ok(CreatedTopic { id, partitions, replication_factor }) => {
                [name.clone(), partitions.to_string(), replication_factor.to_string(), id.clone(), String::new()]
            }
            Err(refusal) => [name.clone(), String::new(), String::new(), String::new(), refusal.text().to_owned()],
        });
    }
    table
}
