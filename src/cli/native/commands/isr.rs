//! `logbus isr`.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_client::shortfall::Shortfall;
use logbus_client::{Cluster, Visibility};
use logbus_findings::cluster::{Investigation, UnhealthyPartition, replication};
use logbus_findings::{Evidence, Finding, Kind, Subject};
use logbus_model::{SortRows as _, TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_ops::health::replication::{LaggingReplica, inspect as inspect_replication};
use logbus_ops::isr::{self, OutOfSync, OutOfSyncReason};
use logbus_ops::reassign::requests::moving;
use logbus_watch::notices;

/// Timeout for the requests behind a note. The replicas matter more, so a broker that hangs must not delay them.
const NOTE_TIMEOUT: Duration = Duration::from_secs(2);
/// With more replicas than this, the output is grouped by cause.
const MAX_ROWS: usize = 10;
/// Maximum number of topics to name for one cause.
const MAX_TOPICS: usize = 5;

/// Show out-of-sync replicas, their lag and the cause
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics to check, by name or by a pattern with * and ? [default: all]
    #[arg(value_name = "TOPIC")]
    topics: Vec<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// The out-of-sync replicas, and the possible causes that their rows do not show.
struct Inspection {
    replicas: Vec<OutOfSync>,
    visibility: Visibility,
    /// What `health` reports about the replicas that should be fetching.
    findings: Vec<Finding>,
    remote_segment_note: Option<String>,
    /// The failures that may make a row wrong. None of them hides a replica.
    shortfalls: Vec<Shortfall>,
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.topics = crate::patterns::topics(&self.connect, self.topics)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let topics = if self.topics.is_empty() { None } else { Some(self.topics.clone()) };
        let operation = |cluster: Cluster| async move { inspect(&cluster, topics.as_deref()).await };
        let (inspection, evidence) = self.connect.run_with_evidence("querying all brokers", operation)?;
        reporter.add_evidence(&evidence);

        let replicas = &inspection.replicas;
        let visibility = inspection.visibility;
        if replicas.is_empty() && self.output.is_table() {
            if reporter.is_complete() {
                let scope = if visibility.all_topics { "" } else { " of the topics that this principal may describe" };
                note!("all replicas{scope} are in sync");
            }
            reporter.set_has_result(false);
            return Ok(());
        }
        reporter.note_view(visibility.ignoring_cluster().ignoring_groups());
        inspection.shortfalls.iter().for_each(|shortfall| reporter.note(shortfall.clone()));

        let is_grouped = !self.output.is_wide() && replicas.len() > MAX_ROWS;
        let names = || replicas.iter().map(|row| format!("{}:{}", row.topic, row.partition)).collect();
        let page =
            |_| if is_grouped { by_cause(&inspection) } else { table(&inspection, Style::Human).render_with(true) };
        reporter.show_pages("isr", replicas, names, page, |_, style| table(&inspection, style))?;

        if self.output.is_table() {
            self.print_notes(&inspection, is_grouped);
        }
        Ok(())
    }

    fn print_notes(&self, inspection: &Inspection, is_grouped: bool) {
        if inspection.replicas.iter().any(|row| row.since_ms.is_none()) {
            note!(
                "SINCE is unknown for some replicas: it comes from the metadata log, which needs access to the \
                 controller listener; `logbus cluster history` reads it from the log files"
            );
        }
        if let Some(text) = &inspection.remote_segment_note {
            note!("note: {text}; see `logbus health`");
        }
        if is_grouped && !self.output.is_arranged() {
            note!("hint: -o wide lists every replica");
        }

        let steps: BTreeSet<String> = inspection.findings.iter().map(|finding| finding.next.to_string()).collect();
        for step in steps {
            note!("next: {step}");
        }
        if inspection.replicas.iter().any(|row| !should_fetch(row)) {
            note!("next: logbus runbook under-replicated-partitions");
        }
    }
}

impl Inspection {
    /// Returns the finding that explains a replica. Those about leaders come first.
    fn finding_of(&self, row: &OutOfSync) -> Option<&Finding> {
        let leader = row.leader.filter(|_| should_fetch(row))?;
        self.findings.iter().find(|finding| {
            matches!(&finding.evidence, Evidence::Replication(links)
                if links.leaders.contains(&leader) && links.followers.contains(&row.replica))
        })
    }

    fn reason(&self, row: &OutOfSync, style: Style) -> String {
        self.finding_of(row).map_or_else(|| reason(row, style), |finding| finding.cause.clone())
    }
}

/// Inspects the given topics, or all that the principal may describe.
async fn inspect(cluster: &Cluster, topics: Option<&[String]>) -> Result<Inspection, OpsError> {
    let mut shortfalls = Vec::new();
    let mut replicas = isr::out_of_sync(cluster, topics).await?.report_to(&mut shortfalls);
    let visibility = if topics.is_none() { cluster.visibility().await? } else { Visibility::COMPLETE };

    let findings = diagnose(cluster, &replicas).await;
    let is_demoted = |id| findings.iter().any(|found| found.is_demotion() && found.id.subject == Subject::Broker(id));
    for row in replicas.iter_mut().filter(|row| should_fetch(row) && is_demoted(row.replica)) {
        row.why = OutOfSyncReason::Demoted;
    }

    let remote_segment_note = explain_unreadable_segments(cluster, &replicas).await;
    Ok(Inspection { replicas, visibility, findings, remote_segment_note, shortfalls })
}

/// Applies the rule of `health` to the replicas that should be fetching.
async fn diagnose(cluster: &Cluster, replicas: &[OutOfSync]) -> Vec<Finding> {
    let rows = Vec::from_iter(replicas.iter().filter(|row| should_fetch(row)));
    if rows.is_empty() {
        return Vec::new();
    }

    let mut lagging = Vec::new();
    let mut partitions = Vec::new();
    for rows in rows.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic) {
        let OutOfSync { topic, partition, leader: Some(leader), isr, .. } = rows[0] else { continue };
        let at = (topic.clone(), *partition);
        let out = Vec::from_iter(rows.iter().map(|row| row.replica));
        lagging.extend(out.iter().map(|&follower| LaggingReplica { at: at.clone(), leader: *leader, follower }));
        partitions.push(UnhealthyPartition {
            at,
            leader: Some(*leader),
            in_sync: isr.len(),
            out,
            ..Default::default()
        });
    }

    let moves = tokio::time::timeout(cluster.extend_for_latency(NOTE_TIMEOUT), moving(cluster, None)).await;
    let is_reassigning = matches!(moves, Ok(Ok(moves)) if !moves.is_empty());
    let replication = inspect_replication(cluster, &lagging, &[], is_reassigning).await;
    replication::evaluate(&partitions, &Investigation { replication, ..Investigation::default() })
}

/// Names a lagging partition whose leader cannot read a remote segment, if there is one.
async fn explain_unreadable_segments(cluster: &Cluster, replicas: &[OutOfSync]) -> Option<String> {
    let lagging = Vec::from_iter(replicas.iter().filter(|row| row.why == OutOfSyncReason::Lagging));
    let leaders: BTreeSet<i32> = lagging.iter().filter_map(|row| row.leader).collect();
    let leaders = Vec::from_iter(leaders);

    let limit = cluster.extend_for_latency(NOTE_TIMEOUT);
    let notices = tokio::time::timeout(limit, notices::fetch(cluster, &leaders, BTreeSet::new())).await.ok()?;

    let notice = notices
        .of_kind(Kind::RemoteSegmentUnreadable.name())
        .find(|notice| lagging.iter().any(|row| row.topic == notice.topic && row.partition == notice.partition))?;
    Some(format!(
        "remote segments of {}-{} cannot be read, and a new replica needs the last one to join the ISR",
        cell(&notice.topic),
        notice.partition
    ))
}

/// Describes the replicas in one paragraph for each cause.
fn by_cause(inspection: &Inspection) -> String {
    let cause = |row: &OutOfSync| match inspection.finding_of(row) {
        Some(finding) => (Some(&finding.id), None),
        None => (None, Some((row.replica, row.why as u8, waits_for_leader(row), row.full_disk))),
    };

    // The user's topics come before the internal ones.
    let mut sorted: Vec<&OutOfSync> = inspection.replicas.iter().collect();
    sorted.sort_rows_by_key(|row| (cause(row), row.topic.starts_with("__"), row.topic.clone(), row.partition));

    let groups = sorted.chunk_by(|a, b| cause(a) == cause(b));
    let paragraphs: Vec<String> =
        groups.map(|rows| paragraph(&inspection.reason(rows[0], Style::Human), rows)).collect();
    paragraphs.join("\n")
}

/// Describes replicas that have the same cause and are sorted by partition.
fn paragraph(cause: &str, replicas: &[&OutOfSync]) -> String {
    format!("{cause}\n  {}\n  topics: {}\n", effects(replicas).join(", "), topic_counts(replicas).join(", "))
}

/// Lists how long and how far the replicas are behind, and what that does to their partitions.
fn effects(replicas: &[&OutOfSync]) -> Vec<String> {
    let style = Style::Human;
    let duration = match replicas.iter().filter_map(|row| row.since_ms).min() {
        Some(since) => format!(" for {}", style.millis((TimestampMs::now().0 - since).max(0))),
        None => String::new(),
    };
    let mut effects = vec![format!("{} out of sync{duration}", plural(replicas.len(), "replica"))];

    // The total is unknown unless every replica reports its size.
    let behind_bytes: Option<i64> = replicas.iter().map(|row| row.behind_bytes).sum();
    if let Some(bytes) = behind_bytes {
        effects.push(format!("{} behind", style.size(bytes)));
    }

    let offline = replicas.iter().filter(|row| row.leader.is_none()).count();
    if offline > 0 {
        effects.push(format!("{} offline", plural(offline, "partition")));
    }
    let partitions = replicas.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic).map(|rows| rows[0]);
    let under_min_isr = partitions.filter(|row| row.leader.is_some() && row.isr.len() < row.min_isr).count();
    if under_min_isr > 0 {
        effects.push(format!("{} under min ISR", plural(under_min_isr, "partition")));
    }
    effects
}

/// Lists the first topics, each with its number of replicas, and counts the other topics.
fn topic_counts(replicas: &[&OutOfSync]) -> Vec<String> {
    let mut topics = replicas.chunk_by(|a, b| a.topic == b.topic);
    let mut counts: Vec<String> =
        topics.by_ref().take(MAX_TOPICS).map(|rows| format!("{} ({})", cell(&rows[0].topic), rows.len())).collect();

    let more = topics.count();
    if more > 0 {
        counts.push(format!("and {more} more"));
    }
    counts
}

fn table(inspection: &Inspection, style: Style) -> Table {
    let now = TimestampMs::now().0;

    let mut table =
        Table::new(&["TOPIC", ">P", ">LEADER", "ISR", ">MIN", ">OUT", "SINCE", ">BEHIND REC", ">BEHIND BYTES", "WHY"]);
    for row in &inspection.replicas {
        table.row([
            row.topic.clone(),
            row.partition.to_string(),
            display::or_empty(row.leader, |id| id.to_string()),
            display::ids(&row.isr),
            display::min_isr(row.min_isr),
            row.replica.to_string(),
            display::or_empty(row.since_ms, |since| style.millis((now - since).max(0))),
            display::or_empty(row.behind_records, |records| records.to_string()),
            display::or_empty(row.behind_bytes, |bytes| style.size(bytes)),
            inspection.reason(row, style),
        ]);
    }
    table
}

/// Returns whether a replica has a running broker, a leader and free space.
fn should_fetch(row: &OutOfSync) -> bool {
    matches!(row.why, OutOfSyncReason::Lagging | OutOfSyncReason::Demoted)
        && row.leader.is_some()
        && row.full_disk.is_none()
}

/// Returns whether a live replica has no leader to fetch from.
fn waits_for_leader(row: &OutOfSync) -> bool {
    row.why == OutOfSyncReason::Lagging && row.leader.is_none()
}

fn reason(row: &OutOfSync, style: Style) -> String {
    let id = row.replica;
    let heartbeat = row.silent_ms.map_or_else(String::new, |ms| format!("; no heartbeat for {}", style.millis(ms)));

    match row.why {
        OutOfSyncReason::NotRegistered => format!("broker {id} is down or not registered{heartbeat}"),
        OutOfSyncReason::Fenced => {
            format!("broker {id} is fenced: it is starting, stopping or not sending heartbeats{heartbeat}")
        }
        OutOfSyncReason::OfflineDir => format!("a log directory of broker {id} is offline"),
        OutOfSyncReason::Demoted => format!("broker {id} is demoted"),
        OutOfSyncReason::Lagging if waits_for_leader(row) => {
            format!("broker {id} is up, but the partition has no leader")
        }
        OutOfSyncReason::Lagging => {
            let disk = row.full_disk.map_or_else(String::new, |percent| format!("; its disk is {percent} % full"));
            format!("broker {id} is up but lagging{disk}")
        }
    }
}
