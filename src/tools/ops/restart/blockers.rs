//! Groups the reasons against a restart by their cause, and by the brokers that are out of sync.

use std::collections::{BTreeMap, HashMap};

use super::Reason;
use crate::topics::DescribedTopic;
use logbus_model::{SortRows as _, plural};

/// Number of partitions that a blocker names.
const MAX_NAMED: usize = 3;

/// One cause that blocks a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Blocker {
    /// One line for people.
    pub text: String,
    /// Whether it also applies when the cluster is healthy, so that waiting does not help.
    pub is_permanent: bool,
}

impl Blocker {
    /// Creates a blocker that may go away by itself.
    pub const fn transient(text: String) -> Blocker {
        Blocker { text, is_permanent: false }
    }
}

/// Groups `reasons`. `voters` is the size of the metadata quorum.
pub(super) fn group(reasons: &[Reason], topics: &[DescribedTopic], voters: usize) -> Vec<Blocker> {
    let partitions = topics.iter().flat_map(|t| t.partitions.iter().map(move |p| ((&t.name, p.partition), p)));
    let partitions: HashMap<_, _> = partitions.collect();
    let mut blockers = Vec::new();
    let mut groups: BTreeMap<(String, bool), Vec<String>> = BTreeMap::new();
    for reason in reasons {
        let (topic, partition, effect, is_permanent) = match reason {
            Reason::Unanswered { who } => {
                blockers.push(Blocker::transient(who.clone()));
                continue;
            }
            Reason::QuorumMajority { left, needed } => {
                let text = format!("the metadata quorum needs {}, and would have {left}", plural(needed, "voter"));
                blockers.push(Blocker { text, is_permanent: left + 1 == voters });
                continue;
            }
            Reason::OnlyReplica { topic, partition } => {
                (topic, partition, "would be offline (this is the only replica)".to_owned(), true)
            }
            Reason::LastInSync { topic, partition, out } => {
                (topic, partition, format!("would be offline ({})", out_of_sync(out.clone())), false)
            }
            Reason::UnderMinIsr { topic, partition, min_isr, left, replicas } => {
                let described = partitions.get(&(topic, *partition)).into_iter();
                let out = described.flat_map(|p| p.replicas.iter().copied().filter(|id| !p.isr.contains(id)));
                let effect = format!("would fall below min ISR {min_isr} ({})", out_of_sync(out.collect()));
                (topic, partition, effect, left + 1 == *replicas)
            }
            Reason::Reassignment { topic, partition } => {
                (topic, partition, "must finish a reassignment".to_owned(), false)
            }
        };
        groups.entry((effect, is_permanent)).or_default().push(format!("{topic}-{partition}"));
    }
    blockers.extend(groups.into_iter().map(|((effect, is_permanent), mut names)| {
        names.sort_rows_by_key(|name| name.starts_with("__"));
        let count = names.len();
        names.truncate(MAX_NAMED);
        let more = if count > MAX_NAMED { format!(" and {} more", count - MAX_NAMED) } else { String::new() };
        Blocker { text: format!("{} {effect}: {}{more}", plural(count, "partition"), names.join(", ")), is_permanent }
    }));
    blockers
}

fn out_of_sync(mut brokers: Vec<i32>) -> String {
    brokers.sort_rows();
    let ids: Vec<String> = brokers.iter().map(ToString::to_string).collect();
    match ids.as_slice() {
        [] => "there is no spare replica".to_owned(),
        [id] => format!("broker {id} is out of sync"),
        ids => format!("brokers {} are out of sync", ids.join(",")),
    }
}
