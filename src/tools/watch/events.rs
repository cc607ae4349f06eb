//! Turns polls into events, for `top`, its recordings, the console and REST.
//!
//! A state is compared with the last one that was reported, and `debounce` decides when the difference is an event. A
//! failed poll is never evidence of a change.

mod configs;
mod debounce;
mod groups;
mod nodes;
mod partitions;
mod storage;
mod topics;

use std::collections::{HashMap, HashSet, VecDeque};

use serde::{Deserialize, Serialize};

pub(super) use self::topics::is_other_topic;
use super::inventory::Inventory;
use super::parts::Part;
use super::samples::TopicSample;
use super::snapshot::ClusterSnapshot;
use logbus_findings::connectors::health::Outage;
use logbus_findings::{Evaluation, GroupVerdict, Subject};

/// Maximum number of events kept.
const MAX_EVENTS: usize = 200;
/// Above this number, similar changes in one poll share one event.
const MAX_ALIKE: usize = 10;
/// Time for which a finding must last.
const PROBLEM_HOLD_MS: i64 = 4_000;
/// Time for which a finding must be absent. Verdicts use the rates of up to this long ago.
const RECOVERY_HOLD_MS: i64 = 30_000;

/// An event: a change that belongs in an incident timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When the change was observed, in milliseconds since the epoch.
    pub at: i64,
    /// The description.
    pub text: String,
    /// Whether the change is for the worse.
    pub bad: bool,
}

/// Appends an event, dropping the oldest if the log is full.
pub(super) fn append(log: &mut VecDeque<Incident>, incident: Incident) {
    log.push_back(incident);
    if log.len() > MAX_EVENTS {
        log.pop_front();
    }
}

/// The state that the events so far have reported.
#[derive(Clone, Debug, Default)]
pub(super) struct EventTracker {
    cluster: nodes::Reachability,
    /// By the name of the Connect cluster, if there are several.
    connect: HashMap<Option<String>, nodes::Reachability>,
    nodes: nodes::Nodes,
    topics: topics::Topics,
    groups: groups::Groups,
    storage: storage::Storage,
    last_event_at: i64,
}

/// The events of one poll, each with whether it is for the worse.
struct Batch {
    at: i64,
    events: Vec<(bool, String)>,
}

impl Batch {
    fn push(&mut self, bad: bool, text: String) {
        self.events.push((bad, text));
    }

    /// Adds events, each given with the name of its subject. If there are many, adds their count and `summary` instead.
    fn push_many(&mut self, bad: bool, summary: &str, events: Vec<(String, String)>) {
        if events.len() > MAX_ALIKE {
            let names = some_of(events.iter().map(|(name, _)| name.as_str()).collect());
            return self.push(bad, format!("{} {summary}: {names}", events.len()));
        }
        self.events.extend(events.into_iter().map(|(_, text)| (bad, text)));
    }
}

/// Lists the first few distinct names.
fn some_of(names: Vec<&str>) -> String {
    let names = Vec::from_iter(std::collections::BTreeSet::from_iter(names));
    match names.split_at_checked(3) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

impl ClusterSnapshot {
    /// Reports the changes after a poll was applied. `old_topics` are the topics that it replaced.
    pub(super) fn report_poll(&mut self, part: Part, old_topics: Option<&[TopicSample]>, at: i64) {
        self.report(at, |tracker, cluster, batch| match (part, cluster.seen.failing(part)) {
            (Part::Brokers, None) => {
                tracker.cluster.update("cluster", None, batch);
                tracker.nodes.update(&cluster.snapshot, batch);
            }
            (Part::Brokers, Some(_)) => {
                tracker.nodes.interrupt();
                if let Some(since) = cluster.seen.unreachable_since() {
                    tracker.cluster.update("cluster", Some(format!("cluster unreachable: {}", since.why)), batch);
                }
            }
            (Part::Groups, None) => tracker.groups.update_members(&cluster.snapshot.groups, batch),
            (Part::Ends, None) => {
                let new = cluster.history.rewinds.current(at).filter(|(confirmed, _)| *confirmed == at);
                let events =
                    new.map(|(_, rewind)| rewind.finding()).map(|found| (found.id.subject.to_string(), found.cause));
                batch.push_many(true, "end offsets went backward", events.collect());
            }
            (Part::Groups, Some(_)) => tracker.groups.interrupt(),
            _ => old_topics.into_iter().for_each(|old| tracker.topics.update(old, cluster, batch)),
        });
    }

    /// Reports the changes from the last inventory to a new one.
    pub(super) fn report_inventory(&mut self, new: &Inventory, at: i64) {
        self.report(at, |tracker, cluster, batch| {
            cluster.history.inventory.iter().for_each(|old| configs::report(old, new, batch));
            tracker.topics.resolve(|name| new.absent.get(name).copied(), batch);
        });
    }

    /// Reports the problems that began or ended. `verdicts` are those that were evaluated.
    pub(super) fn report_findings(&mut self, evaluation: &Evaluation, verdicts: &[GroupVerdict]) {
        let lasting = evaluation.findings.iter().filter(|finding| !finding.is_current);
        let lasting: HashSet<&Subject> = lasting.map(|finding| &finding.id.subject).collect();
        // A group has not recovered while its finding lasts.
        let is_decided = |verdict: &&GroupVerdict| {
            lasting.is_empty()
                || !verdict.findings.is_empty()
                || !lasting.contains(&Subject::Group(verdict.group.clone()))
        };

        self.report(self.now, |tracker, cluster, batch| {
            if cluster.seen.failing(Part::Groups).is_none() {
                tracker.groups.update_problems(verdicts.iter().filter(is_decided), batch);
            }
            tracker.storage.update(evaluation, batch);
        });
    }

    /// Reports whether a Connect cluster is reachable, and the changes to its connectors.
    pub(super) fn report_connect(&mut self, name: Option<&str>, changes: Vec<(bool, String)>, at: i64) {
        self.report(at, |tracker, cluster, batch| {
            let mut states = cluster.connectors().into_iter().flat_map(|state| state.by_cluster());
            if let Some((_, state)) = states.find(|(each, state)| *each == name && state.polled_at.is_some()) {
                let service = name.map_or("Kafka Connect".to_owned(), |name| format!("Connect cluster {name}"));
                let name = name.map(str::to_owned);
                let outage =
                    state.failing.clone().map(|since| Outage { connect_cluster: name.clone(), why: since.why }.text());
                tracker.connect.entry(name).or_default().update(&service, outage, batch);
            }
            batch.events.extend(changes);
        });
    }

    /// Like [`ClusterSnapshot::note`], but never dates the event before an earlier one.
    pub fn report_note(&mut self, text: String, at: i64) {
        self.report(at, |_, _, batch| batch.push(false, text));
    }

    fn report(&mut self, at: i64, find: impl FnOnce(&mut EventTracker, &ClusterSnapshot, &mut Batch)) {
        let mut tracker = std::mem::take(&mut self.history.events);
        let mut batch = Batch { at, events: Vec::new() };
        find(&mut tracker, self, &mut batch);
        // Event streams resume from a time, and concurrent polls may be applied out of order.
        let at = at.max(tracker.last_event_at);
        for (bad, text) in batch.events {
            tracker.last_event_at = at;
            self.note(Incident { at, text, bad });
        }
        self.history.events = tracker;
    }
}

#[cfg(test)]
mod tests;
