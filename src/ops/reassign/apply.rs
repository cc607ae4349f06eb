//! A move from beginning to end.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use super::prior_throttles::PriorThrottles;
use super::progress::{self, Progress};
use super::throttle::{self, FOLLOWER_RATE, LEADER_RATE};
use super::{Plan, file, gather, name, requests};
use crate::{OpsError, Result};
use logbus_client::{At, Cluster, Topics};
use logbus_model::SuggestedCommand;

/// How often a move is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How often its throttle is judged: in-sync replica sets need a while to show that a rate is too high.
const ADAPT_EVERY: Duration = Duration::from_secs(10);

/// How long a broker may take to hear of what the controller decided.
const HEARSAY: Duration = Duration::from_secs(5);
/// How long a move is watched although the cluster cannot be asked: longer than it takes to elect who answers, and to
/// start a broker again.
const PATIENCE: Duration = Duration::from_secs(120);

/// Asks until there is an answer, for a time: brokers may go and come back while replicas move.
async fn patiently<T>(mut ask: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let begun = Instant::now();
    loop {
        match ask().await {
            Err(e) if e.may_pass() && begun.elapsed() < PATIENCE => tokio::time::sleep(LOOK_EVERY).await,
            outcome => return outcome,
        }
    }
}

/// What to do with a plan.
#[derive(Clone, Copy, Debug)]
pub struct Order<'a> {
    /// Bytes a second between brokers; `None` for no limit.
    pub throttle: Option<u64>,
    /// Where to write the way back.
    pub undo: &'a Path,
}

/// Makes a plan of a file's replicas, as things stand now, after asking whether it can be done at all.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked, or a broker or partition of the plan is not there.
pub async fn plan_of(cluster: &Cluster, wanted: &BTreeMap<At, Vec<i32>>) -> Result<Plan> {
    let topics: BTreeSet<&String> = wanted.keys().map(|(topic, _)| topic).collect();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let layout = gather(cluster, Some(&topics)).await?;
    // One that is down keeps what it has.
    let has = |at: &At, id: &i32| layout.partitions.get(at).is_some_and(|placed| placed.replicas.contains(id));
    let new = wanted.iter().flat_map(|(at, ids)| ids.iter().filter(move |id| !has(at, id)));
    if let Some(id) = new.into_iter().find(|id| !layout.brokers.contains_key(id)) {
        return Err(super::PlanError::NoSuchBroker(*id).into());
    }
    if let Some(at) = wanted.keys().find(|at| !layout.partitions.contains_key(at)) {
        return Err(OpsError::Blocked {
            message: format!("{}: there is no such partition", name(at)),
            details: Vec::new(),
            hint: format!("`{}` lists its partitions", SuggestedCommand::new("topics describe").arg(&at.0)),
        });
    }
    Ok(Plan::between(&layout, wanted))
}

/// Refuses to plan while partitions move: where they will be is not where they are.
///
/// # Errors
/// [`OpsError::Blocked`] with what moves.
pub async fn nothing_moves(cluster: &Cluster) -> Result<()> {
    let moving = requests::moving(cluster, None).await?;
    if moving.is_empty() {
        return Ok(());
    }
    Err(OpsError::Blocked {
        message: format!("{} partitions are being moved already", moving.len()),
        details: moving.keys().take(10).map(name).collect(),
        hint: "`logbus partitions reassign status` shows how far they are, `… cancel` stops them".to_owned(),
    })
}

/// Writes the way back, sets the throttle, starts the moves. What was refused is in the error, and is not started; the
/// throttle is taken off again when nothing was started. The answer is the throttle, for [`finish`].
///
/// # Errors
/// [`OpsError`] when the file cannot be written, the cluster cannot be asked or says no.
pub async fn start(cluster: &Cluster, plan: &Plan, order: Order<'_>) -> Result<Option<Throttle>> {
    nothing_moves(cluster).await?;
    let throttle = match order.throttle {
        Some(rate) => Some(Throttle::before(cluster, plan, rate).await?),
        None => None,
    };
    file::save(order.undo, &plan.undo(), throttle.as_ref().map(|throttle| &throttle.standing)).map_err(|e| {
        let there = e.kind() == std::io::ErrorKind::AlreadyExists;
        OpsError::Blocked {
            message: format!("cannot write {}: {e}", order.undo.display()),
            details: Vec::new(),
            hint: if there {
                "it may be the way back from an earlier move: keep it, and name another with --undo".to_owned()
            } else {
                "name a file that can be written with --undo; nothing is moved without a way back".to_owned()
            },
        }
    })?;
    if let Some(throttle) = &throttle {
        throttle::limit_topics(cluster, &throttle.lists).await?;
        throttle.set(cluster, throttle.ceiling).await?;
    }
    let wanted = plan.target().into_iter().map(|(at, replicas)| (at, Some(replicas))).collect();
    let refused = requests::alter(cluster, &wanted, true).await;
    let none_started = refused.as_ref().map_or(true, |refused| refused.len() == plan.moves.len());
    if none_started && let Some(throttle) = &throttle {
        // Why the moves did not start matters more than why the throttle stays; `status` takes it off later.
        let _ = settle(cluster, Some(&throttle.standing)).await;
    }
    let refused = refused?;
    if refused.is_empty() {
        return Ok(throttle);
    }
    Err(OpsError::Blocked {
        message: format!("{} of {} partitions cannot be moved", refused.len(), plan.moves.len()),
        details: refused.iter().map(|(at, refusal)| format!("{}: {}", name(at), refusal.text())).collect(),
        hint: "the others are on their way: `logbus partitions reassign status`".to_owned(),
    })
}

/// The limits of a move.
#[derive(Clone, Debug)]
pub struct Throttle {
    /// Bytes a second, at most.
    ceiling: u64,
    /// Brokers whose rate is the move's.
    brokers: BTreeSet<i32>,
    /// The replicas that move, by topic.
    lists: BTreeMap<String, (String, String)>,
    /// What is to stand again afterwards.
    standing: PriorThrottles,
}

impl Throttle {
    /// What is to be limited for a plan. Limits that somebody set are kept where they are as tight, and what an earlier
    /// move has left is taken off before.
    async fn before(cluster: &Cluster, plan: &Plan, ceiling: u64) -> Result<Throttle> {
        // What stays is only in the way of a later `status`.
        let _ = settle(cluster, None).await;
        let routes = throttle::routes(&BTreeMap::new(), &plan.target(), &plan.undo());
        let mut lists = throttle::replica_lists(&routes);
        // A broker that is down, and often the reason for the move, sends nothing and takes no settings.
        let live = cluster.metadata(Topics::None).await?.brokers;
        let brokers = throttle::brokers(&routes).into_iter().filter(|id| live.contains_key(id)).collect();
        let standing = PriorThrottles::look(cluster, &brokers, lists.keys().collect()).await?;
        lists.retain(|topic, _| !standing.limits_all_of(topic));
        Ok(Throttle { ceiling, brokers: standing.slowed_by(ceiling), lists, standing })
    }

    async fn set(&self, cluster: &Cluster, rate: u64) -> Result<()> {
        // One that went down since the move began takes no settings, and the others are no less to be held.
        let live = cluster.metadata(Topics::None).await?.brokers;
        let brokers = self.brokers.iter().copied().filter(|id| live.contains_key(id)).collect();
        throttle::limit_brokers(cluster, &brokers, &[LEADER_RATE, FOLLOWER_RATE], rate).await
    }
}

/// How a move stands, for who watches it.
#[derive(Clone, Debug)]
pub struct Seen {
    /// What is still on its way.
    pub progress: Progress,
    /// Bytes a second since the last look.
    pub rate: f64,
    /// The throttle at present.
    pub throttle: Option<u64>,
}

/// Waits until the partitions of a plan are where they shall be, adapts the throttle on the way, and has the limits from
/// before stand again at the end. `watch` is called about once a second. Dropped half-way, the moves go on and the
/// throttle stays, since they need it: the next `status` that finds them done takes it off. The answer is what was taken
/// off.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked for longer than its timeout, or the moves were cancelled.
pub async fn finish(
    cluster: &Cluster,
    plan: &Plan,
    throttle: Option<&Throttle>,
    mut watch: impl FnMut(&Seen),
) -> Result<throttle::Limits> {
    let partitions: BTreeSet<At> = plan.moves.iter().map(super::Move::at).collect();
    let mut rate = throttle.map(|throttle| throttle.ceiling);
    // What was out of sync before is not the move's doing, and slowing it down would not mend it.
    let lagged = match throttle {
        Some(_) => patiently(async || out_of_sync(cluster, &partitions).await).await?,
        None => BTreeSet::new(),
    };
    let (mut judged, mut before) = (Instant::now(), None::<(Instant, Progress)>);
    loop {
        let mut progress = patiently(async || progress::look(cluster, Some(&partitions)).await).await?;
        if progress.partitions.is_empty() {
            break;
        }
        let now = Instant::now();
        if let Some((_, earlier)) = &before {
            progress.remember(earlier);
        }
        let speed = before.as_ref().map_or(0.0, |(at, earlier)| progress.rate_since(earlier, now.duration_since(*at)));
        watch(&Seen { progress: progress.clone(), rate: speed, throttle: rate });
        before = Some((now, progress));
        if let (Some(throttle), Some(old)) = (throttle, rate)
            && judged.elapsed() >= ADAPT_EVERY
        {
            judged = Instant::now();
            let behind = patiently(async || out_of_sync(cluster, &partitions).await).await?;
            let new = throttle::adapted(old, throttle.ceiling, !behind.is_subset(&lagged));
            if new != old {
                patiently(async || throttle.set(cluster, new).await).await?;
                rate = Some(new);
            }
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let cleared = match throttle {
        Some(throttle) => patiently(async || settle(cluster, Some(&throttle.standing)).await).await?,
        None => throttle::Limits::default(),
    };
    let done = Instant::now();
    loop {
        // Whoever is asked may be behind the controller, which says that nothing moves any more.
        match patiently(async || arrived(cluster, plan).await).await {
            Err(OpsError::Blocked { .. }) if done.elapsed() < HEARSAY => tokio::time::sleep(LOOK_EVERY / 4).await,
            outcome => return outcome.map(|()| cleared),
        }
    }
}

/// The partitions that do not move and have replicas out of sync on brokers that are alive.
async fn out_of_sync(cluster: &Cluster, moving: &BTreeSet<At>) -> Result<BTreeSet<At>> {
    let metadata = cluster.metadata(Topics::All).await?;
    let others = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| ((t.name.clone(), p.index), p)));
    let alive = |id: &i32| metadata.brokers.contains_key(id);
    let behind = others.filter(|(_, p)| p.replicas.iter().any(|id| alive(id) && !p.isr.contains(id)));
    Ok(behind.map(|(at, _)| at).filter(|at| !moving.contains(at)).collect())
}

/// Fails when partitions are not where the plan puts them although nothing moves them.
async fn arrived(cluster: &Cluster, plan: &Plan) -> Result<()> {
    let topics: BTreeSet<&String> = plan.moves.iter().map(|m| &m.topic).collect();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let metadata = cluster.metadata(Topics::Named(&topics)).await?;
    let elsewhere = plan.moves.iter().filter(|m| {
        let topic = metadata.topics.get(&m.topic);
        let partition = topic.and_then(|t| t.partitions.iter().find(|p| p.index == m.partition));
        partition.is_none_or(|p| p.replicas != m.to)
    });
    let elsewhere: Vec<String> = elsewhere.map(|m| name(&m.at())).collect();
    if elsewhere.is_empty() {
        return Ok(());
    }
    Err(OpsError::Blocked {
        message: format!("{} of {} partitions did not go where the plan puts them", elsewhere.len(), plan.moves.len()),
        details: elsewhere,
        hint: "somebody cancelled the move or ordered another one; apply the plan again to go on".to_owned(),
    })
}

/// Stops moves, of some partitions or all: they go back to where they were. What was stopped, and the throttle that
/// was taken off because nothing moves any more.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked or says no.
pub async fn cancel(
    cluster: &Cluster,
    only: Option<&BTreeSet<At>>,
    standing: Option<&PriorThrottles>,
) -> Result<(Vec<At>, throttle::Limits)> {
    let moving = requests::moving(cluster, only).await?;
    let wanted: BTreeMap<At, Option<Vec<i32>>> = moving.into_keys().map(|at| (at, None)).collect();
    if !wanted.is_empty() {
        let refused = requests::alter(cluster, &wanted, true).await?;
        if !refused.is_empty() {
            return Err(OpsError::Blocked {
                message: format!("{} of {} moves cannot be cancelled", refused.len(), wanted.len()),
                details: refused.iter().map(|(at, refusal)| format!("{}: {}", name(at), refusal.text())).collect(),
                hint: "`logbus partitions reassign status` shows what moves".to_owned(),
            });
        }
    }
    Ok((wanted.into_keys().collect(), settle(cluster, standing).await?))
}

/// Takes off what moves have left, if nothing moves; where it is known what stood before, that stands again.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked or says no.
pub async fn settle(cluster: &Cluster, standing: Option<&PriorThrottles>) -> Result<throttle::Limits> {
    if !requests::moving(cluster, None).await?.is_empty() {
        return Ok(throttle::Limits::default());
    }
    match standing {
        Some(standing) => standing.restore(cluster).await,
        None => throttle::clear_leftovers(cluster).await,
    }
}
