//! Attributes the out-of-sync replicas of running brokers to what they share: a leader, a follower or one link.
//!
//! A link is the replication from one leader to one follower. The broker with the most broken links explains them, until
//! none is left. Replicas that are in sync elsewhere prove nothing, because an idle partition keeps its ISR without a
//! single fetch.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{Investigation, UnhealthyPartition, demotion, effects, named_brokers};
use crate::{Evidence, Finding, Fix, Impact, Kind, Next, Severity, Subject};
use logbus_model::{CollectRows as _, SuggestedCommand, format};
use logbus_ops::health::addresses::BrokenAddress;
use logbus_ops::health::replication::{Listener, STALL_TIME, Throttle};

/// Below this rate in bytes per second, the pause after one full fetch response can look like a stall.
const MIN_STEADY_RATE: u64 = 10 << 20;
/// A suggested rate is this multiple of the current one, and at least [`MIN_STEADY_RATE`].
const RATE_FACTOR: u64 = 10;

/// The evidence of out-of-sync replicas on running brokers.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Replication {
    /// The effects.
    pub impact: Impact,
    /// The leaders of the partitions.
    pub leaders: Vec<i32>,
    /// The brokers whose replicas are out of sync.
    pub followers: Vec<i32>,
    /// Why they are out of sync.
    pub reason: Reason,
}

/// The reason why the replicas of a link are out of sync. The first one that applies describes a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    /// Their broker stays out of the ISRs, because it was far slower than its peers.
    Demoted,
    /// Their end offsets do not advance.
    NotFetching,
    /// A replication throttle applies to them.
    Throttled,
    /// Their end offsets advance.
    Fetching,
    /// Their progress has not been measured.
    Unknown,
}

/// Returns one finding for each broker that explains some replicas. All brokers of `partitions` are running.
pub fn evaluate(partitions: &[UnhealthyPartition], investigation: &Investigation) -> Vec<Finding> {
    let blocked = blocked_leaders(partitions, investigation);

    let mut by_leader: BTreeMap<i32, Attributed> = BTreeMap::new();
    let mut by_follower: BTreeMap<i32, Attributed> = BTreeMap::new();
    for partition in partitions {
        let blocked_leader = partition.leader.filter(|leader| blocked.contains(leader));
        let is_cut_off = |id: &i32| blocked_leader.is_some() && investigation.replication.demotion(*id).is_none();
        let (cut_off, others): (Vec<i32>, Vec<i32>) = partition.out.iter().copied().partition(is_cut_off);

        if let Some(leader) = blocked_leader.filter(|_| !cut_off.is_empty()) {
            by_leader.entry(leader).or_default().add(partition, &cut_off);
        }
        for id in others {
            by_follower.entry(id).or_default().add(partition, &[id]);
        }
    }

    let of_leaders = by_leader.iter().map(|(id, attributed)| blocked_leader(*id, attributed, investigation));
    let of_followers = by_follower.iter().map(|(id, attributed)| lagging_follower(*id, attributed, investigation));
    of_leaders.chain(of_followers).collect()
}

fn reason_of(leader: i32, follower: i32, investigation: &Investigation) -> Reason {
    let Some(link) = investigation.replication.link(leader, follower) else { return Reason::Unknown };
    match (&link.throttle, link.is_advancing) {
        (Some(throttle), Some(false)) if throttle.rate >= MIN_STEADY_RATE => Reason::NotFetching,
        (Some(_), _) => Reason::Throttled,
        (None, Some(false)) => Reason::NotFetching,
        (None, Some(true)) => Reason::Fetching,
        (None, None) => Reason::Unknown,
    }
}

/// Returns the leaders that explain more broken links than any follower does.
fn blocked_leaders(partitions: &[UnhealthyPartition], investigation: &Investigation) -> BTreeSet<i32> {
    let mut links = BTreeSet::new();
    // By leader, the partitions without an in-sync follower minus those with one.
    let mut isolation: BTreeMap<i32, isize> = BTreeMap::new();
    for partition in partitions {
        let Some(leader) = partition.leader else { continue };
        let followers = partition.out.iter().filter(|id| investigation.replication.demotion(**id).is_none());
        links.extend(followers.map(|follower| (leader, *follower)));
        *isolation.entry(leader).or_default() += if partition.in_sync > 1 { -1 } else { 1 };
    }

    // A leader that serves some follower is not blocked.
    let mut suspects = isolation.into_iter().filter(|(_, balance)| *balance > 0).map(|(leader, _)| leader).to_set();
    for (leader, follower) in &links {
        if matches!(reason_of(*leader, *follower, investigation), Reason::Fetching | Reason::Throttled) {
            suspects.remove(leader);
        }
    }

    let mut blocked = BTreeSet::new();
    loop {
        let leaders = links.iter().map(|(leader, _)| *leader).filter(|leader| suspects.contains(leader));
        let Some((leader, leader_links)) = most_frequent(leaders) else { return blocked };
        let Some((follower, follower_links)) = most_frequent(links.iter().map(|(_, follower)| *follower)) else {
            return blocked;
        };

        if leader_links > follower_links {
            blocked.insert(leader);
            links.retain(|(each, _)| *each != leader);
        } else {
            links.retain(|(_, each)| *each != follower);
        }
    }
}

fn most_frequent(brokers: impl Iterator<Item = i32>) -> Option<(i32, usize)> {
    let mut counts: BTreeMap<i32, usize> = BTreeMap::new();
    for broker in brokers {
        *counts.entry(broker).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(_, count)| *count)
}

/// The replicas that one broker explains.
#[derive(Default)]
struct Attributed {
    impact: Impact,
    leaders: BTreeSet<i32>,
    followers: BTreeSet<i32>,
}

impl Attributed {
    fn add(&mut self, partition: &UnhealthyPartition, followers: &[i32]) {
        partition.add_to(&mut self.impact, followers.len());
        self.leaders.extend(partition.leader);
        self.followers.extend(followers);
    }

    fn finding(&self, kind: Kind, broker: i32, reason: Reason, cause: String, next: Next) -> Finding {
        let mut effects = effects(self.impact, "out of sync");
        if reason == Reason::NotFetching {
            effects.push(format!("no end offset advanced in {}", format::duration(STALL_TIME)));
        }

        let evidence = Evidence::Replication(Replication {
            impact: self.impact,
            leaders: Vec::from_iter(self.leaders.iter().copied()),
            followers: Vec::from_iter(self.followers.iter().copied()),
            reason,
        });
        Finding { effects, evidence, ..Finding::new(kind, Subject::Broker(broker), Severity::Fail, cause, next) }
    }
}

fn blocked_leader(leader: i32, attributed: &Attributed, investigation: &Investigation) -> Finding {
    let reasons = attributed.followers.iter().map(|follower| reason_of(leader, *follower, investigation));
    let reason = reasons.min().unwrap_or(Reason::Unknown);
    let followers = named_brokers(&attributed.followers);
    let listener = investigation.replication.listener(leader);

    let cause = match reason {
        Reason::NotFetching => format!("{followers} cannot fetch from broker {leader}{}", at(listener)),
        _ => format!("broker {leader} has lost its followers, {followers}"),
    };
    let next = repair_leader(leader, investigation).unwrap_or_else(|| {
        let repair = Next::from(format!("repair the replication listener of broker {leader}, or the network to it; "))
            .then(doctor())
            .then(" on a follower shows the error");
        // Followers that have just restarted look the same until their progress is measured.
        if reason != Reason::NotFetching {
            return repair;
        }
        repair
            .then(format!("; or stop broker {leader} if "))
            .then(SuggestedCommand::new("brokers can-restart").arg(leader))
            .then(" agrees, so that its followers take over")
    });
    attributed.finding(Kind::ReplicationBlocked, leader, reason, cause, next)
}

fn lagging_follower(follower: i32, attributed: &Attributed, investigation: &Investigation) -> Finding {
    if let Some(demoted) = investigation.replication.demotion(follower) {
        let cause = demotion::cause(demoted);
        return attributed.finding(
            Kind::ReplicasLagging,
            follower,
            Reason::Demoted,
            cause,
            demotion::next(demoted).into(),
        );
    }

    let reason_at = |leader: &i32| reason_of(*leader, follower, investigation);
    let reason = attributed.leaders.iter().map(reason_at).min().unwrap_or(Reason::Unknown);
    let leaders = attributed.leaders.iter().copied().filter(|leader| reason_at(leader) == reason).to_set();

    let links = leaders.iter().filter_map(|leader| investigation.replication.link(*leader, follower));
    let (cause, next) = match links.filter_map(|link| link.throttle.as_ref()).min() {
        _ if reason == Reason::NotFetching => not_fetching(follower, &leaders, investigation),
        Some(throttle) => throttled(follower, throttle, investigation.replication.is_reassigning),
        None => lagging(follower, &leaders, reason),
    };
    attributed.finding(Kind::ReplicasLagging, follower, reason, cause, next)
}

/// Returns the cause and the next step, as the two functions below do.
fn not_fetching(follower: i32, leaders: &BTreeSet<i32>, investigation: &Investigation) -> (String, Next) {
    let listeners = Vec::from_iter(leaders.iter().filter_map(|leader| investigation.replication.listener(*leader)));
    let expired = listeners.iter().copied().find(|listener| listener.expired_certificate.is_some());
    let shown = expired.or_else(|| listeners.first().copied().filter(|_| leaders.len() == 1));

    let cause = format!("broker {follower} is not fetching from {}{}", named_brokers(leaders), at(shown));
    let next = leaders.iter().find_map(|leader| repair_leader(*leader, investigation)).unwrap_or_else(|| {
        Next::from(format!("restore the connection from broker {follower} to {}; ", named_brokers(leaders)))
            .then(doctor())
            .then(format!(" on broker {follower} shows the error; "))
            .then(format!("if that passes, the log of broker {follower} says why it has stopped"))
    });
    (cause, next)
}

fn throttled(follower: i32, throttle: &Throttle, is_reassigning: bool) -> (String, Next) {
    let Throttle { rate, broker, topic } = throttle;
    let cause = format!(
        "broker {follower} is lagging, and the replication of {topic} is throttled to {} on broker {broker}",
        format::byte_rate(*rate as f64)
    );

    let next = if is_reassigning {
        Fix::SetThrottle { rate: rate.saturating_mul(RATE_FACTOR).max(MIN_STEADY_RATE) }.into()
    } else {
        Fix::ClearThrottles { topics: Vec::new() }.into()
    };
    (cause, next)
}

fn lagging(follower: i32, leaders: &BTreeSet<i32>, reason: Reason) -> (String, Next) {
    let state = if reason == Reason::Fetching { "fetching" } else { "reachable" };
    let behind = if leaders.is_empty() { String::new() } else { format!(" behind {}", named_brokers(leaders)) };

    let cause = format!("broker {follower} is {state} but lagging{behind}");
    let next = Next::from(format!("wait for broker {follower} to catch up; if its lag in "))
        .then(SuggestedCommand::new("isr"))
        .then(" grows, check its disk and network, or raise num.replica.fetchers");
    (cause, next)
}

/// Returns what to change on a leader that is known to keep its followers from connecting.
fn repair_leader(leader: i32, investigation: &Investigation) -> Option<Next> {
    if investigation.address_of(leader).is_some_and(BrokenAddress::is_wrong) {
        return Some(format!("correct advertised.listeners of broker {leader}, and restart it").into());
    }

    // Brokers often share a certificate, so one step names all of them.
    let expired = investigation.replication.listeners.iter().filter(|each| each.expired_certificate.is_some());
    let expired = expired.map(|listener| listener.broker).to_set();
    expired
        .contains(&leader)
        .then(|| format!("renew the certificate of the replication listener on {}", named_brokers(&expired)).into())
}

fn doctor() -> SuggestedCommand {
    SuggestedCommand::new("doctor").option("--node", "server.properties")
}

fn at(listener: Option<&Listener>) -> String {
    match listener {
        Some(Listener { endpoint, expired_certificate: Some(expiry), .. }) => format!("; at {endpoint}, {expiry}"),
        Some(Listener { endpoint, .. }) => format!(" at {endpoint}"),
        None => String::new(),
    }
}

#[cfg(test)]
mod tests;
