//! Infers the cause of a partition change, from the broker records of the same event or from the change itself.
//!
//! `state` calls it for each change.

use std::collections::BTreeMap;

use super::state::{Broker, Partition, ids};
use logbus_wire::records::metadata::MetadataRecord;

/// A broker change in the same event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    Fenced(i32),
    Unfenced(i32),
    ControlledShutdown(i32),
    Unregistered(i32),
    Registered(i32),
    DirectoryFailed(i32),
}

impl Cause {
    pub(super) fn from_record(record: &MetadataRecord) -> Option<Cause> {
        match record {
            MetadataRecord::FenceBrokerRecord(r) => Some(Cause::Fenced(r.id)),
            MetadataRecord::UnfenceBrokerRecord(r) => Some(Cause::Unfenced(r.id)),
            MetadataRecord::UnregisterBrokerRecord(r) => Some(Cause::Unregistered(r.broker_id)),
            MetadataRecord::RegisterBrokerRecord(r) => Some(Cause::Registered(r.broker_id)),
            MetadataRecord::BrokerRegistrationChangeRecord(r) if r.in_controlled_shutdown > 0 => {
                Some(Cause::ControlledShutdown(r.broker_id))
            }
            MetadataRecord::BrokerRegistrationChangeRecord(r) if r.fenced > 0 => Some(Cause::Fenced(r.broker_id)),
            MetadataRecord::BrokerRegistrationChangeRecord(r) if r.fenced < 0 => Some(Cause::Unfenced(r.broker_id)),
            MetadataRecord::BrokerRegistrationChangeRecord(r) if !r.log_dirs.is_empty() => {
                Some(Cause::DirectoryFailed(r.broker_id))
            }
            _ => None,
        }
    }

    const fn broker(self) -> i32 {
        match self {
            Cause::Fenced(id)
            | Cause::Unfenced(id)
            | Cause::ControlledShutdown(id)
            | Cause::Unregistered(id)
            | Cause::Registered(id)
            | Cause::DirectoryFailed(id) => id,
        }
    }

    fn describe(self) -> String {
        match self {
            Cause::Fenced(id) => format!("broker {id} was fenced"),
            Cause::Unfenced(id) => format!("broker {id} was unfenced"),
            Cause::ControlledShutdown(id) => format!("broker {id} is in controlled shutdown"),
            Cause::Unregistered(id) => format!("broker {id} was unregistered"),
            Cause::Registered(id) => format!("broker {id} was restarted"),
            Cause::DirectoryFailed(id) => format!("a log directory of broker {id} failed"),
        }
    }
}

pub(super) fn explain_change(
    before: &Partition,
    after: &Partition,
    is_unclean: bool,
    causes: &[Cause],
    brokers: &BTreeMap<i32, Broker>,
) -> String {
    let suffix = if is_unclean { ", followed by an unclean leader election" } else { "" };
    if let Some(cause) = causes.iter().find(|cause| before.replicas.contains(&cause.broker())) {
        return format!("{}{suffix}", cause.describe());
    }
    let is_reassigning = |p: &Partition| !p.adding.is_empty() || !p.removing.is_empty();
    if !is_reassigning(before) && is_reassigning(after) {
        return "a reassignment started".to_owned();
    }
    if is_reassigning(before) && !is_reassigning(after) {
        let completed = before.adding.iter().all(|id| after.replicas.contains(id));
        let outcome = if completed { "completed" } else { "was cancelled" };
        return format!("the reassignment {outcome}");
    }
    if before.leader != after.leader {
        return explain_election(before, after, is_unclean, brokers);
    }
    let removed: Vec<i32> = before.isr.iter().filter(|id| !after.isr.contains(id)).copied().collect();
    let added: Vec<i32> = after.isr.iter().filter(|id| !before.isr.contains(id)).copied().collect();
    match (removed.is_empty(), added.is_empty()) {
        (false, true) => format!("the leader shrank the ISR: {} fell behind", ids(&removed)),
        (true, false) => format!("the leader expanded the ISR: {} caught up", ids(&added)),
        (false, false) => format!("the leader removed {} from the ISR and added {}", ids(&removed), ids(&added)),
        (true, true) => String::new(),
    }
}

fn explain_election(
    before: &Partition,
    after: &Partition,
    is_unclean: bool,
    brokers: &BTreeMap<i32, Broker>,
) -> String {
    if is_unclean {
        return "unclean leader election: records may be lost".to_owned();
    }
    let Some(leader) = after.leader else { return "no in-sync replica is available".to_owned() };
    let Some(old) = before.leader else { return "an in-sync replica is available again".to_owned() };
    match brokers.get(&old) {
        None => format!("broker {old} is no longer registered"),
        Some(broker) if broker.fenced => format!("broker {old} is fenced"),
        Some(broker) if broker.in_controlled_shutdown => format!("broker {old} is in controlled shutdown"),
        Some(_) if after.replicas.first() == Some(&leader) => "the preferred leader was elected".to_owned(),
        Some(_) if !after.replicas.contains(&old) => format!("broker {old} is no longer a replica"),
        Some(_) if !after.isr.contains(&old) => format!("broker {old} left the ISR"),
        Some(_) => String::new(),
    }
}
