//! Derives the tasks and the partition counts of the internal topics from a topology and the topics that exist. Kafka
//! calls this configuring the topology.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::super::modern::GroupError;
use super::StatusCode;
use super::sizing::Sizing;
use super::topology::{Topology, inputs, internal_topics, invalid};
use logbus_model::CollectRows as _;
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use logbus_wire::messages::streams_group_heartbeat::Status;
use logbus_wire::records::streams_group::{Subtopology, TopicInfo};

/// The maximum number of tasks in a group. One member may get all of them, and its assignment is one record.
pub(super) const MAX_TASKS: usize = 100_000;

/// Partition counts by topic name.
type Counts<'a> = BTreeMap<&'a str, i32>;

/// The tasks of one subtopology.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TaskRange {
    pub(super) count: i32,
    /// Whether the tasks have changelogs, and so can have standby copies.
    pub(super) is_stateful: bool,
}

/// The tasks of a topology, by subtopology ID.
pub(super) type TaskRanges = BTreeMap<Arc<str>, TaskRange>;

/// The result of configuring a topology.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Layout {
    /// All topics exist and have the right number of partitions.
    Ready(TaskRanges),
    /// No tasks can be assigned, for the reason in the status.
    NotReady { status: Status, topics_to_create: Vec<CreatableTopic> },
}

impl Layout {
    /// Configures a topology. `existing` returns the partition count of a topic that exists.
    pub(super) fn new(topology: &Topology, existing: impl Fn(&str) -> Option<i32>) -> Result<Layout, GroupError> {
        let layout = Layout::sized(Sizing::Kafka, topology, &existing)?;
        if !layout.is_mispartitioned() {
            return Ok(layout);
        }
        let other = Layout::sized(Sizing::UpstreamFirst, topology, &existing)?;
        Ok(if other.is_mispartitioned() { layout } else { other })
    }

    fn is_mispartitioned(&self) -> bool {
        matches!(self, Layout::NotReady { status, .. } if status.status_code == StatusCode::IncorrectlyPartitionedTopics as i8)
    }

    fn sized(
        sizing: Sizing,
        topology: &Topology,
        existing: &dyn Fn(&str) -> Option<i32>,
    ) -> Result<Layout, GroupError> {
        let subs = topology.subtopologies();
        let sources = subs.iter().flat_map(|sub| &sub.source_topics).map(String::as_str);
        let missing: BTreeSet<&str> = sources.filter(|topic| existing(topic).is_none()).to_set();
        if !missing.is_empty() {
            let detail = format!("Source topics {} are missing.", summarize(missing.into_iter()));
            return Ok(Layout::not_ready(StatusCode::MissingSourceTopics, detail));
        }
        let mispartitioned = |detail| Ok(Layout::not_ready(StatusCode::IncorrectlyPartitionedTopics, detail));

        let fixed = fixed_counts(subs);
        let ordered = sizing.order(subs);
        // Kafka applies the fixed counts of the whole topology to each copartition group that has no source topic.
        let imposed: BTreeSet<i32> = fixed.values().copied().filter(|_| sizing == Sizing::Kafka).to_set();
        let mut wanted = repartition_counts(sizing, &ordered, fixed.clone(), existing)?;
        let count = |wanted: &Counts<'_>, topic: &str| existing(topic).or_else(|| wanted.get(topic).copied());
        for (sources, repartitions) in copartition_groups(&ordered)? {
            let [sources, repartitions]: [Counts<'_>; 2] = [sources, repartitions]
                .map(|topics| topics.into_iter().filter_map(|topic| Some((topic, count(&wanted, topic)?))).to_map());
            match common_count(&sources, &repartitions, &fixed, &imposed) {
                Ok(common) => {
                    let flexible = repartitions.into_keys().filter(|topic| !fixed.contains_key(topic));
                    wanted.extend(flexible.map(|topic| (topic, common)));
                }
                Err(detail) => return mispartitioned(detail),
            }
        }

        let mut tasks = TaskRanges::new();
        for sub in ordered {
            let count = inputs(sub).filter_map(|topic| count(&wanted, topic)).max().unwrap_or(0);
            wanted.extend(sub.state_changelog_topics.iter().map(|topic| (topic.name.as_str(), count)));
            let range = TaskRange { count, is_stateful: !sub.state_changelog_topics.is_empty() };
            tasks.insert(sub.subtopology_id.as_str().into(), range);
        }

        let mut absent = BTreeMap::new();
        for topic in subs.iter().flat_map(internal_topics) {
            let name = topic.name.as_str();
            let expected = wanted.get(name).copied().unwrap_or(topic.partitions);
            match existing(name) {
                None => drop(absent.insert(name, creatable(topic, expected))),
                Some(found) if found == expected => {}
                Some(found) => {
                    return mispartitioned(format!(
                        "Existing topic {name} has different number of partitions: expected {expected}, found {found}"
                    ));
                }
            }
        }
        if !absent.is_empty() {
            let detail = format!("Internal topics are missing: {}", summarize(absent.keys().copied()));
            let status = StatusCode::MissingInternalTopics.with(detail);
            return Ok(Layout::NotReady { status, topics_to_create: absent.into_values().collect() });
        }
        match task_count(&tasks) {
            total if total > MAX_TASKS => {
                Err(invalid(format!("The topology has {total} tasks; the limit is {MAX_TASKS}.")))
            }
            _ => Ok(Layout::Ready(tasks)),
        }
    }

    fn not_ready(code: StatusCode, detail: String) -> Layout {
        Layout::NotReady { status: code.with(detail), topics_to_create: Vec::new() }
    }

    /// Returns the tasks if the topology is ready.
    pub(super) const fn tasks(&self) -> Option<&TaskRanges> {
        match self {
            Layout::Ready(tasks) => Some(tasks),
            Layout::NotReady { .. } => None,
        }
    }
}

/// Returns the total number of tasks.
pub(super) fn task_count(tasks: &TaskRanges) -> usize {
    tasks.values().map(|range| usize::try_from(range.count).unwrap_or(0)).sum()
}

/// Returns the repartition topics whose partition count the application has set.
fn fixed_counts(subs: &[Subtopology]) -> Counts<'_> {
    let topics = subs.iter().flat_map(|sub| &sub.repartition_source_topics);
    topics.filter(|topic| topic.partitions != 0).map(|topic| (topic.name.as_str(), topic.partitions)).to_map()
}

/// Adds the other repartition topics to `counts`. Each is as wide as the widest input of its writer that has a
/// count when the writer is visited.
fn repartition_counts<'a>(
    sizing: Sizing,
    subs: &[&'a Subtopology],
    mut counts: Counts<'a>,
    existing: impl Fn(&str) -> Option<i32>,
) -> Result<Counts<'a>, GroupError> {
    let width = |sub: &Subtopology, counts: &Counts<'_>| {
        let repartitions = sub.repartition_source_topics.iter().filter_map(|t| counts.get(t.name.as_str()).copied());
        repartitions.chain(sub.source_topics.iter().filter_map(|topic| existing(topic))).max()
    };
    let visit = |at, after| (sizing.pass(subs, at, after), at);
    let mut readers: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let mut ready = BTreeSet::new();
    for (at, sub) in subs.iter().enumerate() {
        if inputs(sub).next().is_none() {
            return Err(invalid(format!("No source topics found for subtopology {}", sub.subtopology_id)));
        }
        sub.repartition_source_topics.iter().for_each(|topic| readers.entry(&topic.name).or_default().push(at));
        ready.extend(width(sub, &counts).map(|_| visit(at, (0, 0))));
    }
    let mut is_visited = vec![false; subs.len()];
    while let Some(current @ (_, at)) = ready.pop_first() {
        is_visited[at] = true;
        let Some(width) = width(subs[at], &counts) else { continue };
        for sink in &subs[at].repartition_sink_topics {
            counts.entry(sink).or_insert(width);
            let downstream = readers.remove(sink.as_str()).into_iter().flatten();
            ready.extend(downstream.filter(|at| !is_visited[*at]).map(|at| visit(at, current)));
        }
    }
    let is_unresolved = |topic: &str| !counts.contains_key(topic);
    let failed = "Failed to compute number of partitions for all repartition topics";
    if subs.iter().flat_map(|sub| &sub.repartition_sink_topics).any(|topic| is_unresolved(topic)) {
        return Err(invalid(format!("{failed}. There may be loops in the topology that cannot be resolved.")));
    }
    if readers.into_keys().any(is_unresolved) {
        return Err(invalid(format!("{failed}, because a repartition source topic is never used as a sink topic.")));
    }
    Ok(counts)
}

/// Returns the source topics and the repartition topics of each copartition group.
fn copartition_groups<'s>(subs: &[&'s Subtopology]) -> Result<Vec<(Vec<&'s str>, Vec<&'s str>)>, GroupError> {
    fn select<'a, T>(list: &'a [T], indexes: &[i16], name: fn(&T) -> &str) -> Option<Vec<&'a str>> {
        indexes.iter().map(|index| list.get(usize::try_from(*index).ok()?).map(name)).collect()
    }
    let groups = subs.iter().flat_map(|sub| sub.copartition_groups.iter().map(move |group| (sub, group)));
    groups
        .map(|(sub, group)| {
            let sources = select(&sub.source_topics, &group.source_topics, String::as_str);
            let repartitions = select(&sub.repartition_source_topics, &group.repartition_source_topics, |t| &t.name);
            sources.zip(repartitions).ok_or_else(|| {
                let id = &sub.subtopology_id;
                invalid(format!("A copartition group of subtopology {id} has a topic index that is out of range."))
            })
        })
        .collect()
}

/// Returns the partition count for the repartition topics of a copartition group, or the reason why there is none.
fn common_count(
    sources: &Counts<'_>,
    repartitions: &Counts<'_>,
    fixed: &Counts<'_>,
    imposed: &BTreeSet<i32>,
) -> Result<i32, String> {
    let differ = |topics: &Counts<'_>| {
        let listed: Vec<String> = topics.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
        format!("Following topics do not have the same number of partitions: [{{{:.10000}}}]", listed.join(", "))
    };
    let mut pinned = repartitions.iter().filter(|(topic, _)| fixed.contains_key(*topic));
    if let Some(common) = sources.values().next() {
        if sources.values().any(|count| count != common) {
            return Err(differ(sources));
        }
        return pinned.find(|(_, count)| *count != common).map_or(Ok(*common), |(topic, count)| {
            Err(format!(
                "Number of partitions [{count}] of repartition topic [{topic}] doesn't match number of partitions \
                 [{common}] of the source topic."
            ))
        });
    }
    let mut required = pinned.map(|(_, count)| count).chain(imposed);
    match required.next() {
        Some(common) if required.all(|count| count == common) => Ok(*common),
        Some(_) => Err(differ(repartitions)),
        None => Ok(repartitions.values().copied().max().unwrap_or(0)),
    }
}

fn creatable(topic: &TopicInfo, num_partitions: i32) -> CreatableTopic {
    let configs = topic.topic_configs.iter();
    CreatableTopic {
        name: topic.name.clone(),
        num_partitions,
        replication_factor: if topic.replication_factor == 0 { -1 } else { topic.replication_factor },
        configs: configs.map(|c| CreatableTopicConfig { name: c.key.clone(), value: Some(c.value.clone()) }).collect(),
        ..CreatableTopic::default()
    }
}

/// Names the first three topics and counts the others.
fn summarize<'a>(topics: impl ExactSizeIterator<Item = &'a str>) -> String {
    let others = topics.len().saturating_sub(3);
    let named = topics.take(3).collect::<Vec<_>>().join(", ");
    if others == 0 { named } else { format!("{named} and {others} additional topics") }
}
