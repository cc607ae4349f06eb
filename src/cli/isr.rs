//! `logbus isr`.

use super::connect::Connect;
use super::display;
use super::error::{CliError, Exit};
use super::output::Listing;
use super::partial_result::PartialResult;
use super::table::Table;
use crate::style::Style;
use logbus_client::Cluster;
use logbus_model::TimestampMs;
use logbus_ops::OpsError;
use logbus_ops::isr::{self, OutOfSync, OutOfSyncReason};

/// Show out-of-sync replicas, their lag and the cause
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics to check [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let names = (!self.topics.is_empty()).then_some(self.topics);
        let operation = |cluster: Cluster| async move {
            let found = isr::out_of_sync(&cluster, names.as_deref()).await?;
            let is_partial_view = found.is_empty() && names.is_none() && !cluster.visibility().await?.all_topics;
            Ok::<_, OpsError>((found, is_partial_view))
        };
        let ((found, is_partial_view), evidence) = self.connect.run_with_evidence("querying all brokers", operation)?;
        let missing = PartialResult::from_evidence(&evidence);
        if found.is_empty() && self.output.is_table() {
            if missing.is_empty() {
                let visible = if is_partial_view { " of the topics that this principal may describe" } else { "" };
                note!("all replicas{visible} are in sync");
            }
            return Ok(missing.finish(false));
        }
        let names = || found.iter().map(|f| format!("{}:{}", f.topic, f.partition)).collect();
        self.output.show("isr", &found, names, |_, style| table(&found, style))?;
        if self.output.is_table() {
            let out: std::collections::BTreeSet<i32> = found.iter().map(|f| f.replica).collect();
            let next: Vec<String> = out.iter().map(|id| format!("logbus brokers describe {id}")).collect();
            if found.iter().any(|f| f.since_ms.is_none()) {
                note!(
                    "SINCE is unknown for some replicas: it comes from the metadata log, which needs access to the \
                     controller listener; `logbus cluster history` reads it from the log files"
                );
            }
            note!("next: {}", next.join("   "));
        }
        Ok(missing.finish(true))
    }
}

fn table(found: &[OutOfSync], style: Style) -> Table {
    let mut table =
        Table::new(&["TOPIC", ">P", ">LEADER", "ISR", ">MIN", ">OUT", "SINCE", ">BEHIND REC", ">BEHIND BYTES", "WHY"]);
    let now = TimestampMs::now().0;
    for f in found {
        table.row([
            f.topic.clone(),
            f.partition.to_string(),
            display::or_empty(f.leader, |id| id.to_string()),
            display::ids(&f.isr),
            display::min_isr(f.min_isr),
            f.replica.to_string(),
            display::or_empty(f.since_ms, |since| style.millis((now - since).max(0))),
            display::or_empty(f.behind_records, |records| records.to_string()),
            display::or_empty(f.behind_bytes, |bytes| style.size(bytes)),
            reason(f, style),
        ]);
    }
    table
}

fn reason(f: &OutOfSync, style: Style) -> String {
    let id = f.replica;
    let silent = f.silent_ms.map_or_else(String::new, |ms| format!("; no heartbeat for {}", style.millis(ms)));
    match f.why {
        OutOfSyncReason::NotRegistered => format!("broker {id} is down or not registered{silent}"),
        OutOfSyncReason::Fenced => {
            format!("broker {id} is fenced: it is starting, stopping or not sending heartbeats{silent}")
        }
        OutOfSyncReason::OfflineDir => format!("a log directory of broker {id} is offline"),
        OutOfSyncReason::Lagging => {
            let disk = f.full_disk.map_or_else(String::new, |percent| format!("; its disk is {percent} % full"));
            format!("broker {id} is up but lagging{disk}")
        }
    }
}
