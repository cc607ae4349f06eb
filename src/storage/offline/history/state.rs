//! Replays metadata records and turns them into changes.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cause::{Cause, explain_change};
use super::{Change, Subject};
use crate::metadata_tree::{Image, MetadataBatch, TransactionBuffer};

use logbus_model::CollectRows as _;
use logbus_wire::records::metadata::{
    ConfigRecord, MetadataRecord, PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord,
};

/// The state of a partition at one point in time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Partition {
    /// The leader, or `None` if there is none.
    pub leader: Option<i32>,
    /// The leader epoch.
    pub leader_epoch: i32,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// All replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<i32>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<i32>,
}

impl Partition {
    fn from_record(p: &PartitionRecord) -> Partition {
        Partition {
            leader: (p.leader >= 0).then_some(p.leader),
            leader_epoch: p.leader_epoch,
            isr: p.isr.clone(),
            replicas: p.replicas.clone(),
            adding: p.adding_replicas.clone(),
            removing: p.removing_replicas.clone(),
        }
    }
}

/// The state of a broker at one point in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Broker {
    /// Whether it is fenced.
    pub fenced: bool,
    /// Whether it is in controlled shutdown.
    pub in_controlled_shutdown: bool,
}

impl From<&RegisterBrokerRecord> for Broker {
    fn from(broker: &RegisterBrokerRecord) -> Broker {
        Broker { fenced: broker.fenced, in_controlled_shutdown: broker.in_controlled_shutdown }
    }
}

/// The resource type of topics in a `ConfigRecord`.
const TOPIC_RESOURCE: i8 = 2;

/// A record with its offset and timestamp.
type TimedRecord = ((i64, i64), MetadataRecord);

/// The history of a metadata log.
#[derive(Debug, Default)]
pub struct History {
    /// Every change, oldest first.
    pub changes: Vec<Change>,
    /// Time of the first record. Earlier changes are not in the log.
    pub begins_ms: Option<i64>,
    /// Time of the last record.
    pub ends_ms: Option<i64>,
    /// Whether it starts with a snapshot, so that earlier changes are unknown.
    pub begins_with_snapshot: bool,
    image: Image,
    /// A transaction forms one event across several batches.
    transaction: TransactionBuffer<(i64, i64)>,
    epoch: i32,
}

impl History {
    /// Applies a batch of the snapshot that covers all offsets below `end`.
    pub(super) fn apply_snapshot_batch(&mut self, batch: &MetadataBatch, end: i64) {
        self.begins_with_snapshot = true;
        let time = batch.records.first().map_or(batch.header.max_timestamp.get(), |(_, time, _)| *time);
        self.observe_time(time);
        let records = batch.records.iter().map(|(_, _, record)| ((end - 1, time), record.clone())).collect();
        let known = self.changes.len();
        self.apply_all(records);
        for change in &mut self.changes[known..] {
            change.what = format!("in the snapshot: {}", change.what);
        }
    }

    /// Applies the next batch of the log.
    pub(super) fn apply_batch(&mut self, batch: &MetadataBatch) {
        self.epoch = batch.header.leader_epoch.get();
        let mut event = Vec::new();
        for (offset, time, record) in &batch.records {
            self.observe_time(*time);
            event.extend(self.transaction.push((*offset, *time), record.clone()));
        }
        self.apply_all(event);
    }

    pub(super) fn finish(&mut self) {
        self.transaction = TransactionBuffer::default();
    }

    fn observe_time(&mut self, time: i64) {
        if time >= 0 {
            self.begins_ms.get_or_insert(time);
            self.ends_ms = self.ends_ms.max(Some(time));
        }
    }

    /// Applies the records of one event. Its broker records are the causes of its partition changes.
    fn apply_all(&mut self, event: Vec<TimedRecord>) {
        let causes: Vec<Cause> = event.iter().filter_map(|(_, record)| Cause::from_record(record)).collect();
        for (at, record) in event {
            self.apply(at, record, &causes);
        }
    }

    fn push_change(
        &mut self,
        (offset, time_ms): (i64, i64),
        subject: Subject,
        what: String,
        why: String,
    ) -> &mut Change {
        let controller_epoch = self.epoch;
        let partition_state = None;
        let broker_state = None;
        let config = None;
        let change =
            Change { time_ms, offset, controller_epoch, subject, partition_state, broker_state, config, what, why };
        self.changes.push(change);
        let last = self.changes.len() - 1;
        &mut self.changes[last]
    }

    fn push_broker_change(&mut self, at: (i64, i64), broker: i32, what: &str, why: &str) {
        let state = self.image.brokers().get(&broker).map(Broker::from);
        self.push_change(at, Subject::Broker { broker }, what.to_owned(), why.to_owned()).broker_state = state;
    }

    /// Applies a record to the image, and describes its effect.
    fn apply(&mut self, at: (i64, i64), record: MetadataRecord, causes: &[Cause]) {
        // These three are described by comparison with the state before them.
        match record {
            MetadataRecord::PartitionChangeRecord(r) => self.apply_partition_change(at, r, causes),
            MetadataRecord::ConfigRecord(r) => self.apply_config(at, r),
            MetadataRecord::RemoveTopicRecord(r) => {
                if let Some(topic) = self.image.topic_name(r.topic_id).map(str::to_owned) {
                    self.push_change(at, Subject::Topic { topic }, "deleted".to_owned(), String::new());
                }
                self.image.apply(MetadataRecord::RemoveTopicRecord(r));
            }
            record => {
                self.image.apply(record.clone());
                self.describe(at, record);
            }
        }
    }

    fn describe(&mut self, at: (i64, i64), record: MetadataRecord) {
        match record {
            MetadataRecord::RegisterBrokerRecord(r) => {
                let listeners: Vec<String> =
                    r.end_points.iter().map(|e| logbus_model::address(&e.host, e.port)).collect();
                let why = if r.fenced { "fenced until it has caught up" } else { "" };
                self.push_broker_change(at, r.broker_id, &format!("registered at {}", listeners.join(", ")), why);
            }
            MetadataRecord::UnregisterBrokerRecord(r) => self.push_broker_change(at, r.broker_id, "unregistered", ""),
            MetadataRecord::FenceBrokerRecord(r) => self.fence(at, r.id, true),
            MetadataRecord::UnfenceBrokerRecord(r) => self.fence(at, r.id, false),
            MetadataRecord::BrokerRegistrationChangeRecord(r) => {
                if r.in_controlled_shutdown != 0 {
                    let shutting_down = r.in_controlled_shutdown > 0;

                    let what =
                        if shutting_down { "in controlled shutdown" } else { "no longer in controlled shutdown" };
                    self.push_broker_change(
                        at,
                        r.broker_id,
                        what,
                        if shutting_down { "the broker requested a shutdown" } else { "" },
                    );
                }
                if r.fenced != 0 {
                    self.fence(at, r.broker_id, r.fenced > 0);
                }
            }
            MetadataRecord::TopicRecord(r) => {
                self.push_change(
                    at,
                    Subject::Topic { topic: r.name },
                    format!("created, id {}", r.topic_id),
                    String::new(),
                );
            }
            MetadataRecord::PartitionRecord(r) => {
                let state = Partition::from_record(&r);
                let topic = self.image.topic_name(r.topic_id).unwrap_or_default().to_owned();
                let subject = Subject::Partition { topic, partition: r.partition_id };
                let what = format!("created: leader {}", leader(state.leader));
                self.push_change(at, subject, what, String::new()).partition_state = Some(state);
            }
            _ => {}
        }
    }

    fn fence(&mut self, at: (i64, i64), id: i32, fenced: bool) {
        let shutting_down = self.image.brokers().get(&id).is_some_and(|broker| broker.in_controlled_shutdown);
        match (fenced, shutting_down) {
            (true, true) => self.push_broker_change(at, id, "fenced", "controlled shutdown completed"),
            (true, false) => self.push_broker_change(at, id, "fenced", "the controller received no heartbeat in time"),
            (false, _) => self.push_broker_change(at, id, "unfenced", "it has caught up"),
        }
    }

    fn apply_partition_change(&mut self, at: (i64, i64), r: PartitionChangeRecord, causes: &[Cause]) {
        let topic_id = r.topic_id;
        let partition = r.partition_id;
        let is_unclean = r.leader_recovery_state == 1;
        let state = |image: &Image| image.partition(topic_id, partition).map(Partition::from_record);
        let before = state(&self.image);
        self.image.apply(MetadataRecord::PartitionChangeRecord(r));
        let (Some(before), Some(after)) = (before, state(&self.image)) else { return };
        let name = self.image.topic_name(topic_id).unwrap_or_default().to_owned();
        let mut what = Vec::new();
        if before.leader != after.leader {
            what.push(format!("leader {} → {}", leader(before.leader), leader(after.leader)));
        } else if before.leader_epoch != after.leader_epoch {
            what.push(format!("leader epoch {} → {}", before.leader_epoch, after.leader_epoch));
        }
        for (field, old, new) in [
            ("ISR", &before.isr, &after.isr),
            ("replicas", &before.replicas, &after.replicas),
            ("adding", &before.adding, &after.adding),
            ("removing", &before.removing, &after.removing),
        ] {
            if old != new {
                what.push(format!("{field} {} → {}", ids(old), ids(new)));
            }
        }
        if what.is_empty() {
            what.push("log directories or eligible leader replicas changed".to_owned());
        }
        let brokers: BTreeMap<i32, Broker> = self.image.brokers().iter().map(|(id, b)| (*id, b.into())).to_map();
        let why = explain_change(&before, &after, is_unclean, causes, &brokers);
        let change = self.push_change(at, Subject::Partition { topic: name, partition }, what.join("; "), why);
        change.partition_state = Some(after);
    }

    fn apply_config(&mut self, at: (i64, i64), r: ConfigRecord) {
        if r.resource_type != TOPIC_RESOURCE {
            return;
        }
        let name = r.resource_name.clone();
        let before = self.image.topic_config(&name, &r.name).map(str::to_owned);
        self.image.apply(MetadataRecord::ConfigRecord(r.clone()));
        let mut what = match &r.value {
            Some(value) => format!("{}={value}", r.name),
            None => format!("{} reset to its default", r.name),
        };
        if let Some(before) = before {
            what.push_str(&format!(" (was {before})"));
        }
        self.push_change(at, Subject::Topic { topic: name }, what, String::new()).config = Some((r.name, r.value));
    }
}

fn leader(id: Option<i32>) -> String {
    id.map_or_else(|| "none".to_owned(), |id| id.to_string())
}

pub(super) fn ids(ids: &[i32]) -> String {
    if ids.is_empty() { "none".to_owned() } else { ids.iter().map(i32::to_string).collect::<Vec<_>>().join(",") }
}
