//! Demotes a broker that is far slower than its peers, and restores it once it has kept up for a while.
//!
//! Each heartbeat reports the delays of the broker's own disks, and of its probes of other brokers. A demotion is stored in
//! the broker's registration. The controller then moves its leaderships, and the leaders remove it from their ISRs
//! (`PartitionState::shrink_demoted`), because they know the `min.insync.replicas` that they enforce.

mod evidence;
#[cfg(test)]
mod tests;

use std::cell::LazyCell;
use std::collections::BTreeMap;

pub use self::evidence::has_lasting_delay;
use self::evidence::{Evidence, longest_disk_delay};
use super::decision::{Context, Decision};
use super::edits::{TopicEdits, configured_min_isr, is_acceptable_leader};
use super::sessions::BrokerSessions;
use crate::metadata::{
    BrokerRegistration, ConfigKind, ConfigResource, Demotion, DemotionCause, MetadataChanges, MetadataImage,
    PartitionImage,
};
use logbus_model::{BrokerId, TimestampMs};
use logbus_wire::messages::replica_log_info::DelayReport;
use logbus_wire::records::metadata::{BrokerRegistrationChangeRecord, MetadataRecord};

const ENABLE: &str = "logbus.broker.demotion.enable";
/// The minimum time between two reviews, so that their cost does not grow with the rate of heartbeats.
const REVIEW_INTERVAL_MS: i64 = 200;
/// How long a broker must keep up before it is restored. Each relapse doubles that.
const PROBATION_MS: i64 = 20_000;
const MAX_DOUBLINGS: u32 = 4;
/// The probation of a broker whose demotion keeps a slow one in service.
const SHORT_PROBATION_MS: i64 = 3_000;
/// A demotion is a relapse if the last one ended at most this long ago.
const RELAPSE_MS: i64 = 600_000;

/// How long a controlled shutdown waits for demoted replicas. The broker itself gives up after ten seconds.
const MAX_SHUTDOWN_WAIT_MS: i64 = 8_000;
/// A broker with a longer delay would not rejoin in that time, and would only block the writes meanwhile.
const MAX_RECALLED_DELAY_MS: i32 = 5_000;

/// A broker's new demotion, or `None` if it is restored.
pub type DemotionChange = (BrokerId, Option<Demotion>);

/// What the active controller remembers of a broker that it has seen demoted.
#[derive(Clone, Copy, Debug)]
struct Probation {
    /// The last time that the broker was demoted, and was slow or sent no report.
    last_slow: TimestampMs,
    /// The last time that it was demoted.
    last_demoted: TimestampMs,
    relapses: u32,
}

/// The brokers' reports and probations. They are in memory only, so a new controller starts each probation again.
#[derive(Debug, Default)]
pub struct DemotionManager {
    /// The latest report of each broker, with its broker epoch.
    reports: BTreeMap<BrokerId, (i64, DelayReport)>,
    probations: BTreeMap<BrokerId, Probation>,
    /// The controlled shutdowns that wait, each with its start and the brokers that were demoted then.
    shutdowns: BTreeMap<BrokerId, (TimestampMs, Vec<BrokerId>)>,
    last_review: Option<TimestampMs>,
}

impl DemotionManager {
    /// Records the report of a heartbeat. Apache Kafka and older releases send none.
    pub fn report(&mut self, id: BrokerId, epoch: i64, report: Option<DelayReport>) {
        let earlier = match report {
            Some(report) => self.reports.insert(id, (epoch, report)),
            None => self.reports.remove(&id),
        };

        // What the others have observed so far may be about an earlier process.
        if earlier.is_none_or(|(earlier_epoch, _)| earlier_epoch != epoch) {
            self.reports.values_mut().for_each(|(_, other)| other.peers.retain(|peer| peer.broker_id != id.get()));
        }
    }

    /// Returns whether a broker's controlled shutdown must wait, because partitions need a demoted replica in its place.
    /// That replica's broker is restored meanwhile, so that it joins the ISRs before the other one leaves them.
    pub fn delays_shutdown(
        &mut self,
        ctx: &Context<'_>,
        sessions: &BrokerSessions,
        id: BrokerId,
        now: TimestampMs,
    ) -> bool {
        let can_return = |broker: &BrokerRegistration| {
            let writes = |(_, report): &(i64, DelayReport)| longest_disk_delay(report) < MAX_RECALLED_DELAY_MS;
            let is_working = sessions.is_prompt(broker.id, now) && self.reports.get(&broker.id).is_some_and(writes);
            broker.id != id && broker.demotion.is_some() && is_working
        };
        let (since, awaited) = self.shutdowns.remove(&id).unwrap_or_else(|| {
            (now, ctx.image.brokers().filter(|broker| can_return(broker)).map(|broker| broker.id).collect())
        });

        let has_time = ctx.image.is_active(id) && now - since < MAX_SHUTDOWN_WAIT_MS;
        let waits = has_time && awaited.iter().any(|other| is_needed_for(ctx, *other, id));
        if waits {
            self.shutdowns.insert(id, (since, awaited));
        }
        waits
    }

    /// Demotes and restores brokers, and moves the leaderships of those that are demoted.
    pub fn review(
        &mut self,
        ctx: &Context<'_>,
        sessions: &BrokerSessions,
        now: TimestampMs,
    ) -> Decision<Vec<DemotionChange>> {
        let mut decision = Decision::only(Vec::new());
        if self.last_review.is_some_and(|last| (0..REVIEW_INTERVAL_MS).contains(&(now - last))) {
            return decision;
        }
        self.last_review = Some(now);

        self.reports.retain(|id, (epoch, _)| {
            sessions.is_live(*id, now) && ctx.image.broker(*id).is_some_and(|broker| broker.epoch == *epoch)
        });
        self.probations.retain(|_, probation| now - probation.last_demoted <= RELAPSE_MS);
        let reports = self.reports.iter().filter(|(id, _)| ctx.image.is_active(**id));
        let evidence = Evidence::new(reports.map(|(id, (_, report))| (*id, report)));
        self.shutdowns.retain(|id, _| ctx.image.is_active(*id));
        let recalled = Vec::from_iter(self.shutdowns.values().flat_map(|(_, awaited)| awaited).copied());
        let is_enabled = is_enabled(ctx);

        // A hung disk serves nothing, so neither the config nor the limit keeps it in service.
        let is_allowed = |image: &MetadataImage, broker: &BrokerRegistration, demotion: &Demotion| {
            let can_be_spared = !recalled.contains(&broker.id) && is_within_limit(image, broker);
            demotion.cause == DemotionCause::HungDisk || (is_enabled && can_be_spared)
        };
        let active = ctx.image.brokers().filter(|broker| broker.is_active());
        let mut brokers = Vec::from_iter(active.map(|broker| (broker, evidence.demotion_of(broker))));
        // If too many are demoted, those that keep up are restored.
        brokers.sort_by_key(|(_, found)| found.is_some());

        let is_another_waiting = brokers.iter().any(|(broker, found)| {
            broker.demotion.is_none() && found.as_ref().is_some_and(|found| !is_allowed(ctx.image, broker, found))
        });

        // Each decision sees the earlier ones, because they count towards the limit and may share partitions.
        let mut image = ctx.image.clone();
        for (broker, found) in brokers {
            let wanted = match (&broker.demotion, found) {
                (None, found) => found,
                (Some(current), found) => {
                    let keeps_up = found.is_none() && self.reports.contains_key(&broker.id);
                    let has_passed = self.continue_probation(broker.id, keeps_up, is_another_waiting, now);
                    match found {
                        Some(found) => Some(widened(current, found)),
                        None if has_passed => None,
                        None => Some(current.clone()),
                    }
                }
            };

            let next = wanted.filter(|wanted| is_allowed(&image, broker, wanted));
            if next != broker.demotion {
                if broker.demotion.is_none() {
                    self.begin_probation(broker.id, now);
                }
                extend(&mut decision.records, &mut image, vec![demotion_record(broker, next.as_ref())]);
                decision.answer.push((broker.id, next));
            }
        }

        for broker in ctx.image.brokers() {
            if image.broker(broker.id).is_some_and(|broker| broker.demotion.is_some()) {
                let responds = |id| sessions.is_prompt(id, now);
                let moves = move_leaderships(&Context { image: &image, ..*ctx }, broker.id, responds);
                extend(&mut decision.records, &mut image, moves);
            }
        }
        decision
    }

    fn begin_probation(&mut self, id: BrokerId, now: TimestampMs) {
        let relapses = self.probations.get(&id).map_or(0, |earlier| earlier.relapses + 1);
        self.probations.insert(id, Probation { last_slow: now, last_demoted: now, relapses });
    }

    /// Returns whether a demoted broker has kept up for long enough.
    fn continue_probation(&mut self, id: BrokerId, keeps_up: bool, is_another_waiting: bool, now: TimestampMs) -> bool {
        let probation =
            self.probations.entry(id).or_insert(Probation { last_slow: now, last_demoted: now, relapses: 0 });
        probation.last_demoted = now;
        if !keeps_up {
            probation.last_slow = now;
        }

        let usual_ms = PROBATION_MS << probation.relapses.min(MAX_DOUBLINGS);
        now - probation.last_slow >= if is_another_waiting { SHORT_PROBATION_MS } else { usual_ms }
    }
}

fn is_enabled(ctx: &Context<'_>) -> bool {
    let dynamic = ctx.image.config(&ConfigResource::all_brokers()).and_then(|configs| configs.get(ENABLE).cloned());
    let value = dynamic.or_else(|| ctx.rules.default_value(ConfigKind::Broker, ENABLE));
    value.is_none_or(|text| !text.trim().eq_ignore_ascii_case("false"))
}

/// Returns whether a broker would be the only demoted one, or one of a minority in one rack.
fn is_within_limit(image: &MetadataImage, broker: &BrokerRegistration) -> bool {
    let active = || image.brokers().filter(|other| other.is_active());
    let demoted = Vec::from_iter(active().filter(|other| other.id != broker.id && other.demotion.is_some()));

    let is_one_rack = broker.rack.is_some() && demoted.iter().all(|other| other.rack == broker.rack);
    demoted.is_empty() || (is_one_rack && (demoted.len() + 1) * 2 < active().count())
}

/// Returns whether a broker is out of an ISR that would be too small without the `leaving` one.
fn is_needed_for(ctx: &Context<'_>, id: BrokerId, leaving: BrokerId) -> bool {
    ctx.image.partitions_on(id).any(|(topic, mut partitions)| {
        // Without ELR, the brokers may enforce a higher minimum than the controller knows.
        let min_isr = LazyCell::new(|| configured_min_isr(ctx, topic.name.as_str()).max(2));
        partitions.any(|(_, partition)| {
            let is_out = !partition.isr.contains(&id) && is_acceptable_leader(ctx.image, partition, id);
            is_out && partition.isr.contains(&leaving) && partition.isr.len() <= *min_isr
        })
    })
}

/// Returns a demotion that also covers what has been found since. It is `current` if nothing is new.
fn widened(current: &Demotion, found: Demotion) -> Demotion {
    let mut dirs = current.dirs.clone();
    if found.dirs.is_empty() {
        dirs.clear();
    } else if !dirs.is_empty() {
        dirs.extend(found.dirs.iter().filter(|dir| !current.dirs.contains(dir)));
    }

    if found.cause > current.cause { Demotion { dirs, ..found } } else { Demotion { dirs, ..current.clone() } }
}

fn demotion_record(broker: &BrokerRegistration, demotion: Option<&Demotion>) -> MetadataRecord {
    MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
        broker_id: broker.id.get(),
        broker_epoch: broker.epoch,
        demotion: Some(demotion.map(Demotion::to_record).unwrap_or_default()),
        ..BrokerRegistrationChangeRecord::default()
    })
}

/// Adds records to a decision, and applies them to its image. The caller reports a record that does not apply.
fn extend(records: &mut Vec<MetadataRecord>, image: &mut MetadataImage, new: Vec<MetadataRecord>) {
    let _ = new.iter().try_for_each(|record| image.apply(record, &mut MetadataChanges::default()));
    records.extend(new);
}

/// Moves the leadership of each demoted replica of a broker to an in-sync replica that responds and is not demoted, if there is one.
fn move_leaderships(ctx: &Context<'_>, id: BrokerId, responds: impl Fn(BrokerId) -> bool) -> Vec<MetadataRecord> {
    let acceptable = |partition: &PartitionImage, other: BrokerId| {
        responds(other) && is_acceptable_leader(ctx.image, partition, other) && !ctx.image.is_demoted(partition, other)
    };
    let can_move = |partition: &PartitionImage| {
        partition.leader == id
            && ctx.image.is_demoted(partition, id)
            && partition.isr.iter().any(|other| acceptable(partition, *other))
    };

    let mut records = Vec::new();
    for (topic, partitions) in ctx.image.partitions_on(id) {
        let edits = LazyCell::new(|| TopicEdits::new(ctx, topic));
        for (index, partition) in partitions.filter(|(_, partition)| can_move(partition)) {
            let record = edits.edit(index, partition, &acceptable).record(partition.isr.clone());
            records.extend(record.map(MetadataRecord::PartitionChangeRecord));
        }
    }
    records
}
