//! Replays a plan on a model of the cluster, and checks the hard limits. It uses none of the planner's logic.

use std::collections::BTreeMap;

use super::generator::{Case, Random};
use crate::schedule::next_batch;
use crate::{Broker, Goal, Move, Partition, Plan, PlanError, Replica, Snapshot, Status};

type Count<'a> = &'a mut dyn FnMut(&'static str);

fn require(condition: bool, problem: impl FnOnce() -> String) -> Result<(), String> {
    if condition { Ok(()) } else { Err(problem()) }
}

fn must_leave(case: &Case, id: i32) -> bool {
    match &case.goal {
        Goal::Drain(brokers) => brokers.contains(&id),
        Goal::Replace { old, .. } => id == *old,
        Goal::Onto(brokers) => !brokers.contains(&id),
        _ => false,
    }
}

fn is_eligible(case: &Case, id: i32) -> bool {
    case.snapshot.brokers[id as usize].status == Status::Up
        && !must_leave(case, id)
        && !case.limits.excluded.contains(&id)
}

fn position(snapshot: &Snapshot, m: &Move) -> usize {
    snapshot.partitions.iter().position(|p| p.topic == m.topic && p.partition == m.partition).unwrap()
}

/// Counts the pairs of replicas that share a rack.
fn shared(snapshot: &Snapshot, ids: &[i32]) -> usize {
    let rack = |id: &i32| snapshot.brokers[*id as usize].rack.as_ref();
    ids.iter().map(|a| ids.iter().filter(|b| a < *b && rack(a).is_some() && rack(a) == rack(b)).count()).sum()
}

/// Tries every way to add eligible brokers.
fn least_shared(case: &Case, ids: &[i32], factor: usize) -> usize {
    if ids.len() >= factor {
        return shared(&case.snapshot, ids);
    }
    let free = case.snapshot.brokers.iter().filter(|broker| is_eligible(case, broker.id) && !ids.contains(&broker.id));
    let one_per_rack: BTreeMap<_, _> = free.map(|broker| (&broker.rack, broker.id)).collect();
    one_per_rack.into_values().map(|id| least_shared(case, &[ids, &[id]].concat(), factor)).min().unwrap_or(usize::MAX)
}

/// Writes a move's new replicas in full, each to its planned disk.
fn start(snapshot: &mut Snapshot, m: &Move) -> Result<(), String> {
    let at = position(snapshot, m);
    let bytes = snapshot.partitions[at].replicas.iter().filter(|r| r.is_in_sync).filter_map(|r| r.bytes).max();
    for id in m.to.iter().copied().filter(|id| !m.from.contains(id)) {
        let disks = &mut snapshot.brokers[id as usize].disks;
        let room = |n: &usize| disks[*n].free_bytes as i64 - (disks[*n].total_bytes as f64 * 0.15) as i64;
        let open = (0..disks.len())
            .filter(|n| !disks[*n].is_cordoned && (disks.len() == 1 || m.log_dirs[&id] == disks[*n].path));
        let disk = open.min();
        require(disk.is_some() || disks.is_empty(), || format!("{m:?} uses a cordoned disk"))?;
        if let Some(disk) = disk {
            let size = bytes.unwrap_or(0);
            require(room(&disk) + 1 >= size as i64, || format!("{m:?} fills broker {id} beyond the limit"))?;
            (disks[disk].free_bytes, disks[disk].replica_bytes) =
                (disks[disk].free_bytes - size, disks[disk].replica_bytes + size);
        }
        snapshot.partitions[at].replicas.push(Replica {
            broker: id,
            is_in_sync: false,
            bytes,
            disk: disk.unwrap_or(0),
        });
    }
    Ok(())
}

fn finish(snapshot: &mut Snapshot, m: &Move) {
    let at = position(snapshot, m);
    let Partition { replicas, leader, .. } = &mut snapshot.partitions[at];
    for old in replicas.iter().filter(|replica| !m.to.contains(&replica.broker)) {
        if let Some(disk) = snapshot.brokers[old.broker as usize].disks.get_mut(old.disk) {
            (disk.free_bytes, disk.replica_bytes) =
                (disk.free_bytes + old.bytes.unwrap(), disk.replica_bytes - old.bytes.unwrap());
        }
    }
    let kept = m.to.iter().map(|id| *replicas.iter().find(|replica| replica.broker == *id).unwrap());
    *replicas = kept
        .map(|r| Replica { is_in_sync: r.is_in_sync || !m.from.contains(&r.broker) && leader.is_some(), ..r })
        .collect();
    *leader = replicas.iter().find(|replica| replica.is_in_sync).map(|replica| replica.broker);
}

fn check_move(case: &Case, before: &Partition, m: &Move, count: Count<'_>) -> Result<(), String> {
    let Case { snapshot, goal, .. } = case;
    let fail = |condition: bool, problem: &str| require(condition, || format!("{m:?} {problem}"));
    let factor = if let Goal::ReplicationFactor(factor) = goal { *factor } else { m.from.len() };
    let new: Vec<i32> = m.to.iter().copied().filter(|id| !m.from.contains(id)).collect();
    let is_cordoned = |id: &i32| snapshot.brokers[*id as usize].status == Status::Cordoned;
    fail(m.from == before.brokers() && m.from != m.to, "starts from other replicas, or changes nothing")?;
    fail(std::collections::BTreeSet::from_iter(&m.to).len() == factor && m.to.len() == factor, "has the wrong factor")?;
    fail(before.leader.is_some(), "moves a partition that has no leader")?;
    fail(new.iter().all(|id| is_eligible(case, *id)), "adds a broker that is not eligible")?;
    fail(!m.to.iter().any(is_cordoned), "names a cordoned broker")?;
    let in_sync = |ids: &[i32]| before.replicas.iter().filter(|r| r.is_in_sync && ids.contains(&r.broker)).count();
    fail(in_sync(&m.to) + new.len() >= in_sync(&m.from).min(factor), "lowers the in-sync count")?;
    let is_forced = factor != m.from.len() || m.from.iter().any(|id| must_leave(case, *id));
    fail(is_forced || new.is_empty() || in_sync(&m.from) == m.from.len(), "copies an unhealthy partition")?;
    let kept: Vec<i32> = m.from.iter().copied().filter(|id| !(must_leave(case, *id) || is_cordoned(id))).collect();
    let unavoidable = if is_forced && kept.len() <= factor { least_shared(case, &kept, factor) } else { 0 };
    let is_chosen = matches!(goal, Goal::Replace { new: chosen, .. } if new.contains(chosen));
    fail(is_chosen || shared(snapshot, &m.to) <= shared(snapshot, &m.from).max(unavoidable), "worsens the racks")?;
    fail(
        new.is_empty() || !matches!(goal, Goal::Balance { replicas: false, .. } | Goal::Demote(_)),
        "copies for leaders",
    )?;
    let is_away = |id: i32| {
        let is_down = matches!(snapshot.brokers[id as usize].status, Status::Down | Status::Unknown);
        is_down && !must_leave(case, id) && !case.limits.excluded.contains(&id) && !m.to.contains(&id)
    };
    let has_own_rack = |id: i32| shared(snapshot, &[&m.to[..], &[id]].concat()) == shared(snapshot, &m.to);
    let could_wait =
        matches!(goal, Goal::Drain(_)) && snapshot.brokers.iter().any(|b| is_away(b.id) && has_own_rack(b.id));
    fail(!could_wait || shared(snapshot, &m.to) <= shared(snapshot, &m.from), "gives up the rack of an absent broker")?;
    count(if new.is_empty() { "leader" } else { "copy" });
    if !is_forced && shared(snapshot, &m.to) < shared(snapshot, &m.from) {
        count("rack repair");
    }
    Ok(())
}

/// Runs the moves one at a time, and returns the resulting cluster.
pub(crate) fn replay(case: &Case, plan: &Plan, count: Count<'_>) -> Result<Snapshot, String> {
    let mut cluster = case.snapshot.clone();
    for (m, _) in &plan.moves {
        check_move(case, &cluster.partitions[position(&cluster, m)], m, count)?;
        start(&mut cluster, m)?;
        finish(&mut cluster, m);
    }
    for partition in &cluster.partitions {
        let ids = partition.brokers();
        let is_reached = !ids.iter().any(|id| must_leave(case, *id))
            && !matches!(case.goal, Goal::ReplicationFactor(factor) if factor != ids.len())
            && !matches!(&case.goal, Goal::Demote(demoted) if demoted.contains(&ids[0]));
        let is_named = plan.left_out.iter().any(|left| left.partitions.contains(&partition.name()));
        require(is_reached || is_named, || format!("{} ends on {ids:?}", partition.name()))?;
        let may_stay = partition.leader.is_none() || matches!(case.goal, Goal::Demote(_));
        require(may_stay || !is_named, || format!("{} is left out", partition.name()))?;
        if is_named {
            count("left out");
        }
    }
    if let Goal::Balance { .. } = case.goal {
        check_spread(case, &cluster, count)?;
    }
    for impact in &plan.brokers {
        let replicas = cluster.partitions.iter().filter(|p| p.brokers().contains(&impact.broker_id)).count();
        let leaders = cluster.partitions.iter().filter(|p| p.leader == Some(impact.broker_id)).count();
        require((replicas, leaders) == (impact.after.replicas, impact.after.leaders), || format!("wrong {impact:?}"))?;
    }
    Ok(cluster)
}

/// Checks that a rebalance piles no quiet topic onto a broker. Racks and unequal disks can force that.
fn check_spread(case: &Case, after: &Snapshot, count: Count<'_>) -> Result<(), String> {
    let brokers = Vec::from_iter(case.snapshot.brokers.iter().filter(|broker| is_eligible(case, broker.id)));
    let size = |broker: &Broker| broker.disks.iter().map(|disk| disk.total_bytes).sum::<u64>();
    let is_even = brokers.iter().all(|broker| size(broker).abs_diff(size(brokers[0])) < 10);
    if !is_even || case.snapshot.partitions.iter().any(|p| shared(&case.snapshot, &p.brokers()) > 0) {
        return Ok(());
    }
    let topics = |snapshot: &Snapshot| {
        Vec::from_iter(snapshot.partitions.chunk_by(|a, b| a.topic == b.topic).map(<[_]>::to_vec))
    };
    for (before, after) in topics(&case.snapshot).into_iter().zip(topics(after)) {
        if before.iter().any(|partition| partition.bytes() != Some(0)) {
            continue;
        }
        count("quiet topic");
        for (what, counted) in [("replicas", before[0].replicas.len()), ("leaders", 1)] {
            let on =
                |topic: &[Partition], id: i32| topic.iter().filter(|p| p.brokers()[..counted].contains(&id)).count();
            let most = |topic: &[Partition]| brokers.iter().map(|broker| on(topic, broker.id)).max().unwrap_or(0);
            // The successor of a preferred leader that has moved away is one of only a few replicas.
            let allowed =
                most(&before).max((before.len() * counted).div_ceil(brokers.len().max(1))) + usize::from(counted == 1);
            require(most(&after) <= allowed, || {
                format!("a broker has {} {what} of {}", most(&after), before[0].topic)
            })?;
        }
    }
    Ok(())
}

/// Runs the moves in the batches that an execution would start, and lets them finish in a random order.
pub(crate) fn run_in_batches(case: &Case, plan: &Plan, random: &mut Random, count: Count<'_>) -> Result<(), String> {
    let mut cluster = case.snapshot.clone();
    let mut running = Vec::<Move>::new();
    let mut pending: Vec<Move> = plan.moves.iter().map(|(m, _)| m.clone()).collect();
    while !pending.is_empty() {
        let batch = next_batch(&cluster, &running, &pending, case.limits.disk_percent, Some(2));
        if batch.lack_of_space.is_some() {
            count("wait");
        }
        for &at in &batch.moves {
            start(&mut cluster, &pending[at])?;
        }
        running.extend(batch.moves.iter().rev().map(|at| pending.remove(*at)));
        let is_large = |m: &&Move| {
            let partition = &cluster.partitions[position(&cluster, m)];
            partition.leader.is_some() && partition.bytes() >= Some(1 << 20)
        };
        let receives = |id: i32| running.iter().filter(is_large).filter(|m| m.adding().any(|new| new == id)).count();
        require(cluster.brokers.iter().all(|broker| receives(broker.id) <= 2), || "too many moves at once".to_owned())?;
        require(!running.is_empty(), || format!("the execution is stuck: {:?}", batch.lack_of_space))?;
        for _ in 0..=random.below(running.len()) {
            finish(&mut cluster, &running.swap_remove(random.below(running.len())));
        }
    }
    Ok(())
}

/// Checks that a refusal has some basis. The exact solver checks the small cases fully.
pub(crate) fn check_refusal(case: &Case, error: &PlanError) -> Result<(), String> {
    let eligible = || case.snapshot.brokers.iter().filter(|broker| is_eligible(case, broker.id));
    let is_plausible = match error {
        _ if matches!(case.goal, Goal::Balance { .. }) => false,
        PlanError::TooFewBrokers { wanted, .. } => eligible().count() < *wanted,
        PlanError::RackIsDown { broker, .. } => !is_eligible(case, *broker) && !must_leave(case, *broker),
        _ => eligible().any(|broker| !broker.disks.is_empty()),
    };
    require(is_plausible, || format!("refused without a reason: {error}"))
}
