//! The state of brokers and partitions, and what the rules about them share. Each unhealthy partition is counted as an
//! effect of its cause, so that one dead broker is one finding.

mod causes;
pub(crate) mod demotion;
#[cfg(test)]
pub(crate) mod fixtures;
pub(crate) mod outage;
pub mod replication;
mod storage;
pub(crate) mod unclean;

use std::collections::BTreeSet;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

pub(crate) use self::causes::Causes;
pub use self::outage::{DownBroker, OfflinePartition};
pub use self::replication::Replication;
pub use self::storage::Storage;
use crate::{Impact, Since, Snapshot};
use logbus_client::At;
use logbus_model::format::grouped;
use logbus_model::plural;
use logbus_ops::health::Inspection;
use logbus_ops::health::addresses::BrokenAddress;

const DAY_MS: i64 = 24 * 3600 * 1000;

/// A partition that is offline, under min ISR or under-replicated.
#[derive(Clone, Debug, Default)]
pub struct UnhealthyPartition {
    /// The topic and the index.
    pub at: At,
    /// Its leader, if it has one and that is known.
    pub leader: Option<i32>,
    /// The number of its in-sync replicas.
    pub in_sync: usize,
    /// The out-of-sync replicas. Without a leader, that is all of them.
    pub out: Vec<i32>,
    /// Whether it has no reachable leader.
    pub is_offline: bool,
    /// Whether it has too few in-sync replicas for `acks=all`.
    pub is_under_min_isr: bool,
}

impl UnhealthyPartition {
    /// Adds this partition, with some of its replicas, to the impact of a cause.
    fn add_to(&self, impact: &mut Impact, replicas: usize) {
        impact.replicas += replicas;
        impact.offline += usize::from(self.is_offline);
        impact.under_min_isr += usize::from(self.is_under_min_isr && !self.is_offline);
    }

    pub(crate) const fn is_under_replicated(&self) -> bool {
        !self.out.is_empty()
    }
}

/// What a survey has found out about the brokers and replicas that looked wrong. The rules also work without it.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Investigation {
    /// The advertised addresses that do not lead to their broker.
    pub addresses: Vec<BrokenAddress>,
    /// The progress and the throttles of lagging replicas.
    pub replication: logbus_ops::health::replication::Replication,
    /// The offline partitions that no broker can restore by returning, sorted.
    pub without_clean_leader: Vec<At>,
}

impl Investigation {
    pub(crate) fn of(inspection: &Inspection) -> Investigation {
        Investigation {
            addresses: inspection.broken_addresses.clone(),
            replication: inspection.replication.clone(),
            without_clean_leader: unclean::candidates(inspection),
        }
    }

    pub(crate) fn address_of(&self, broker: i32) -> Option<&BrokenAddress> {
        self.addresses.iter().find(|broken| broken.broker == broker)
    }
}

impl Snapshot {
    /// Returns that of the last survey, which is empty before the first.
    pub(crate) fn investigation(&self) -> &Investigation {
        static NONE: LazyLock<Investigation> = LazyLock::new(Investigation::default);
        self.survey.as_ref().map_or(&NONE, |survey| &survey.investigation)
    }
}

pub(crate) fn effects(impact: Impact, replica_state: &str) -> Vec<String> {
    effects_naming(impact, replica_state, "offline")
}

/// Does the same, with other words for the offline partitions.
pub(crate) fn effects_naming(impact: Impact, replica_state: &str, offline: &str) -> Vec<String> {
    let counts = [
        (impact.replicas, "replica", replica_state),
        (impact.offline, "partition", offline),
        (impact.under_min_isr, "partition", "under min ISR"),
        (impact.groups, "group", "stalled"),
    ];
    counts.into_iter().filter(|(n, ..)| *n > 0).map(|(n, noun, state)| format!("{} {state}", count(n, noun))).collect()
}

pub(crate) fn count(n: usize, noun: &str) -> String {
    plural(grouped(n as u64), noun)
}

/// Formats brokers as `broker 3` or `brokers 1, 2`.
pub(crate) fn named_brokers(ids: &BTreeSet<i32>) -> String {
    let noun = if ids.len() == 1 { "broker" } else { "brokers" };
    format!("{noun} {}", crate::reading::abbreviated_list(ids))
}

/// Appends a phrase such as `since 12:22:14Z`. It has the date too after a day.
pub(crate) fn with_since(text: &str, since: Option<Since>, now_ms: i64) -> String {
    let Some(Since { ms, or_earlier }) = since else { return text.to_owned() };

    let full = utc_seconds(ms);
    let time = match full.split_once('T') {
        Some((_, clock)) if now_ms.saturating_sub(ms) < DAY_MS => clock,
        _ => &full,
    };
    format!("{text} since {}{time}", if or_earlier { "before " } else { "" })
}

/// Formats a time in UTC, to the second.
pub(crate) fn utc_seconds(ms: i64) -> String {
    let text = logbus_text::times::rfc3339(ms);
    text.split_once('.').map_or_else(|| text.clone(), |(seconds, _)| format!("{seconds}Z"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_start_has_a_date_after_a_day() {
        let text = |or_earlier, age_ms| with_since("down", Some(Since { ms: 61_000, or_earlier }), 61_000 + age_ms);
        assert_eq!(text(false, 0), "down since 00:01:01Z");
        assert_eq!(text(false, DAY_MS), "down since 1970-01-01T00:01:01Z");
        assert_eq!(text(true, 0), "down since before 00:01:01Z");
    }

    #[test]
    fn recorded_investigations_of_both_formats_are_read() {
        let read = |json| serde_json::from_str::<Investigation>(json).unwrap().without_clean_leader;
        assert_eq!(read(r#"{"unclean_election": "logbus partitions elect t:0 --unclean --dry-run"}"#), []);
        assert_eq!(read(r#"{"without_clean_leader": [["t", 0]]}"#), [("t".to_owned(), 0)]);
    }
}
