//! `logbus topics describe`.

use std::time::Duration;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::follow_up;
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use crate::wrap::wrapped;
use logbus_actions::topics::readers;
use logbus_cli_common::terminal::cell;
use logbus_client::Visibility;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{Cluster, Topics};
use logbus_findings::collect::findings_of_topic;
use logbus_findings::{CheckId, Finding, Snapshot};
use logbus_model::{CollectRows as _, plural};
use logbus_ops::tiering::{PartitionTiers, Poller, TierSize, TieredTopic, Tiers, Uploads};
use logbus_ops::topics::log_size::{LogSize, RemoteTier};
use logbus_ops::topics::{self, DescribedTopic, PartitionProblem, Problem};
use logbus_ops::{OpsError, Refusal};

/// The groups and the findings are extras, which must not keep the description waiting.
const EXTRAS_TIMEOUT: Duration = Duration::from_secs(1);

/// Show a topic's partitions, configs and problems
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics to describe, by name or by a pattern with * and ? [default: all]
    #[arg(value_name = "TOPIC")]
    names: Vec<String>,
    /// Only partitions whose ISR is smaller than their replica set
    #[arg(long, visible_alias = "under-replicated-partitions")]
    under_replicated: bool,
    /// Only partitions without a live leader
    #[arg(long, visible_alias = "unavailable-partitions")]
    unavailable: bool,
    /// Only partitions whose ISR is smaller than min.insync.replicas
    #[arg(long, visible_alias = "under-min-isr-partitions")]
    under_min_isr: bool,
    /// Only partitions whose ISR size equals min.insync.replicas
    #[arg(long, visible_alias = "at-min-isr-partitions")]
    at_min_isr: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct TopicView {
    #[serde(flatten)]
    topic: DescribedTopic,
    extents: Vec<Extent>,
    /// The size in each tier, if the topic is tiered.
    #[serde(skip_serializing_if = "Option::is_none")]
    tiers: Option<TierSize>,
    #[serde(skip)]
    tiering: Tiers,
    /// The groups that read it, if it is the only topic.
    #[serde(skip)]
    groups: Vec<String>,
    /// The problems with its storage, if it is the only topic.
    #[serde(skip)]
    findings: Vec<Finding>,
}

#[derive(Serialize)]
struct Extent {
    partition: i32,
    start: Option<i64>,
    end: Option<i64>,
    /// The size of the leader's local segments.
    bytes: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<RemoteTier>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tiers: Option<TierSize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    uploads: Option<Uploads>,
    #[serde(skip)]
    size: LogSize,
}

impl Args {
    pub(super) fn run(mut self) -> Result<Exit, CliError> {
        self.names = crate::patterns::topics(&self.connect, self.names)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let filters = [
            (self.under_replicated, PartitionProblem::UnderReplicated),
            (self.unavailable, PartitionProblem::Unavailable),
            (self.under_min_isr, PartitionProblem::UnderMinIsr),
            (self.at_min_isr, PartitionProblem::AtMinIsr),
        ];
        let wanted: Vec<PartitionProblem> = filters.iter().filter(|(on, _)| *on).map(|(_, problem)| *problem).collect();
        let names = (!self.names.is_empty()).then(|| self.names.clone());
        if wanted.is_empty() {
            let shows_extras = self.names.len() == 1 && self.output.is_table();
            let operation = async |cluster: Cluster| {
                reporter.note_view(view(&cluster, &self.names).await?);
                let readers = async {
                    if shows_extras {
                        readers::find_within(&cluster, &self.names, EXTRAS_TIMEOUT).await.0
                    } else {
                        Vec::new()
                    }
                };
                let findings =
                    async { if shows_extras { storage_findings(&cluster, &self.names[0]).await } else { Vec::new() } };
                let (found, readers, findings) =
                    tokio::join!(fetch_topics(&cluster, names.as_deref()), readers, findings);

                let (mut topics, refused) = found?;
                if let [topic] = &mut topics[..] {
                    topic.groups = readers.into_iter().map(|(group, _)| group).collect();
                    topic.findings = findings;
                }
                Ok::<_, OpsError>((topics, refused))
            };
            let (described, evidence) =
                self.connect.run_with_evidence("fetching partitions, offsets and sizes", operation)?;
            self.show(reporter, described)?;
            reporter.add_evidence(&evidence);
            Ok(())
        } else {
            let (found, evidence) = self.connect.run_with_evidence("fetching partition states", async |cluster| {
                reporter.note_view(view(&cluster, &self.names).await?);
                let (topics, refused) = split(topics::describe(&cluster, names.as_deref(), 2000).await?);
                Ok::<_, OpsError>((topics::problems(&cluster, &topics, &wanted).await?, refused))
            })?;
            reporter.add_evidence(&evidence);
            if found.0.is_empty() && !reporter.is_complete() && self.output.is_table() {
                reporter.set_has_result(false);
                return Ok(());
            }
            report_refusals(reporter, &found.1);
            self.show_problems(reporter, found.0)
        }
    }

    fn show(
        &self,
        reporter: &mut Reporter,
        (shown, refused): (Vec<TopicView>, Vec<(String, Refusal)>),
    ) -> Result<(), CliError> {
        let names = || shown.iter().map(|s| s.topic.name.clone()).collect();
        let pages = |wide| shown.iter().map(|s| details(s, wide)).collect::<Vec<_>>().join("\n");
        reporter.show_pages("described-topics", &shown, names, pages, |wide, style| partitions(&shown, wide, style))?;
        // Every topic has configs, so none means that they could not be read.
        let without_configs =
            Vec::from_iter(shown.iter().filter(|s| s.topic.configs.is_empty()).map(|s| s.topic.name.clone()));
        if !without_configs.is_empty() {
            let fact = format!(
                "cannot read the configs of {}; that needs DescribeConfigs",
                plural(without_configs.len(), "topic")
            );
            reporter.note(Shortfall::new(Part::Configs, fact, "").in_topics(&without_configs));
        }
        report_refusals(reporter, &refused);
        reporter.set_has_result(!shown.is_empty() || refused.is_empty());
        Ok(())
    }

    fn show_problems(&self, reporter: &mut Reporter, found: Vec<Problem>) -> Result<(), CliError> {
        let names = || found.iter().map(|p| format!("{}-{}", p.topic, p.partition.partition)).collect();
        if found.is_empty() && self.output.is_table() {
            note!("no partitions match");
            return Ok(());
        }
        reporter.show("partition-problems", &found, names, |_, _| {
            let mut table = Table::new(&["TOPIC", ">P", ">LEADER", "REPLICAS", "ISR", "OUT", ">MIN ISR", "OFFLINE"]);
            for p in &found {
                let out: Vec<i32> =
                    p.partition.replicas.iter().filter(|r| !p.partition.isr.contains(r)).copied().collect();
                table.row([
                    p.topic.clone(),
                    p.partition.partition.to_string(),
                    display::or_empty(p.partition.leader, |id| id.to_string()),
                    display::ids(&p.partition.replicas),
                    display::ids(&p.partition.isr),
                    display::ids(&out),
                    display::min_isr(p.min_isr),
                    display::ids(&p.partition.offline),
                ]);
            }
            table
        })
    }
}

/// Returns the view of the topics. A hidden topic that is named fails by itself.
async fn view(cluster: &Cluster, names: &[String]) -> Result<Visibility, OpsError> {
    let view = if names.is_empty() { cluster.visibility().await? } else { Visibility::COMPLETE };
    Ok(view.ignoring_cluster().ignoring_groups())
}

async fn storage_findings(cluster: &Cluster, topic: &str) -> Vec<Finding> {
    let timeout = cluster.extend_for_latency(EXTRAS_TIMEOUT);
    tokio::time::timeout(timeout, findings_of_topic(cluster, topic)).await.unwrap_or_default()
}

fn report_refusals(reporter: &mut Reporter, refused: &[(String, Refusal)]) {
    for (name, refusal) in refused {
        let error = CliError::failed(format!("{name}: {}", refusal.text()));
        reporter.add_error(Part::Topics, error.with_hint("`logbus topics list` shows the existing topics"));
    }
}

type Split = (Vec<DescribedTopic>, Vec<(String, Refusal)>);

fn split(described: Vec<(String, Result<DescribedTopic, Refusal>)>) -> Split {
    let mut found = (Vec::new(), Vec::new());
    for (name, result) in described {
        match result {
            Ok(topic) => found.0.push(topic),
            Err(refusal) => found.1.push((name, refusal)),
        }
    }
    found
}

async fn fetch_topics(
    cluster: &Cluster,
    names: Option<&[String]>,
) -> Result<(Vec<TopicView>, Vec<(String, Refusal)>), OpsError> {
    let (described, metadata) = tokio::join!(
        topics::describe(cluster, names, 2000),
        cluster.metadata(names.map_or(Topics::All, Topics::Named))
    );
    let (described, refused) = split(described?);
    let metadata = metadata?;

    let all: Vec<(String, i32)> =
        described.iter().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.partition))).collect();
    let tiered: Vec<_> = described.iter().filter_map(|t| TieredTopic::from_entries(&t.name, &t.configs)).collect();
    let mut poller = Poller::default();
    let logs = poller.measure(cluster, &all, &Vec::from_iter(metadata.brokers.into_keys())).await?;
    let mut all_tiers = Box::pin(poller.evaluate(cluster, &tiered, &logs)).await?;
    let shown = described.into_iter().map(|topic| {
        let tiering =
            Tiers { topics: all_tiers.topics.remove_entry(&topic.name).into_iter().to_map(), ..Tiers::default() };
        let extents = topic.partitions.iter().map(|p| {
            let log = logs.partitions.get(&(topic.name.clone(), p.partition)).copied().unwrap_or_default();
            let start = log.start;
            let end = log.end;
            let size = log.size;
            let (tiers, uploads) =
                tiering.partition(&topic.name, p.partition).map(|p| (p.size, p.uploads.clone())).unzip();
            Extent {
                partition: p.partition,
                start,
                end,
                bytes: size.local_bytes,
                remote: size.remote,
                tiers,
                uploads,
                size,
            }
        });
        let extents = extents.collect();
        let tiers = tiering.topic_size(&topic.name);
        TopicView { extents, tiers, tiering, topic, groups: Vec::new(), findings: Vec::new() }
    });
    Ok((shown.collect(), refused))
}

/// Renders the detail view of a topic: summary, config overrides, partitions and problems.
fn details(shown: &TopicView, wide: bool) -> String {
    let topic = &shown.topic;
    let mut text = format!(
        "{}   id {}   {}   RF {}   min ISR {}   retention {}\n",
        topic.name,
        topic.id,
        plural(topic.partitions.len(), "partition"),
        replication_factor(topic),
        topic.known_min_isr().map_or_else(|| "unknown".to_owned(), |min_isr| min_isr.to_string()),
        retention(topic),
    );
    let overrides: Vec<String> =
        topic.overrides().map(|c| format!("{}={}", c.name, c.value.as_deref().unwrap_or("?"))).collect();
    if !overrides.is_empty() {
        text.push_str(&format!("overrides: {}\n", overrides.join(", ")));
    }
    if let Some(count) = shown.extents.iter().map(|extent| Some(extent.end? - extent.start?)).sum::<Option<i64>>() {
        text.push_str(&format!("records: {} by offset\n", display::grouped(count)));
    }
    if !shown.groups.is_empty() {
        text.push_str(&format!("groups: {}\n", cell(&logbus_actions::list(shown.groups.clone()))));
    }
    text.push('\n');
    // Drop the TOPIC column, because the heading names the topic.
    let table = partitions(std::slice::from_ref(shown), wide, Style::Human);
    let columns: Vec<usize> = (1..table.headers().count()).collect();
    text.push_str(&table.with_columns(&columns).render());
    text.push_str(&match shown.tiers {
        Some(size) => tiers(size, &shown.tiering),
        None => remote_records(LogSize::sum(shown.extents.iter().map(|extent| extent.size))),
    });
    text.push_str(&offline(topic));
    text.push_str(&under_replicated(topic));
    text.extend(shown.findings.iter().map(warning));
    text
}

fn warning(finding: &Finding) -> String {
    let mut text = wrapped("\nwarning: ", &finding.cause, 2);
    text += &wrapped("  ", &finding.effects.join(", "), 2);

    // A command stays on one line, so that it can be copied.
    let next = follow_up::complete(&format!("next: {}", finding.next));
    text + &if finding.next.is_command() { format!("  {next}\n") } else { wrapped("  ", &next, 2) }
}

fn partitions(all: &[TopicView], wide: bool, style: Style) -> Table {
    let mut columns = vec!["TOPIC", ">P", ">LEADER", "REPLICAS", "ISR", "OUT", ">START", ">END", ">SIZE", ">EPOCH"];
    if wide {
        columns.extend(["ELR", "LAST KNOWN ELR", "OFFLINE"]);
    }
    let mut table = Table::new(&columns);
    for (topic, p, extent) in
        all.iter().flat_map(|s| s.topic.partitions.iter().zip(&s.extents).map(move |(p, extent)| (&s.topic, p, extent)))
    {
        let out: Vec<i32> = p.replicas.iter().filter(|r| !p.isr.contains(r)).copied().collect();
        let mut row = vec![
            topic.name.clone(),
            p.partition.to_string(),
            display::or_empty(p.leader, |id| id.to_string()),
            display::ids(&p.replicas),
            display::ids(&p.isr),
            display::ids(&out),
            display::or_empty(extent.start, |n| style.grouped(n)),
            display::or_empty(extent.end, |n| style.grouped(n)),
            style.estimated_size(extent.size.bytes(), extent.size.is_estimate()),
            display::or_empty((p.leader_epoch >= 0).then_some(p.leader_epoch), |e| e.to_string()),
        ];
        if wide {
            row.push(p.elr.as_deref().map_or_else(String::new, display::ids));
            row.push(p.last_known_elr.as_deref().map_or_else(String::new, display::ids));
            row.push(display::ids(&p.offline));
        }
        table.row(row);
    }
    table
}

/// Renders the sizes and the uploads of a tiered topic.
fn tiers(total: TierSize, tiering: &Tiers) -> String {
    let local = |size: &TierSize| display::or_empty(size.local_bytes, display::size);
    let mut table = Table::new(&[">P", ">LOCAL", ">REMOTE", ">UPLOADED TO", "UPLOADS"]);
    for (_, index, PartitionTiers { size, uploaded_end, uploads, .. }) in tiering.partitions() {
        let state = match uploads {
            Uploads::Ok => "ok",
            Uploads::Disabled => "disabled",
            Uploads::Behind(delay) => delay.cause.text(),
            Uploads::Unknown { .. } => "unknown",
        };
        let uploaded = display::or_empty(*uploaded_end, display::grouped);
        table.row([index.to_string(), local(size), size.format(size.remote_bytes), uploaded, state.to_owned()]);
    }
    let remote = total.format(total.remote_bytes);
    let whole = total.format(total.total_bytes);
    let mut text = format!("\ntiered: {} local, {remote} remote, {whole} in total\n{}", local(&total), table.render());
    if total.is_estimate {
        text.push_str("~ marks an estimate from offsets\n");
    }

    let evaluation = Snapshot::of_tiers(tiering).evaluate();
    let unknown = evaluation.unknown.iter().filter(|unknown| unknown.check == Some(CheckId::Uploads));
    text.extend(unknown.map(|unknown| format!("{}\n", unknown.text)));
    for finding in evaluation.of_check(CheckId::RemoteMetadata).chain(evaluation.of_check(CheckId::Uploads)) {
        text.push_str(&format!("{}:\n  {}\n  next: {}\n", finding.cause, finding.effects.join("\n  "), finding.next));
    }
    text
}

/// Returns a line about the remote records of a topic whose configs cannot be read, or an empty string if it has none.
fn remote_records(size: LogSize) -> String {
    let Some(remote) = size.remote else { return String::new() };
    let unknown = || "size unknown".to_owned();
    format!(
        "tiered: {} only in remote storage ({}); local segments: {}\n",
        remote.records.map_or_else(|| "an unknown number of records".into(), |n| plural(display::grouped(n), "record")),
        remote
            .estimated_bytes
            .map_or_else(unknown, |bytes| Style::Human.size(bytes) + if remote.is_exact { "" } else { ", estimated" }),
        size.local_bytes.map_or_else(unknown, display::size),
    )
}

/// Returns a line about under-replicated partitions, or an empty string if there are none.
fn offline(topic: &DescribedTopic) -> String {
    let count = topic.partitions.iter().filter(|partition| partition.leader.is_none()).count();
    if count == 0 {
        return String::new();
    }

    let all = plural(topic.partitions.len(), "partition");
    format!("offline: {count} of {all} cannot be read or written   next: logbus health\n")
}

fn under_replicated(topic: &DescribedTopic) -> String {
    let shrunk = topic.partitions.iter().filter(|p| p.leader.is_some() && p.isr.len() < p.replicas.len());
    let out: std::collections::BTreeSet<i32> =
        shrunk.clone().flat_map(|p| p.replicas.iter().filter(|r| !p.isr.contains(r)).copied()).collect();
    if shrunk.clone().count() == 0 {
        return String::new();
    }

    let out: Vec<i32> = out.into_iter().collect();
    format!(
        "under-replicated: {} of {}; brokers out of sync: {}   next: logbus brokers list\n",
        shrunk.count(),
        plural(topic.partitions.len(), "partition"),
        display::ids(&out),
    )
}

/// Returns the number of replicas, or its range if the partitions differ.
fn replication_factor(topic: &DescribedTopic) -> String {
    let counts = || topic.partitions.iter().map(|partition| partition.replicas.len());
    let min = counts().min().unwrap_or(0);
    let max = counts().max().unwrap_or(0);
    if min == max { min.to_string() } else { format!("{min}-{max}") }
}

fn retention(topic: &DescribedTopic) -> String {
    let value = |name: &str| {
        let entry = topic.configs.iter().find(|c| c.name == name)?;
        entry.value.as_deref()?.parse::<i64>().ok()
    };
    match (value("retention.ms"), value("retention.bytes").filter(|&bytes| bytes >= 0)) {
        (None, None) => display::EMPTY.into(),
        (Some(..0), None) => "unlimited".into(),
        (Some(ms @ 0..), None) => display::millis(ms),
        (Some(ms @ 0..), Some(bytes)) => format!("{} or {} per partition", display::millis(ms), display::size(bytes)),
        (_, Some(bytes)) => format!("{} per partition", display::size(bytes)),
    }
}
