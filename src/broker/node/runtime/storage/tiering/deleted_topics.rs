//! Deletes the remote segments of deleted topics, and reports those that no log has and no order covers.
//!
//! That the metadata lacks a topic is no order, because it may be an older copy. A broker that saw the deletion marks all
//! segments in `__remote_log_metadata`. The leader of that metadata partition deletes what is marked, so the work
//! survives the loss of the topic's own leaders.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tracing::warn;

use super::deleter::confirm_metadata;
use super::notices::{self, MIN_FAILURES, Problem};
use super::orders::Ordered;
use super::{StepError, Tiering, duration};
use crate::runtime::broker::Broker;
use crate::runtime::storage::pending_maintenance::PartitionKey;
use crate::runtime::support::log_limit::limited;
use logbus_model::{Offset, Uuid};
use logbus_removal::DeleteCause;
use logbus_tiering::{RemotePartition, RemoteSegment, SegmentState};

/// The longest interval between checks for deleted topics.
const MAX_INTERVAL: Duration = Duration::from_secs(2);
/// How long the other brokers leave the marking of segments to the leader of the partition, or of its metadata.
const LEADER_TIME: Duration = Duration::from_secs(3);
/// How long segments may be unmarked before they are reported.
const ORPHANED_AFTER: Duration = Duration::from_secs(5);
/// How long an order is kept at least. An upload that began just before it may not be in the catalog yet.
const MIN_ORDER_AGE: Duration = Duration::from_secs(120);
const MAX_SWEEPS: usize = 100;

/// A partition with remote segments whose topic is absent or not tiered.
#[derive(Debug)]
struct Leftover {
    since: Instant,
    failures: u32,
    checked_at: Option<Instant>,
}

impl Tiering {
    pub(super) async fn remove_deleted_topics(self: Arc<Self>) {
        let mut leftovers: HashMap<PartitionKey, Leftover> = HashMap::new();
        while let Some(broker) = self.broker() {
            let names = self.untiered_partitions(&broker);
            let keys: HashSet<PartitionKey> = names.iter().map(RemotePartition::key).collect();
            leftovers.retain(|key, _| keys.contains(key));
            for name in &names {
                let new = Leftover { since: Instant::now(), failures: 0, checked_at: None };
                leftovers.entry(name.key()).or_insert(new);
            }
            self.clear_notices(&broker, &names);
            for name in &names {
                if let Some(leftover) = leftovers.get_mut(&name.key()) {
                    self.handle_leftover(&broker, name, leftover).await;
                }
            }
            self.forget_finished_orders(&broker);
            let interval = duration(&broker.config, "remote.log.manager.task.interval.ms").min(MAX_INTERVAL);
            drop(broker);
            tokio::time::sleep(interval).await;
        }
    }

    fn untiered_partitions(&self, broker: &Broker) -> Vec<RemotePartition> {
        let state = self.metadata.read();
        let names = state.catalog.partitions().map(|(name, _)| name);
        names
            .filter(|name| !broker.replicas.is_tiered(name.topic_id) && state.log(name.key()).is_some())
            .cloned()
            .collect()
    }

    /// Clears the notices about partitions that this broker is no longer responsible for.
    fn clear_notices(&self, broker: &Broker, names: &[RemotePartition]) {
        let led = names.iter().filter(|name| self.leads_metadata_of(broker, name));
        let led = led.map(RemotePartition::key).collect::<HashSet<_>>();
        let image = broker.metadata.image();
        self.notices.retain(|problem, key| match problem {
            Problem::Orphaned => led.contains(&key),
            Problem::Overdue => led.contains(&key) || image.topic_by_id(key.0).is_some(),
            _ => true,
        });
    }

    fn leads_metadata_of(&self, broker: &Broker, name: &RemotePartition) -> bool {
        let state = self.metadata.read();
        let leader = state.index_of(name.key()).and_then(|index| broker.leader_of("", state.topic_id, index));
        leader.is_some_and(|(leader, _)| leader == broker.id)
    }

    async fn handle_leftover(&self, broker: &Broker, name: &RemotePartition, leftover: &mut Leftover) {
        let leads = self.leads_metadata_of(broker, name);
        let image = broker.metadata.image();
        let topic = image.topic_by_id(name.topic_id);
        let is_ordered = match topic {
            Some(topic) => self.rules_of(broker, &image, topic).deletes_on_disable,
            None => self.orders.get(name.topic_id) == Some(Ordered::TopicDeleted),
        };
        if topic.is_none() && (leads || (is_ordered && leftover.since.elapsed() >= LEADER_TIME)) {
            if let Err(error) = self.remove_partition(broker, name, is_ordered, leads).await {
                leftover.failures = leftover.failures.saturating_add(1);
                self.counters.delete_errors.fetch_add(1, Ordering::Relaxed);
                limited!(warn, partition = %name, %error, "cannot delete the remote segments of a deleted topic; retrying");
                if leads && leftover.failures >= MIN_FAILURES {
                    self.note_overdue(name, &self.segments_where(name, |_| true), &error);
                }
            } else {
                leftover.failures = 0;
                self.notices.clear(Problem::Overdue, name.key());
            }
        }
        // The partition's leader deletes the segments of a topic that exists, but one that was down may never see the order.
        if is_ordered
            && topic.is_some()
            && leftover.since.elapsed() >= LEADER_TIME
            && let Err(error) = self.mark_switched_off(broker, name).await
        {
            limited!(warn, partition = %name, %error, "cannot record the deletion of the remote segments; retrying");
        }
        let interval = duration(&broker.config, "remote.log.manager.task.interval.ms");
        if is_ordered {
            self.notices.clear(Problem::Orphaned, name.key());
        } else if leads
            && leftover.since.elapsed() >= ORPHANED_AFTER
            && leftover.checked_at.is_none_or(|at| at.elapsed() >= interval)
        {
            leftover.checked_at = Some(Instant::now());
            self.report_orphans(broker, name, topic.is_some()).await;
        }
    }

    fn segments_where(&self, name: &RemotePartition, is_wanted: impl Fn(SegmentState) -> bool) -> Vec<Uuid> {
        let state = self.metadata.read();
        state.catalog.log(name.key()).segments().filter(|s| is_wanted(s.state)).map(|segment| segment.id).collect()
    }

    /// Marks all segments of a partition, unless its topic is tiered again.
    async fn mark_switched_off(&self, broker: &Broker, name: &RemotePartition) -> Result<(), StepError> {
        let unmarked = self.segments_where(name, |state| state < SegmentState::DeleteStarted);
        if unmarked.is_empty() {
            return Ok(());
        }
        confirm_metadata(broker).await?;
        if broker.replicas.is_tiered(name.topic_id) {
            return Ok(());
        }
        self.start_deletions(broker, name, &unmarked).await
    }

    /// Marks all segments if `is_ordered`, and deletes the marked ones if this broker `leads` their metadata.
    async fn remove_partition(
        &self,
        broker: &Broker,
        name: &RemotePartition,
        is_ordered: bool,
        leads: bool,
    ) -> Result<(), StepError> {
        let unmarked = self.segments_where(name, |state| is_ordered && state < SegmentState::DeleteStarted);
        self.start_deletions(broker, name, &unmarked).await?;
        let marked = self.segments_where(name, |state| leads && state == SegmentState::DeleteStarted);
        if !marked.is_empty() {
            self.verify_bucket(broker).await?;
        }
        for (i, id) in marked.iter().enumerate() {
            if is_ordered && i + 1 == marked.len() {
                // Whatever else is in the directory goes while the catalog still shows that there is work left.
                self.store.delete_partition(name, DeleteCause::TopicDeleted).await?;
            }
            self.finish_deletion(
                broker,
                name,
                *id,
                if is_ordered { DeleteCause::TopicDeleted } else { DeleteCause::Recorded },
            )
            .await?;
        }
        if is_ordered && !(unmarked.is_empty() && marked.is_empty()) {
            self.sweep_later(name.clone());
        }
        Ok(())
    }

    /// Deletes the objects that no record names, once no upload for a deleted partition can still arrive.
    pub(super) fn sweep_later(&self, name: RemotePartition) {
        let store = self.store.clone();
        let delay = self.late_upload_time();
        self.tasks.spawn(async move {
            for _ in 0..MAX_SWEEPS {
                tokio::time::sleep(delay).await;
                match store.delete_partition(&name, DeleteCause::TopicDeleted).await {
                    Ok(()) => return,
                    Err(error) => {
                        limited!(warn, partition = %name, %error, "cannot check for late objects of a deleted topic")
                    }
                }
            }
        });
    }

    /// Reports a partition's finished copies until an operator has removed their objects.
    async fn report_orphans(&self, broker: &Broker, name: &RemotePartition, has_topic: bool) {
        let segments: Vec<RemoteSegment> =
            self.metadata.read().catalog.log(name.key()).finished_after(Offset::ZERO).cloned().collect();
        let is_stored = match segments.last() {
            Some(last) => !self.store.open(name, last).await.is_err_and(|error| error.is_missing()),
            None => false,
        };
        if !is_stored {
            return self.notices.clear(Problem::Orphaned, name.key());
        }
        // The topic may be newer than this broker's metadata.
        if confirm_metadata(broker).await.is_err() || broker.replicas.is_tiered(name.topic_id) {
            return;
        }
        let reason = match has_topic {
            true => "the topic is not tiered, and nothing ordered the deletion of its remote segments",
            false => "the cluster's metadata has neither the topic nor a record of its deletion",
        };
        let url = self.store.directory_url(name);
        let notice = notices::about(name, &segments, url.clone(), reason.to_owned());
        if self.notices.raise(Problem::Orphaned, name.key(), notice) {
            warn!(partition = %name, topic_id = %name.topic_id, url, "leaving remote segments in the bucket: {reason}");
        }
    }

    fn forget_finished_orders(&self, broker: &Broker) {
        let state = self.metadata.read();
        if state.is_loaded() {
            let unfinished: HashSet<Uuid> = state.catalog.partitions().map(|(name, _)| name.topic_id).collect();
            drop(state);
            self.orders.forget(broker, MIN_ORDER_AGE, |topic_id| !unfinished.contains(&topic_id));
        }
    }
}
