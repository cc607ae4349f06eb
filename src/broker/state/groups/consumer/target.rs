//! Computes the target assignment, at once for a small group and in a background job for a large one.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::modern::Context;
use super::super::shard::Shard;
use super::assignor::{Assignor, Subscriber};
use super::group::ConsumerGroup;
use super::member::Partitions;
use super::records;
use logbus_model::{CollectRows as _, TimestampMs};

/// Number of partitions plus subscriptions above which an assignment takes too long to hold the shard's lock.
const MAX_INLINE_SIZE: usize = 5_000;

/// The epoch of the target assignment. The members hold its partitions.
#[derive(Debug)]
pub(super) struct TargetEpoch {
    pub(super) epoch: i32,
    /// Zero if no assignor ran for this epoch.
    pub(super) computed_at: TimestampMs,
    /// Identifies the running job, so that the result of a superseded one is dropped.
    job: Option<Arc<()>>,
}

impl TargetEpoch {
    pub(super) const fn at(epoch: i32) -> TargetEpoch {
        TargetEpoch { epoch, computed_at: TimestampMs(0), job: None }
    }
}

impl ConsumerGroup {
    /// Returns the assignor that most members prefer.
    pub(super) fn assignor(&self, available: &[Assignor]) -> Assignor {
        let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
        for assignor in self.members.values().filter_map(|m| Assignor::named(m.metadata.assignor.as_deref()?)) {
            *votes.entry(assignor).or_default() += 1;
        }
        let preferred = votes.into_iter().max_by_key(|(_, count)| *count).map(|(assignor, _)| assignor);
        preferred.or(available.first().copied()).unwrap_or(Assignor::Uniform)
    }

    /// Computes the target assignment if the group epoch is ahead of it and the assignment interval has passed.
    pub(super) fn update_target(&mut self, cx: &mut Context<'_>) {
        let interval_ms = i64::from(cx.config.consumer.assignment_interval_ms);
        let is_too_soon = (0..interval_ms).contains(&(cx.now.wall - self.target.computed_at));
        if self.target.epoch >= self.epoch || self.target.job.is_some() || is_too_soon {
            return;
        }
        let subscribers: Vec<Subscriber> = self
            .members
            .iter()
            .map(|(id, member)| Subscriber {
                member_id: Arc::clone(id),
                instance_id: member.metadata.instance_id.clone(),
                rack: member.metadata.rack.clone(),
                topics: [Arc::clone(&member.metadata.topics), self.regexes.resolved(member.metadata.regex.as_deref())],
                previous: member.target.clone(),
            })
            .collect();
        let epoch = self.epoch;
        let assignor = self.assignor(&cx.config.consumer.assignors);
        let subscriptions: usize = subscribers.iter().flat_map(|s| &s.topics).map(|topics| topics.len()).sum();
        let topics = self.subscribed_topics().filter_map(|name| cx.image.topic(name));
        if subscriptions + topics.map(|topic| topic.partitions.len()).sum::<usize>() <= MAX_INLINE_SIZE {
            let targets = assignor.assign(&subscribers, cx.image);
            return self.install_target(epoch, assignor, subscribers, targets, cx);
        }
        let job = Arc::new(());
        let group_id = Arc::clone(&cx.group_id);
        let image = Arc::clone(cx.image);
        self.target.job = Some(Arc::clone(&job));
        cx.journal.jobs.push(Box::new(move || {
            let targets = assignor.assign(&subscribers, &image);
            Box::new(move |shard: &mut Shard, now| {
                shard.with_modern_group(&group_id, now, |group: &mut ConsumerGroup, cx| {
                    if group.target.job.as_ref().is_some_and(|running| Arc::ptr_eq(running, &job)) {
                        group.install_target(epoch, assignor, subscribers, targets, cx);
                    }
                });
            })
        }));
    }

    /// Stores an assignor's result. Members may have left, joined or been replaced since it started.
    fn install_target(
        &mut self,
        epoch: i32,
        assignor: Assignor,
        subscribers: Vec<Subscriber>,
        targets: Vec<Partitions>,
        cx: &mut Context<'_>,
    ) {
        let current_id = |subscriber: Subscriber| {
            let successor = subscriber.instance_id.and_then(|instance_id| self.static_members.get(&instance_id));
            successor.cloned().unwrap_or(subscriber.member_id)
        };
        let mut targets: BTreeMap<Arc<str>, Partitions> = subscribers.into_iter().map(current_id).zip(targets).to_map();
        for (id, member) in &mut self.members {
            let target = targets.remove(id).unwrap_or_default();
            // Kafka expects a record for every member, so an empty target is written too.
            if target != member.target || member.current.epoch == 0 {
                records::write_target(id, &target, cx);
                member.target = target;
            }
        }
        self.target = TargetEpoch { epoch, computed_at: cx.now.wall, job: None };
        records::write_target_epoch(&self.target, cx);
        let name = assignor.name();
        cx.log(epoch, None, &format!("Computed a new target assignment for epoch {epoch} with '{name}' assignor."));
    }
}
