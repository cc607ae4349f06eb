//! `logbus runbook`: the options of each runbook. The runbooks themselves are in the crate `runbooks`.

mod common;
mod offset_reset;

use std::path::PathBuf;
use std::time::Duration;

use clap::Subcommand;
use serde::Serialize;

use super::migrate;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
pub(crate) use common::{Common, parse_hook};
use logbus_actions::partitions::throttle::parse_rate;
use logbus_model::TimestampMs;
use logbus_runbooks::hook::Hook;
use logbus_runbooks::runbook::broker_restart::BrokerRestart;
use logbus_runbooks::runbook::consumer_lag::ConsumerLag;
use logbus_runbooks::runbook::disk_full::DiskFull;
use logbus_runbooks::runbook::hanging_transaction::HangingTransaction;
use logbus_runbooks::runbook::lost_controller::LostController;
use logbus_runbooks::runbook::skewed_partitions::SkewedPartitions;
use logbus_runbooks::runbook::stalled_uploads::StalledUploads;
use logbus_runbooks::runbook::under_replicated::UnderReplicated;

/// Diagnose and fix common incidents
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "\
Without a command, this lists the runbooks. A runbook only shows its steps
unless you add --execute.

Exit codes: 0 healthy or fixed, 1 a step failed, 4 not fixed by the changes,
5 not healthy or unknown, and nothing was changed.

Examples:
  logbus runbook")]
pub(crate) struct Args {
    #[command(subcommand)]
    runbook: Option<Verb>,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Bring replicas back in sync
    #[command(after_help = "Examples:
  logbus runbook under-replicated-partitions
  logbus runbook under-replicated-partitions --start-with 'logbus cluster start $ID' --execute")]
    UnderReplicatedPartitions {
        /// Shell command that starts broker $ID
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        start_with: Option<Hook>,
        #[command(flatten)]
        common: Common,
    },
    /// Find out why a group lags, and start consumers
    #[command(after_help = "Examples:
  logbus runbook consumer-lag billing --sample 1s --start-with 'systemctl start \"$GROUP\"'")]
    ConsumerLag {
        /// Groups to check [default: all]
        #[arg(value_name = "GROUP")]
        groups: Vec<String>,
        /// Acceptable lag on a topic; a stalled group fails with any lag
        #[arg(long, value_name = "RECORDS", default_value_t = 1_000)]
        max: u64,
        /// Time for which to measure rates
        #[arg(long, value_name = "TIME", default_value = "6s", value_parser = display::parse_duration)]
        sample: Duration,
        /// Shell command that starts consumers of $GROUP; it runs only if more of them would help
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        start_with: Option<Hook>,
        #[command(flatten)]
        common: Common,
    },
    /// Free disk space, or restore a log directory
    #[command(after_help = "Examples:
  logbus runbook disk-full --move
  logbus runbook disk-full --trim clicks --keep 6h")]
    DiskFull {
        /// Acceptable disk usage
        #[arg(long, value_name = "PERCENT", default_value_t = 85)]
        limit: u32,
        /// Shell command that grows the disk of $DIR on broker $ID
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        grow_with: Option<Hook>,
        /// Shell command that restarts broker $ID; it runs only for an offline log directory
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        restart_with: Option<Hook>,
        /// Accept outages that a restart cannot avoid, as for partitions with one replica
        #[arg(long, requires = "restart_with")]
        allow_downtime: bool,
        /// Move replicas to another log directory of the same broker
        #[arg(long = "move")]
        move_replicas: bool,
        /// Permanently delete this topic's old records if a disk is still full after the other steps; skips a tiered topic
        #[arg(long, value_name = "TOPIC", requires = "keep")]
        trim: Option<String>,
        /// Age of the oldest record that --trim keeps
        #[arg(long, value_name = "TIME", requires = "trim", value_parser = display::parse_duration)]
        keep: Option<Duration>,
        #[command(flatten)]
        common: Common,
    },
    /// Check one broker, and restart it safely
    #[command(after_help = "Examples:
  logbus runbook broker-restart 2
  logbus runbook broker-restart 2 --restart-with 'ssh $HOST systemctl restart logbus'

For a rolling restart, use `logbus brokers restart`.")]
    BrokerRestart {
        /// Broker ID
        id: i32,
        /// Shell command that restarts the broker; it gets $ID, $HOST and $PORT
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        restart_with: Option<Hook>,
        /// Accept outages that a restart cannot avoid, as for partitions with one replica
        #[arg(long, requires = "restart_with")]
        allow_downtime: bool,
        #[command(flatten)]
        common: Common,
    },
    /// Restore the metadata quorum
    #[command(after_help = "Examples:
  logbus runbook lost-controller
  logbus runbook lost-controller --start-with 'logbus cluster start $ID' --execute")]
    LostController {
        /// All voters, as in controller.quorum.voters; needed only if no broker reports them
        #[arg(long, value_name = "ID@HOST:PORT,…", value_delimiter = ',', value_parser = parse_voter)]
        controllers: Vec<(i32, String)>,
        /// Shell command that starts controller $ID
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        start_with: Option<Hook>,
        #[command(flatten)]
        common: Common,
    },
    /// Abort transactions that block consumers
    #[command(after_help = "Examples:
  logbus runbook hanging-transaction
  logbus runbook hanging-transaction --topic orders --execute")]
    HangingTransaction {
        /// Check only this topic; may be repeated
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        /// Abort only transactions that are older than this; younger hanging ones are reported
        #[arg(long, value_name = "TIME", default_value = "15m", value_parser = display::parse_duration)]
        older_than: Duration,
        /// Also abort running transactions of that age; their records are lost and their producers fenced
        #[arg(long)]
        open: bool,
        #[command(flatten)]
        common: Common,
    },
    /// Stop a group, reset its offsets and start it
    OffsetReset(offset_reset::Args),
    /// Balance the brokers, and find hot keys
    #[command(after_help = "Examples:
  logbus runbook skewed-partitions --topic clicks")]
    SkewedPartitions {
        /// Check this topic for hot partitions and keys; may be repeated
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        /// Multiple of the mean above which a partition is hot
        #[arg(long, value_name = "N", default_value = "2", value_parser = parse_factor)]
        factor: f64,
        /// Replication throttle, in bytes per second
        #[arg(long, value_name = "RATE", default_value = "50MB", value_parser = parse_rate)]
        throttle: u64,
        /// Write the executed plan to FILE, and its undo file to FILE.undo.json
        #[arg(long, value_name = "FILE")]
        plan: Option<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Find out why tiered topics are not uploaded
    #[command(after_help = "Examples:
  logbus runbook stalled-uploads
  logbus runbook stalled-uploads --repair-with ./renew-bucket-keys.sh --execute")]
    StalledUploads {
        /// Check only this topic; may be repeated
        #[arg(long = "topic", value_name = "TOPIC")]
        topics: Vec<String>,
        /// Shell command that repairs the cause; the runbook then waits for the uploads
        #[arg(long, value_name = "COMMAND", value_parser = parse_hook)]
        repair_with: Option<Hook>,
        #[command(flatten)]
        common: Common,
    },
    /// Migrate from or to Apache Kafka, node by node
    Migrate(migrate::runbook::Args),
}

impl Args {
    pub fn run(self) -> Result<Exit, CliError> {
        let Some(runbook) = self.runbook else { return list(&self.output) };
        match runbook {
            Verb::UnderReplicatedPartitions { start_with, common } => common.run(&UnderReplicated { start_with }),
            Verb::ConsumerLag { groups, max, sample, start_with, common } => {
                let policy = common.connect.lag_policy_with_connect()?;
                common.run(&ConsumerLag { groups, max, sample, policy, start_with })
            }
            Verb::DiskFull { limit, grow_with, restart_with, allow_downtime, move_replicas, trim, keep, common } => {
                let limit = limit.into();
                let trim = trim.zip(keep.map(ago));
                common.run(&DiskFull { limit, grow_with, restart_with, allow_downtime, move_replicas, trim })
            }
            Verb::BrokerRestart { id, restart_with, allow_downtime, common } => {
                common.run(&BrokerRestart { id, restart_with, allow_downtime })
            }
            Verb::LostController { controllers, start_with, common } => {
                common.run(&LostController { controllers, start_with })
            }
            Verb::HangingTransaction { topics, older_than, open, common } => {
                common.run(&HangingTransaction { topics, older_than, abort_open: open })
            }
            Verb::OffsetReset(args) => args.run(),
            Verb::SkewedPartitions { topics, factor, throttle, plan, common } => {
                common.run(&SkewedPartitions { topics, factor, throttle, plan_file: plan })
            }
            Verb::StalledUploads { topics, repair_with, common } => common.run(&StalledUploads { topics, repair_with }),
            Verb::Migrate(args) => args.run(),
        }
    }
}

#[derive(Serialize)]
struct Listed {
    name: String,
    description: String,
}

fn list(output: &Output) -> Result<Exit, CliError> {
    let listed = |command: &clap::Command| Listed {
        name: command.get_name().to_owned(),
        description: command.get_about().map(ToString::to_string).unwrap_or_default(),
    };
    let all: Vec<Listed> =
        Verb::augment_subcommands(clap::Command::new("runbook")).get_subcommands().map(listed).collect();
    let table = |_, _| {
        let mut table = Table::new(&["RUNBOOK", "DESCRIPTION"]);
        for runbook in &all {
            table.row([runbook.name.clone(), runbook.description.clone()]);
        }
        table
    };
    output.show("runbooks", &all, || all.iter().map(|runbook| runbook.name.clone()).collect(), table)?;
    if output.is_table() {
        note!("next: logbus runbook NAME   shows the steps, and changes nothing");
    }
    Ok(Exit::Done)
}

/// Returns a time in the past. It is never negative, because ListOffsets gives those values other meanings.
fn ago(age: Duration) -> TimestampMs {
    TimestampMs((TimestampMs::now().0 - age.as_millis().try_into().unwrap_or(i64::MAX)).max(0))
}

fn parse_voter(text: &str) -> Result<(i32, String), String> {
    let voter = text.trim().split_once('@').filter(|(_, address)| logbus_client::parse_bootstrap(address).is_ok());
    let voter = voter.and_then(|(id, address)| Some((id.parse().ok()?, address.to_owned())));
    voter.ok_or_else(|| "expected ID@HOST:PORT".to_owned())
}

fn parse_factor(text: &str) -> Result<f64, String> {
    text.parse().ok().filter(|factor| *factor >= 0.0).ok_or_else(|| "expected a number such as 2 or 1.5".to_owned())
}
