//! One broker that is gone shows as hundreds of partitions: findings by their cause, with what it takes with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use super::evidence::{Evidence, Missing};
use super::quorum::Quorum;
use logbus_model::SortRows as _;

/// A broker that does not serve, and what follows from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// `node.id`.
    pub broker: i32,
    /// What is wrong with it: `is fenced`, `does not answer (connection refused)`.
    pub what: String,
    /// When the quorum heard of it last, in milliseconds, where it is known.
    pub since_ms: Option<i64>,
    /// Replicas that are on it.
    pub replicas: usize,
    /// Partitions that have no leader, or none that answers, because of it.
    pub offline: usize,
    /// Groups that read topics with such partitions.
    pub groups: usize,
}

/// A partition as far as it matters here.
#[derive(Clone, Copy, Debug)]
pub struct Placed<'a> {
    /// The topic.
    pub topic: &'a str,
    /// Its replicas.
    pub replicas: &'a [i32],
    /// Its leader.
    pub leader: Option<i32>,
}

impl Cause {
    /// The command that shows more.
    pub fn next(&self) -> String {
        format!("logbus brokers describe {}", self.broker)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} {}", self.broker, self.what)?;
        if let Some(since) = self.since_ms {
            write!(f, " since {}", at(since))?;
        }
        let many = |n: usize, one: &str| format!("{n} {one}{}", if n == 1 { "" } else { "s" });
        let mut effects = vec![format!("{} out", many(self.replicas, "replica"))];
        if self.offline > 0 {
            effects.push(format!("{} offline", many(self.offline, "partition")));
        }
        if self.groups > 0 {
            effects.push(format!(
                "{} {}",
                many(self.groups, "group"),
                if self.groups == 1 { "stands" } else { "stand" }
            ));
        }
        write!(f, ": {}", effects.join(", "))
    }
}

/// The brokers that do not serve, those with the most behind them first. `readers` are groups and the topics they read.
pub fn find<'a>(
    evidence: &Evidence,
    fenced: &BTreeSet<i32>,
    quorum: Option<&Quorum>,
    partitions: impl Iterator<Item = Placed<'a>>,
    readers: &[(&str, &str)],
) -> Vec<Cause> {
    let mut causes: BTreeMap<i32, Cause> = BTreeMap::new();
    let mut add = |broker: i32, what: String| {
        let since_ms = quorum.and_then(|quorum| last_heard(quorum, broker));
        causes.entry(broker).or_insert(Cause { broker, what, since_ms, ..Cause::default() });
    };
    for missing in &evidence.missing {
        if let Missing::Broker { id, why, .. } = missing {
            add(*id, format!("does not answer ({why})"));
        }
    }
    fenced.iter().for_each(|id| add(*id, "is fenced".to_owned()));
    if causes.is_empty() {
        return Vec::new();
    }
    let mut dark: BTreeMap<i32, BTreeSet<&str>> = BTreeMap::new();
    for p in partitions {
        for id in p.replicas {
            let Some(cause) = causes.get_mut(id) else { continue };
            cause.replicas += 1;
            if p.leader.is_none_or(|leader| leader == *id) {
                cause.offline += 1;
                dark.entry(*id).or_default().insert(p.topic);
            }
        }
    }
    for (id, topics) in dark {
        let standing: BTreeSet<&str> =
            readers.iter().filter(|(_, topic)| topics.contains(topic)).map(|(group, _)| *group).collect();
        if let Some(cause) = causes.get_mut(&id) {
            cause.groups = standing.len();
        }
    }
    let mut found: Vec<Cause> = causes.into_values().collect();
    found.sort_rows_by_key(|cause| std::cmp::Reverse((cause.offline, cause.replicas)));
    found
}

fn at(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| format!("@{ms}"), |at| at.strftime("%F %TZ").to_string())
}

fn last_heard(quorum: &Quorum, broker: i32) -> Option<i64> {
    quorum.voters.iter().chain(&quorum.observers).find(|replica| replica.id == broker)?.last_fetch
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_broker_that_is_gone_is_one_finding() {
        let evidence = Evidence {
            controller: Some(1),
            missing: vec![Missing::Broker { id: 3, address: "c:1".into(), why: "connection refused".into() }],
        };
        let partitions = [
            Placed { topic: "a", replicas: &[1, 2, 3], leader: Some(1) },
            Placed { topic: "a", replicas: &[3], leader: None },
            Placed { topic: "b", replicas: &[3, 1], leader: Some(3) },
            Placed { topic: "c", replicas: &[2, 1], leader: Some(1) },
        ];
        let readers = [("g", "a"), ("g", "b"), ("h", "b"), ("i", "c")];
        let found = find(&evidence, &BTreeSet::from([2]), None, partitions.into_iter(), &readers);
        let told: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            told,
            [
                "broker 3 does not answer (connection refused): 3 replicas out, 2 partitions offline, 2 groups stand",
                "broker 2 is fenced: 2 replicas out"
            ]
        );
    }
}
