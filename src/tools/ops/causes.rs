//! Groups findings by root cause, because one failed broker otherwise shows up as hundreds of partition problems.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use super::evidence::{Evidence, Missing};
use super::quorum::Quorum;
use logbus_client::Liveness;
use logbus_model::plural;
use logbus_model::{CollectRows as _, SortRows as _};

/// An unavailable broker and its impact.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Cause {
    /// `node.id`.
    pub broker: i32,
    /// The problem: `is fenced` or `is unreachable (connection refused)`.
    pub what: String,
    /// The evidence that the broker is only unreachable, so that it has no effect on the cluster.
    #[serde(skip)]
    pub liveness: Option<Liveness>,
    /// Time of its last fetch from the quorum in milliseconds, if known.
    pub since_ms: Option<i64>,
    /// Number of replicas that it hosts.
    pub replicas: usize,
    /// Number of partitions that have no reachable leader as a result.
    pub offline: usize,
    /// Number of groups that consume topics with such partitions.
    pub groups: usize,
}

/// The placement of a partition.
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
    /// Creates the cause for a broker that does not respond. Its impact is not counted yet.
    pub fn unreachable(broker: i32, why: &str, liveness: Option<Liveness>) -> Cause {
        Cause { broker, what: format!("is unreachable ({why})"), liveness, ..Cause::default() }
    }

    /// Creates the cause for a fenced broker. Its impact is not counted yet.
    pub fn fenced(broker: i32) -> Cause {
        Cause { broker, what: "is fenced".to_owned(), ..Cause::default() }
    }

    /// Returns a phrase with the start of the outage, if that is known.
    pub fn since(&self) -> Option<String> {
        self.since_ms.map(|ms| format!("since {}", format_time(ms)))
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "broker {} {}", self.broker, self.what)?;
        if self.liveness.is_some() {
            return Ok(());
        }
        if let Some(since) = self.since() {
            write!(f, " {since}")?;
        }
        let mut effects = vec![format!("{} unavailable", plural(self.replicas, "replica"))];
        if self.offline > 0 {
            effects.push(format!("{} offline", plural(self.offline, "partition")));
        }
        if self.groups > 0 {
            effects.push(format!("{} stalled", plural(self.groups, "group")));
        }
        write!(f, ": {}", effects.join(", "))
    }
}

/// Returns the unavailable brokers, largest impact first.
pub(crate) fn find<'a>(
    evidence: &Evidence,
    fenced: &BTreeSet<i32>,
    quorum: Option<&Quorum>,
    partitions: impl Iterator<Item = Placed<'a>>,
) -> Vec<Cause> {
    let mut causes = Vec::from_iter(fenced.iter().copied().map(Cause::fenced));
    for missing in &evidence.missing {
        if let Missing::Broker { id, why, .. } = missing {
            causes.push(Cause::unreachable(*id, &why.to_string(), why.liveness));
        }
    }

    for cause in &mut causes {
        cause.since_ms = quorum.and_then(|quorum| last_fetch_ms(quorum, cause.broker));
    }
    with_impact(causes, partitions, &[])
}

/// Counts the impact of each broker, and returns the largest first. Of two causes for one broker, the later one is kept.
/// `readers` holds pairs of a group and a topic that it consumes.
pub fn with_impact<'a>(
    causes: Vec<Cause>,
    partitions: impl Iterator<Item = Placed<'a>>,
    readers: &[(&str, &str)],
) -> Vec<Cause> {
    if causes.is_empty() {
        return Vec::new();
    }

    let mut causes: BTreeMap<i32, Cause> = causes.into_iter().map(|cause| (cause.broker, cause)).to_map();
    let mut offline_topics: BTreeMap<i32, BTreeSet<&str>> = BTreeMap::new();
    for p in partitions {
        for id in p.replicas {
            let Some(cause) = causes.get_mut(id).filter(|cause| cause.liveness.is_none()) else { continue };
            cause.replicas += 1;
            if p.leader.is_none_or(|leader| leader == *id) {
                cause.offline += 1;
                offline_topics.entry(*id).or_default().insert(p.topic);
            }
        }
    }
    for (id, topics) in offline_topics {
        let stalled: BTreeSet<&str> =
            readers.iter().filter(|(_, topic)| topics.contains(topic)).map(|(group, _)| *group).to_set();
        if let Some(cause) = causes.get_mut(&id) {
            cause.groups = stalled.len();
        }
    }
    let mut found: Vec<Cause> = causes.into_values().collect();
    found.sort_rows_by_key(|cause| std::cmp::Reverse((cause.offline, cause.replicas)));
    found
}

fn format_time(ms: i64) -> String {
    jiff::Timestamp::from_millisecond(ms).map_or_else(|_| format!("@{ms}"), |at| at.strftime("%F %TZ").to_string())
}

fn last_fetch_ms(quorum: &Quorum, broker: i32) -> Option<i64> {
    quorum
        .voters
        .iter()
        .chain(&quorum.observers)
        .filter(|replica| replica.id == broker)
        .filter_map(|replica| replica.last_fetch)
        .max()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_one_finding_per_unavailable_broker() {
        let evidence = Evidence {
            controller: Some(1),
            missing: vec![Missing::Broker {
                id: 3,
                address: "c:1".into(),
                why: logbus_client::FailureReason::new("connection refused"),
                is_displaced: false,
            }],
        };
        let partitions = [
            Placed { topic: "a", replicas: &[1, 2, 3], leader: Some(1) },
            Placed { topic: "a", replicas: &[3], leader: None },
            Placed { topic: "b", replicas: &[3, 1], leader: Some(3) },
            Placed { topic: "c", replicas: &[2, 1], leader: Some(1) },
        ];
        let without_impact = |cause| Cause { replicas: 0, offline: 0, ..cause };
        let readers = [("g", "a"), ("g", "b"), ("h", "b"), ("i", "c")];
        let found = find(&evidence, &BTreeSet::from([2]), None, partitions.into_iter());
        let found =
            with_impact(Vec::from_iter(found.into_iter().map(without_impact)), partitions.into_iter(), &readers);
        let lines: Vec<String> = found.iter().map(ToString::to_string).collect();
        assert_eq!(
            lines,
            [
                "broker 3 is unreachable (connection refused): 3 replicas unavailable, 2 partitions offline, 2 \
                 groups stalled",
                "broker 2 is fenced: 2 replicas unavailable"
            ]
        );
    }
}
