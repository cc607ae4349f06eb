//! Describes a group's state and history: what a rebalance is waiting for, and why members leave. Pure.

use std::collections::BTreeMap;

use serde::Serialize;

use super::rebalances::{Departure, LeaveReason, StoredMember, Timeline};
use super::{TopicDeliveries, TopicLag};
use crate::groups::{Deliveries, DescribedGroup, Member};
use logbus_model::SortRows;
use logbus_model::format::millis;
use logbus_model::plural;

/// Maximum number of members that a sentence names.
const MAX_NAMED: usize = 3;

/// One observation about a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Observation {
    /// The subject, such as `state`, `waiting`, `rebalances`, `members-leave`, `lag`, `deliveries` or `cause`.
    pub kind: &'static str,
    /// The observation, as whole sentences.
    pub text: String,
}

impl Observation {
    /// Creates an observation.
    pub const fn new(kind: &'static str, text: String) -> Observation {
        Observation { kind, text }
    }
}

fn label(client_id: &str, id: &str, host: &str) -> String {
    match (client_id, host.trim_start_matches('/')) {
        ("", _) => id.to_owned(),
        (client_id, host) => format!("{client_id} ({host})"),
    }
}

fn name(member: &Member) -> String {
    label(member.instance_id.as_ref().unwrap_or(&member.client_id), &member.id, &member.host)
}

fn list(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(MAX_NAMED);
    let named = names.take(MAX_NAMED).collect::<Vec<_>>().join(", ");
    if more == 0 { named } else { format!("{named} and {more} more") }
}

/// Returns the observations about a group. `timeline` is `None` if the offsets topic could not be read.
pub fn observations(group: &DescribedGroup, timeline: Option<&Timeline>, now_ms: i64) -> Vec<Observation> {
    let kind = group.kind.to_lowercase();
    let members = plural(group.members.len(), "member");
    let mut all = vec![Observation::new(
        "state",
        format!("Group {} is {} with {members} ({kind} protocol).", group.group, group.state),
    )];
    all.extend(waiting(group, timeline, now_ms).map(|text| Observation::new("waiting", text)));
    all.push(Observation::new("rebalances", rebalances(timeline, now_ms)));
    all.extend(timeline.into_iter().flat_map(departures).map(|text| Observation::new("members-leave", text)));
    all
}

/// Returns the observation about a topic, unless the group simply keeps up with it.
pub fn remark(row: &TopicLag) -> Option<Observation> {
    row.is_notable().then(|| Observation::new("lag", format!("Topic {}: {}.", row.topic, row.describe())))
}

/// Returns the observations about the deliveries of a share group.
pub fn deliveries(topics: &TopicDeliveries) -> Vec<Observation> {
    let describe = |((_, topic), deliveries): (&(String, String), &Option<Deliveries>)| {
        let text = match deliveries {
            None => format!("Topic {topic}: its leaders do not report the records in flight."),
            Some(known) if known.redelivered == 0 => format!("Topic {topic}: {known}."),
            Some(known) => format!(
                "Topic {topic}: {known}. A record is delivered again when a consumer releases it, closes, or keeps it \
                 for longer than share.record.lock.duration.ms."
            ),
        };
        Observation::new("deliveries", text)
    };
    topics.iter().map(describe).collect()
}

/// Describes what the current rebalance is waiting for.
fn waiting(group: &DescribedGroup, timeline: Option<&Timeline>, now_ms: i64) -> Option<String> {
    Some(match group.state.as_str() {
        "PreparingRebalance" => waiting_for_joins(group, timeline, now_ms),
        "CompletingRebalance" => {
            "All members have joined. The group is waiting for its leader to send the assignment.".into()
        }
        "Assigning" => "The group is waiting for the coordinator to compute a new assignment.".into(),
        "NotReady" => {
            "The group is waiting for its topics: a source topic is missing, or internal topics are being created."
                .into()
        }
        "Reconciling" => {
            let behind: Vec<_> = group.members.iter().filter(|member| member.epoch < group.assignment_epoch).collect();
            if behind.is_empty() {
                return Some("Partitions were released, and their new owners get them at their next heartbeat.".into());
            }
            format!(
                "The new assignment is waiting for {}. A member gives up partitions only while it calls poll(). The other \
                 partitions are still consumed.",
                list(behind.into_iter().map(name))
            )
        }
        _ => return None,
    })
}

/// The coordinator does not report who has rejoined. New members have, and so has any that it would have expired.
fn waiting_for_joins(group: &DescribedGroup, timeline: Option<&Timeline>, now_ms: i64) -> String {
    let stored = |member: &Member| timeline?.members.get(&member.id);
    let mut old: Vec<(&Member, &StoredMember)> = group.members.iter().filter_map(|m| Some((m, stored(m)?))).collect();
    old.sort_rows_by_key(|(_, stored)| stored.last_active_ms);
    let Some(timeout) = old.iter().filter_map(|(_, stored)| stored.rebalance_timeout_ms).max() else {
        return "The group is waiting for all members to join, which each does when it next calls poll().".into();
    };
    let silent = |(member, stored): (&Member, &StoredMember)| {
        format!("{} {} ago", name(member), millis(now_ms - stored.last_active_ms.unwrap_or(now_ms)))
    };
    format!(
        "The group is waiting up to {} for its {} to rejoin, which each does when it next calls poll(). Last active, \
         longest first: {}.",
        millis(timeout),
        plural(old.len(), "earlier member"),
        list(old.into_iter().map(silent))
    )
}

fn rebalances(timeline: Option<&Timeline>, now_ms: i64) -> String {
    let Some(timeline) = timeline else {
        return "Its earlier rebalances are unknown, because __consumer_offsets could not be read.".into();
    };
    let all = &timeline.rebalances;
    let (Some(first), Some(last)) = (all.first(), all.last()) else {
        return format!("It has not rebalanced in the last {}.", millis(now_ms - timeline.covered_from_ms));
    };
    let causes = [
        (all.iter().map(|each| each.joined.len()).sum(), "join"),
        (all.iter().map(|each| each.left.len()).sum(), "departure"),
        (
            all.iter().filter(|each| each.is_complete && each.joined.is_empty() && each.left.is_empty()).count(),
            "other cause",
        ),
    ];
    let causes: Vec<_> =
        causes.into_iter().filter(|(count, _)| *count > 0).map(|(count, what)| plural(count, what)).collect();
    let causes = if causes.is_empty() { String::new() } else { format!(" ({})", causes.join(", ")) };
    match all.len() {
        1 => format!("It rebalanced once, {} ago{causes}.", millis(now_ms - last.time_ms)),
        count => format!(
            "It rebalanced {count} times in {}{causes}, most recently {} ago.",
            millis(now_ms - first.time_ms),
            millis(now_ms - last.time_ms)
        ),
    }
}

/// Describes the clients that left most often, each with its most common reason.
fn departures(timeline: &Timeline) -> Vec<String> {
    let mut by_cause: BTreeMap<(String, LeaveReason), Vec<&Departure>> = BTreeMap::new();
    for departure in timeline.rebalances.iter().flat_map(|rebalance| &rebalance.left) {
        let StoredMember { client_id, id, host, .. } = &departure.member;
        by_cause.entry((label(client_id, id, host), departure.reason)).or_default().push(departure);
    }
    let mut by_cause: Vec<_> = by_cause.into_iter().collect();
    by_cause.sort_rows_by_key(|((_, reason), all)| (*reason >= LeaveReason::Closed, std::cmp::Reverse(all.len())));
    let describe = |((client, reason), all): ((String, LeaveReason), Vec<&Departure>)| {
        let last = all.last()?;
        let times = if all.len() == 1 { "once".to_owned() } else { format!("{} times", all.len()) };
        let setting = |ms: Option<i64>| ms.map(millis).unwrap_or_default();
        let inactive = setting(last.inactive_ms);
        let poll = setting(last.member.rebalance_timeout_ms);
        let session = setting(last.member.session_timeout_ms);
        let why = match reason {
            LeaveReason::PollTimeout => format!(
                ", after {inactive} without a commit. It probably does not call poll() within max.poll.interval.ms ({poll}): \
                 lower max.poll.records, or raise the interval"
            ),
            LeaveReason::SessionTimeout => format!(
                ", after {inactive} without a commit. It probably crashed, paused or lost its connection for \
                 session.timeout.ms ({session})"
            ),
            LeaveReason::EitherTimeout => format!(
                ", after {inactive} without a commit. That fits both max.poll.interval.ms ({poll}) and session.timeout.ms \
                 ({session}); its log shows which expired"
            ),
            LeaveReason::Closed => ", before any timeout could expire. It was closed, restarted or removed".to_owned(),
            LeaveReason::Unknown => "; the coordinator's log has the reason".to_owned(),
        };
        Some(format!("Member {client} left {times}{why}."))
    };
    by_cause.into_iter().take(MAX_NAMED).filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reconciling(epochs: &[i32]) -> String {
        let member = |(n, epoch): (usize, &i32)| Member {
            id: format!("m{n}"),
            instance_id: None,
            client_id: format!("worker-{n}"),
            host: "/10.0.0.7".into(),
            subscribed: Vec::new(),
            assignment: Vec::new(),
            target: Vec::new(),
            epoch: Some(*epoch),
            upgraded: None,
        };
        let group = DescribedGroup {
            group: "g".into(),
            kind: "Consumer",
            state: "Reconciling".into(),
            protocol_type: "consumer".into(),
            assignor: "uniform".into(),
            coordinator: 1,
            coordinator_address: String::new(),
            group_epoch: Some(5),
            assignment_epoch: Some(5),
            members: epochs.iter().enumerate().map(member).collect(),
        };
        observations(&group, None, 0).into_iter().map(|each| each.text).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn a_reconciling_group_waits_for_the_members_with_an_old_epoch() {
        let text = reconciling(&[5, 4]);
        assert!(text.contains("waiting for worker-1 (10.0.0.7).") && !text.contains("worker-0"), "{text}");
        assert!(reconciling(&[5, 5]).contains("new owners"));
    }

    #[test]
    fn an_unreadable_offsets_topic_is_not_reported_as_no_rebalances() {
        assert!(reconciling(&[]).contains("earlier rebalances are unknown"));
    }
}
