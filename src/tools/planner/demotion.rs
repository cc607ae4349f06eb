//! Takes the leaderships away from brokers, by putting their replicas last. Kafka elects the first in-sync replica, so
//! they then lead only if no other replica can.

use std::collections::BTreeSet;

use crate::spread::Leaderships;
use crate::{LeftOut, Limits, Move, Partition, Plan, Snapshot, Status};

pub(crate) fn plan(snapshot: &Snapshot, demoted: &BTreeSet<i32>, limits: &Limits) -> Plan {
    let mut led = Leaderships::default();
    let mut moves = Vec::new();
    let mut alone = Vec::new();
    let mut cordoned = Vec::new();
    let is_demoted = |id: &i32| demoted.contains(id);
    let needs_leader = |p: &Partition| is_demoted(&p.replicas[0].broker) || p.leader.as_ref().is_some_and(is_demoted);
    snapshot.partitions.iter().filter(|p| !needs_leader(p)).for_each(|p| led.add(p, p.replicas[0].broker));
    for partition in snapshot.partitions.iter().filter(|partition| partition.leader.is_some()) {
        let (last, mut to): (Vec<i32>, Vec<i32>) = partition.brokers().into_iter().partition(is_demoted);
        if needs_leader(partition) {
            let may_lead = |id: &i32| !is_demoted(id) && !limits.excluded.contains(id);
            let in_sync = partition.replicas.iter().filter(|replica| replica.is_in_sync).map(|replica| replica.broker);
            let Some(successor) = in_sync.filter(may_lead).min_by_key(|id| led.rank(partition, *id)) else {
                alone.push(partition.name());
                continue;
            };
            to.retain(|id| *id != successor);
            to.insert(0, successor);
            led.add(partition, successor);
        }
        to.extend(last);
        let is_cordoned = |id: &i32| snapshot.broker(*id).is_some_and(|broker| broker.status == Status::Cordoned);
        if to == partition.brokers() {
            continue;
        } else if to.iter().any(is_cordoned) {
            cordoned.push(partition.name());
        } else {
            moves.push(Move::new(partition, to));
        }
    }
    let mut left_out = LeftOut::offline(snapshot.partitions.iter().filter(|partition| needs_leader(partition)));
    left_out.extend(LeftOut::of(alone, "no other replica is in sync"));
    left_out.extend(LeftOut::of(cordoned, "the controller refuses to reorder replicas on a cordoned broker"));
    Plan { left_out, ..Plan::of(snapshot, moves) }
}
