//! The metrics of whole clusters, rendered from the snapshots of their monitors. A scrape sends no Kafka request.
//!
//! The text format requires all samples of a family to be adjacent, so a scrape visits every cluster once per family.
//! It copies nothing, and locks a snapshot only while it renders one chunk. A poll may therefore land between two
//! chunks, and the scrape resumes by name, so that no series appears twice.

mod alerts;
mod checks;
mod connect;
mod groups;
mod kafka_exporter;
mod kminion;
mod probe;
mod state;
#[cfg(test)]
mod tests;
mod topics;
mod view;

use std::sync::{Arc, OnceLock};

pub(super) use view::is_up;

use self::view::View;
use super::exporters::{KAFKA_EXPORTER, KMINION, is_enabled};
use super::positions;
use super::prometheus::{Kind, Metric, Page, Samples};
use crate::clusters::ManagedCluster;
use crate::clusters::monitor::Monitor;
use logbus_findings::Evaluation;
use logbus_watch::parts::Part;
use logbus_watch::samples::{BrokerSample, GroupOffset, GroupSample, PartitionSample, TopicSample};

/// The size at which a chunk is sent. A chunk ends only between two topics or groups.
const CHUNK_BYTES: usize = 48 << 10;

/// A metric, and the source of its values.
pub(super) struct Family {
    pub(super) metric: Metric,
    source: Source,
}

/// A function that supplies the samples of a family. Those that return `None` omit the sample. Those for topics and
/// groups are called only while that data is current.
#[derive(Clone, Copy)]
enum Source {
    /// Any samples.
    Cluster(fn(&View<'_>, &mut Samples<'_>)),
    /// One sample for the cluster.
    Total(fn(&View<'_>) -> Option<f64>),
    /// One sample per broker, with the label `broker`.
    Broker(fn(&View<'_>, &BrokerSample) -> Option<f64>),
    /// Any samples per topic.
    Topics(fn(&View<'_>, &TopicSample, &mut Samples<'_>)),
    /// One sample per topic.
    Topic(Labels, fn(&View<'_>, &TopicSample) -> Option<f64>),
    /// One sample per partition.
    Partition(Labels, fn(&View<'_>, &TopicSample, &PartitionSample) -> Option<f64>),
    /// Any samples per group.
    Groups(fn(&GroupSample, &mut Samples<'_>)),
    /// One sample per group.
    Group(Labels, fn(&GroupSample) -> Option<f64>),
    /// One sample per group and topic.
    GroupTopic(Labels, fn(&View<'_>, &[GroupOffset]) -> Option<f64>),
    /// The same, from a function that returns the values of all topics of a group.
    GroupTopics(Labels, fn(&View<'_>, &GroupSample) -> Vec<Option<f64>>),
    /// One sample per group and partition, as the exporters define it.
    GroupPartition(Labels, positions::Value),
    /// The sum of those over each topic.
    GroupSum(Labels, positions::Value),
}

/// The label names of an exporter.
#[derive(Clone, Copy)]
struct Labels {
    group: &'static str,
    topic: &'static str,
    partition: &'static str,
}

const OWN_LABELS: Labels = Labels { group: "group", topic: "topic", partition: "partition" };

const fn gauge(name: &'static str, help: &'static str, source: Source) -> Family {
    family(Metric { name, help, kind: Kind::Gauge }, source)
}

const fn family(metric: Metric, source: Source) -> Family {
    Family { metric, source }
}

/// Returns a family with the name and type of a broker's metric, and a help text that fits a whole cluster.
const fn like(metric: Metric, help: &'static str, source: Source) -> Family {
    family(Metric { help, ..metric }, source)
}

/// Returns the families of a scrape, in output order.
pub(super) fn families(exporters: &[String], with_partitions: bool) -> Vec<&'static Family> {
    let tables = [
        (state::FAMILIES, true),
        (checks::FAMILIES, true),
        (topics::FAMILIES, true),
        (groups::FAMILIES, true),
        (connect::FAMILIES, true),
        (alerts::FAMILIES, true),
        (probe::FAMILIES, true),
        (topics::PARTITION_FAMILIES, with_partitions),
        (kafka_exporter::FAMILIES, is_enabled(exporters, KAFKA_EXPORTER)),
        (kminion::FAMILIES, is_enabled(exporters, KMINION)),
        (probe::KMINION_FAMILIES, is_enabled(exporters, KMINION)),
    ];
    tables.into_iter().filter(|(_, is_wanted)| *is_wanted).flat_map(|(table, _)| table).collect()
}

/// Returns the metrics of Kafka Connect for a broker's own metrics, which have no label `cluster`.
pub(super) fn connectors(managed: &ManagedCluster) -> Vec<String> {
    let mut page = Page::default();
    View::read(managed, &managed.own.monitor, Arc::default(), |view| {
        for Family { metric, source } in connect::FAMILIES {
            source.render(view, None, &mut page.samples(metric));
        }
    });
    page.into_chunks(&[&Vec::from_iter(connect::FAMILIES.iter().map(|family| family.metric))])
}

/// What a caller sees of a cluster.
pub(super) enum Visibility {
    /// The snapshot that their grants show.
    Snapshot(Arc<Monitor>),
    /// Only that it is down, because it did not respond to the authorization of the caller.
    OnlyDown,
}

/// The chunks of one response.
pub(super) struct Scrape {
    families: Vec<&'static Family>,
    clusters: Vec<(Arc<ManagedCluster>, Visibility)>,
    /// The evaluation of each cluster, once a family has needed it.
    evaluations: Vec<Arc<OnceLock<Evaluation>>>,
    /// The number of pairs of a family and a cluster that are complete.
    done: usize,
    /// The last topic or group that was rendered for the current pair.
    resume_after: Option<String>,
    /// The last metric whose HELP and TYPE lines were rendered.
    described: &'static str,
}

impl Scrape {
    pub(super) fn new(families: Vec<&'static Family>, clusters: Vec<(Arc<ManagedCluster>, Visibility)>) -> Scrape {
        let evaluations = clusters.iter().map(|_| Arc::default()).collect();
        Scrape { families, clusters, evaluations, done: 0, resume_after: None, described: "" }
    }
}

impl Iterator for Scrape {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let mut text = String::with_capacity(CHUNK_BYTES + CHUNK_BYTES / 4);
        while text.len() < CHUNK_BYTES && self.done < self.families.len() * self.clusters.len() {
            let Family { metric, source } = self.families[self.done / self.clusters.len()];
            let (managed, visibility) = &self.clusters[self.done % self.clusters.len()];
            let start = text.len();
            let mut samples = Samples { text: &mut text, name: metric.name, cluster: Some(&managed.config.name) };
            match visibility {
                Visibility::Snapshot(monitor) => {
                    let after = self.resume_after.take();
                    let evaluation = Arc::clone(&self.evaluations[self.done % self.clusters.len()]);
                    self.resume_after = View::read(managed, monitor, evaluation, |view| {
                        source.render(view, after.as_deref(), &mut samples)
                    });
                }
                Visibility::OnlyDown if metric.name == state::UP => samples.add(&[], 0.0),
                Visibility::OnlyDown => {}
            }
            if text.len() > start && std::mem::replace(&mut self.described, metric.name) != metric.name {
                let mut header = String::new();
                metric.write_header(&mut header);
                text.insert_str(start, &header);
            }
            self.done += usize::from(self.resume_after.is_none());
        }
        Some(text).filter(|text| !text.is_empty())
    }
}

impl Source {
    /// Renders the samples that follow the topic or group `after`. Returns where to resume if the chunk is full.
    fn render(self, view: &View<'_>, after: Option<&str>, out: &mut Samples<'_>) -> Option<String> {
        match self {
            Source::Cluster(render) => render(view, out),
            Source::Total(value) => out.add_known(&[], value(view)),
            Source::Broker(value) => {
                for broker in view.brokers() {
                    out.add_known(&[("broker", &broker.id.to_string())], value(view, broker));
                }
            }
            Source::Topics(_) | Source::Topic(..) | Source::Partition(..) => {
                let topics = view.topics();
                for topic in &topics[topics.partition_point(|topic| Some(topic.name.as_str()) <= after)..] {
                    self.render_topic(view, topic, out);
                    if out.text.len() >= CHUNK_BYTES {
                        return Some(topic.name.clone());
                    }
                }
            }
            Source::Groups(_)
            | Source::Group(..)
            | Source::GroupTopic(..)
            | Source::GroupTopics(..)
            | Source::GroupPartition(..)
            | Source::GroupSum(..) => {
                let groups = view.if_current(Part::Groups, &*view.cluster.snapshot.groups)?;
                let rest = &groups[groups.partition_point(|group| Some(group.id.as_str()) <= after)..];
                // A group that could not be described holds its last known state.
                for group in rest.iter().filter(|group| group.untold.is_none()) {
                    self.render_group(view, group, out);
                    if out.text.len() >= CHUNK_BYTES {
                        return Some(group.id.clone());
                    }
                }
            }
        }
        None
    }

    fn render_topic(self, view: &View<'_>, topic: &TopicSample, out: &mut Samples<'_>) {
        match self {
            Source::Topics(render) => render(view, topic, out),
            Source::Topic(names, value) => out.add_known(&[(names.topic, &topic.name)], value(view, topic)),
            Source::Partition(names, value) => {
                let mut values = topic.partitions.iter().map(|p| (p.index, value(view, topic, p)));
                out.add_indexed(&[(names.topic, &topic.name)], names.partition, &mut values);
            }
            _ => {}
        }
    }

    fn render_group(self, view: &View<'_>, group: &GroupSample, out: &mut Samples<'_>) {
        match self {
            Source::Groups(render) => render(group, out),
            Source::Group(names, value) => out.add_known(&[(names.group, &group.id)], value(group)),
            Source::GroupTopic(names, value) => {
                for offsets in group.offsets.chunk_by(|a, b| a.topic == b.topic) {
                    out.add_known(&[(names.group, &group.id), (names.topic, &offsets[0].topic)], value(view, offsets));
                }
            }
            Source::GroupTopics(names, values) => {
                for (offsets, value) in group.offsets.chunk_by(|a, b| a.topic == b.topic).zip(values(view, group)) {
                    out.add_known(&[(names.group, &group.id), (names.topic, &offsets[0].topic)], value);
                }
            }
            Source::GroupPartition(names, value) => {
                for offsets in reported_topics(group) {
                    let mut values = positions::values(offsets, value);
                    let labels = [(names.group, &*group.id), (names.topic, &offsets[0].topic)];
                    out.add_indexed(&labels, names.partition, &mut values);
                }
            }
            Source::GroupSum(names, value) => {
                for offsets in reported_topics(group) {
                    let labels = [(names.group, &*group.id), (names.topic, &offsets[0].topic)];
                    out.add_known(&labels, positions::sum(offsets, value));
                }
            }
            _ => {}
        }
    }
}

/// Returns the offsets of each topic that has series under the exporters' names.
fn reported_topics(group: &GroupSample) -> impl Iterator<Item = &[GroupOffset]> {
    let is_committing = positions::is_committing(&group.offsets);
    let topics = group.offsets.chunk_by(|a, b| a.topic == b.topic);
    topics.filter(move |offsets| positions::is_reported(offsets, is_committing))
}
