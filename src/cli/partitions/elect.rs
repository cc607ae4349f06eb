//! `logbus partitions elect`.

use crate::connect::{Connect, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_client::{Cluster, Topics};
use logbus_model::{ErrorCode, SortRows as _, SuggestedCommand};
use logbus_ops::elections::{self, Election, ElectionOutcome, ElectionType};

/// Run a preferred or unclean leader election
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics, or partitions as TOPIC:PARTITION
    #[arg(value_name = "TOPIC[:PARTITION]", required_unless_present = "all", conflicts_with = "all")]
    partitions: Vec<String>,
    /// Run the election for all partitions that need it
    #[arg(long)]
    all: bool,
    /// Elect an out-of-sync replica if no in-sync replica is available (may lose records)
    #[arg(long, requires = "sure")]
    unclean: bool,
    /// Confirm --unclean
    #[arg(long, alias = "execute", group = "sure")]
    yes: bool,
    /// Show the partitions that would get a new leader, without electing
    #[arg(long, group = "sure")]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let kind = if self.unclean { ElectionType::Unclean } else { ElectionType::Preferred };
        let cluster = self.connect.cluster()?;
        self.output.validate(&[(); 0], |_, _| table(&[]))?;
        let mut elections = block_on(async {
            let wanted = if self.all { None } else { Some(expand(&cluster, &self.partitions).await?) };
            Ok::<_, CliError>(if self.dry_run {
                elections::preview(&cluster, kind, wanted.as_deref()).await?
            } else {
                elections::elect(&cluster, kind, wanted.as_deref()).await?
            })
        })??;
        elections.sort_rows_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        let is_elected = |e: &&Election| matches!(e.outcome, ElectionOutcome::Elected | ElectionOutcome::WouldElect);
        let elected = elections.iter().filter(is_elected).count();
        let names = || elections.iter().filter(is_elected).map(|e| format!("{}:{}", e.topic, e.partition)).collect();
        if elections.is_empty() && self.output.is_table() {
            print_out("No partition needs an election.\n")?;
        } else {
            self.output.show("elections", &elections, names, |_, _| table(&elections))?;
        }
        if self.dry_run && elected > 0 && self.output.is_table() {
            print_out("Nothing was changed: leave out --dry-run to run the election.\n")?;
        }
        let refused: Vec<CliError> = elections.iter().filter_map(election_error).collect();
        refused.iter().for_each(CliError::print);
        Ok(Exit::after(refused.len(), elections.len()))
    }
}

/// Returns the error for an election that the controller rejected.
pub fn election_error(election: &Election) -> Option<CliError> {
    let ElectionOutcome::Refused(refusal) = &election.outcome else { return None };
    let at = format!("{}:{}", election.topic, election.partition);
    let hint = match refusal.code {
        ErrorCode::UnknownTopicOrPartition => "`logbus topics list` lists the topics".to_owned(),
        _ => format!("`{}` shows which replicas are in sync", SuggestedCommand::new("isr").arg(&election.topic)),
    };
    let error = CliError::failed(format!("leader election failed for {at}: {}", refusal.text()));
    Some(error.with_code(refusal.code).with_hint(hint))
}

/// Parses `TOPIC[:PARTITION]` arguments, expanding a topic to all of its partitions.
pub async fn expand(cluster: &Cluster, args: &[String]) -> Result<Vec<(String, i32)>, CliError> {
    let mut wanted = Vec::new();
    for arg in args {
        let single = arg.rsplit_once(':').map(|(topic, partition)| (topic, partition.parse::<i32>()));
        match single {
            Some((topic, Ok(partition))) => wanted.push((topic.to_owned(), partition)),
            Some((_, Err(_))) => {
                return Err(CliError::usage(format!("expected TOPIC or TOPIC:PARTITION, got `{arg}`")));
            }
            None => {
                let metadata = cluster.metadata(Topics::Named(std::slice::from_ref(arg))).await?;
                let topic = metadata.topics.get(arg).filter(|topic| topic.error == ErrorCode::None);
                let topic = topic.ok_or_else(|| {
                    CliError::failed(format!("topic {arg} does not exist"))
                        .with_hint("`logbus topics list` lists the topics")
                })?;
                wanted.extend(topic.partitions.iter().map(|p| (arg.clone(), p.index)));
            }
        }
    }
    Ok(wanted)
}

/// Builds the table of election results.
pub fn table(elections: &[Election]) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "ELECTION"]);
    for election in elections {
        let outcome = match &election.outcome {
            ElectionOutcome::Elected => "new leader".to_owned(),
            ElectionOutcome::WouldElect => "would get a new leader".to_owned(),
            ElectionOutcome::NotNeeded => "not needed".to_owned(),
            ElectionOutcome::Refused(refusal) => format!("refused: {}", refusal.text()),
        };
        table.row([election.topic.clone(), election.partition.to_string(), outcome]);
    }
    table
}
