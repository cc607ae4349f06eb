//! `logbus isr`.

use std::collections::BTreeSet;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, Visibility};
use logbus_findings::{Kind, fetch_notices};
use logbus_model::{SortRows as _, TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_ops::isr::{self, OutOfSync, OutOfSyncReason};
use logbus_reassignment::inherited_rates;

const NOTE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(2);
/// With more replicas than this, the output is grouped by cause.
const MAX_ROWS: usize = 10;
/// Maximum number of topics to name for one cause.
const MAX_TOPICS: usize = 5;

/// Show out-of-sync replicas, their lag and the cause
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics to check [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let names = (!self.topics.is_empty()).then_some(self.topics);
        let operation = |cluster: Cluster| async move {
            let found = isr::out_of_sync(&cluster, names.as_deref()).await?;
            let view = if names.is_none() { cluster.visibility().await? } else { Visibility::COMPLETE };
            let lagging = found.iter().filter(|f| f.why == OutOfSyncReason::Lagging && !waits_for_leader(f));
            let lagging = Vec::from_iter(lagging.map(|f| (f.topic.as_str(), f.leader, f.replica)));
            let throttle = match lagging.is_empty() {
                true => None,
                // The replicas matter more than the throttle, so a broker that hangs must not delay them for long.
                false => {
                    let limit = cluster.extend_for_latency(NOTE_TIMEOUT);
                    match tokio::time::timeout(limit, inherited_rates::explain(&cluster, &lagging)).await {
                        Ok(Ok(sentence)) => sentence,
                        _ => Some("the replication throttles could not be read".to_owned()),
                    }
                }
            };
            let unreadable = explain_unreadable_segments(&cluster, &found).await;
            Ok::<_, OpsError>((found, view, throttle, unreadable))
        };
        let ((found, view, throttle, unreadable), evidence) =
            self.connect.run_with_evidence("querying all brokers", operation)?;
        reporter.add_evidence(&evidence);
        if found.is_empty() && self.output.is_table() {
            if reporter.is_complete() {
                let visible = if view.all_topics { "" } else { " of the topics that this principal may describe" };
                note!("all replicas{visible} are in sync");
            }
            reporter.set_has_result(false);
            return Ok(());
        }
        reporter.note_view(view.ignoring_cluster().ignoring_groups());
        let names = || found.iter().map(|f| format!("{}:{}", f.topic, f.partition)).collect();
        let is_grouped = !self.output.is_wide() && found.len() > MAX_ROWS;
        let page = |_| if is_grouped { by_cause(&found) } else { table(&found, Style::Human).render_with(true) };
        reporter.show_pages("isr", &found, names, page, |_, style| table(&found, style))?;
        if self.output.is_table() {
            let out: BTreeSet<i32> = found.iter().map(|f| f.replica).collect();
            let next: Vec<String> = out.iter().map(|id| format!("logbus brokers describe {id}")).collect();
            if found.iter().any(|f| f.since_ms.is_none()) {
                note!(
                    "SINCE is unknown for some replicas: it comes from the metadata log, which needs access to the \
                     controller listener; `logbus cluster history` reads it from the log files"
                );
            }
            throttle.iter().for_each(|sentence| note!("note: {sentence}; see `logbus brokers throttle`"));
            unreadable.iter().for_each(|sentence| note!("note: {sentence}; see `logbus health`"));
            if is_grouped && !self.output.is_arranged() {
                note!("hint: -o wide lists every replica");
            }
            note!("next: {}", next.join("   "));
        }
        Ok(())
    }
}

/// Names a lagging partition whose leader cannot read a remote segment, if there is one.
async fn explain_unreadable_segments(cluster: &Cluster, found: &[OutOfSync]) -> Option<String> {
    let lagging = Vec::from_iter(found.iter().filter(|f| f.why == OutOfSyncReason::Lagging));
    let leaders: BTreeSet<i32> = lagging.iter().filter_map(|f| f.leader).collect();
    let leaders = Vec::from_iter(leaders);
    let limit = cluster.extend_for_latency(NOTE_TIMEOUT);
    let notices = tokio::time::timeout(limit, fetch_notices(cluster, &leaders, BTreeSet::new())).await.ok()?;

    let notice = notices
        .of_kind(Kind::RemoteSegmentUnreadable.name())
        .find(|notice| lagging.iter().any(|f| f.topic == notice.topic && f.partition == notice.partition))?;
    Some(format!(
        "remote segments of {}-{} cannot be read, and a new replica needs the last one to join the ISR",
        cell(&notice.topic),
        notice.partition
    ))
}

/// Describes the replicas in one paragraph for each broker and reason.
fn by_cause(found: &[OutOfSync]) -> String {
    let cause = |f: &OutOfSync| (f.replica, f.why as u8, waits_for_leader(f), f.full_disk);
    let mut sorted: Vec<&OutOfSync> = found.iter().collect();
    // The user's topics come before the internal ones.
    sorted.sort_rows_by_key(|f| (cause(f), f.topic.starts_with("__"), f.topic.clone()));
    sorted.chunk_by(|a, b| cause(a) == cause(b)).map(paragraph).collect::<Vec<_>>().join("\n")
}

fn paragraph(replicas: &[&OutOfSync]) -> String {
    let style = Style::Human;
    let now = TimestampMs::now().0;
    let since = replicas.iter().filter_map(|f| f.since_ms).min();
    let time = since.map_or_else(String::new, |since| format!(" for {}", style.millis((now - since).max(0))));
    let mut effects = vec![format!("{} out of sync{time}", plural(replicas.len(), "replica"))];
    let bytes: Option<i64> = replicas.iter().map(|f| f.behind_bytes).sum();
    effects.extend(bytes.map(|bytes| format!("{} behind", style.size(bytes))));
    let offline = replicas.iter().filter(|f| f.leader.is_none()).count();
    let too_few = replicas.iter().filter(|f| f.leader.is_some() && f.isr.len() < f.min_isr).count();
    for (count, state) in [(offline, "offline"), (too_few, "under min ISR")] {
        effects.extend((count > 0).then(|| format!("{} {state}", plural(count, "partition"))));
    }
    let mut topics = replicas.chunk_by(|a, b| a.topic == b.topic);
    let mut names: Vec<String> =
        topics.by_ref().take(MAX_TOPICS).map(|of| format!("{} ({})", cell(&of[0].topic), of.len())).collect();
    if let more @ 1.. = topics.count() {
        names.push(format!("and {more} more"));
    }
    format!("{}\n  {}\n  topics: {}\n", reason(replicas[0], style), effects.join(", "), names.join(", "))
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

/// Returns whether a live replica has no leader to fetch from.
fn waits_for_leader(f: &OutOfSync) -> bool {
    f.why == OutOfSyncReason::Lagging && f.leader.is_none()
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
        OutOfSyncReason::Lagging if waits_for_leader(f) => {
            format!("broker {id} is up, but the partition has no leader")
        }
        OutOfSyncReason::Lagging => {
            let disk = f.full_disk.map_or_else(String::new, |percent| format!("; its disk is {percent} % full"));
            format!("broker {id} is up but lagging{disk}")
        }
    }
}
