//! The executor of releases before 0.5.0, which starts all moves at once and does not check free space.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, Instant};

use logbus_client::{At, Cluster, Topics};
use logbus_model::{CollectRows as _, SuggestedCommand, plural};
use logbus_ops::reassign::apply::{nothing_moves, out_of_sync, settle, topic_ids};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::progress::{self, Progress};
use logbus_ops::reassign::throttle::{self, FOLLOWER_RATE, LEADER_RATE};
use logbus_ops::reassign::{Move, Plan, PlanError, file, gather, name, requests};
use logbus_ops::{OpsError, Result};

/// Interval between progress polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between throttle adjustments. ISRs need some time to show that a rate is too high.
const ADAPT_INTERVAL: Duration = Duration::from_secs(10);

/// Time that a broker may take to learn of the controller's changes.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(5);
/// Time to keep retrying while the cluster is unavailable. It is longer than an election or a broker restart.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);

/// Retries `request` on retriable errors for a limited time, because brokers may restart during a reassignment.
async fn with_retries<T>(mut request: impl AsyncFnMut() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        match request().await {
            Err(e) if e.is_retriable() && started.elapsed() < RETRY_TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            outcome => return outcome,
        }
    }
}

/// Options for starting a reassignment.
#[derive(Clone, Copy, Debug)]
pub struct StartOptions<'a> {
    /// The replication throttle in bytes per second, or `None` for no limit.
    pub throttle: Option<u64>,
    /// The path of the undo file.
    pub undo: &'a Path,
}

/// Validates a target assignment against the cluster's current state, and returns the plan that reaches it.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable, or a broker or partition in the assignment does not exist.
pub async fn plan_of(cluster: &Cluster, wanted: &BTreeMap<At, Vec<i32>>) -> Result<Plan> {
    if wanted.is_empty() {
        return Ok(Plan::default());
    }
    let topics: BTreeSet<&String> = wanted.keys().map(|(topic, _)| topic).to_set();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let layout = gather(cluster, Some(&topics)).await?;
    // A broker that is down may keep its existing replicas.
    let has = |at: &At, id: &i32| layout.partitions.get(at).is_some_and(|placed| placed.replicas.contains(id));
    let new = wanted.iter().flat_map(|(at, ids)| ids.iter().filter(move |id| !has(at, id)));
    if let Some(id) = new.into_iter().find(|id| !layout.brokers.contains_key(id)) {
        return Err(PlanError::NoSuchBroker(*id).into());
    }
    if let Some(at) = wanted.keys().find(|at| !layout.partitions.contains_key(at)) {
        return Err(OpsError::Blocked {
            message: format!("{}: the partition does not exist", name(at)),
            details: Vec::new(),
            hint: format!("`{}` lists its partitions", SuggestedCommand::new("topics describe").arg(&at.0)),
        });
    }
    Ok(Plan::between(&layout, wanted))
}

/// Writes the undo file, sets the throttle and starts the reassignments. Rejected partitions are listed in the error.
/// If none was started, the throttle and the file are removed again. Returns the throttle, for [`finish`].
///
/// # Errors
/// [`OpsError`] if the file cannot be written, or the cluster is unreachable or rejects a request.
pub async fn start(cluster: &Cluster, plan: &Plan, options: StartOptions<'_>) -> Result<Option<Throttle>> {
    nothing_moves(cluster).await?;
    let throttle = match options.throttle {
        Some(rate) => Some(Throttle::prepare(cluster, plan, rate).await?),
        None => None,
    };
    let ids = topic_ids(cluster, plan.moves.iter().map(|m| &m.topic)).await?;
    file::save_with_ids(options.undo, &plan.undo(), throttle.as_ref().map(|throttle| &throttle.prior), &ids).map_err(
        |e| {
            let exists = e.kind() == std::io::ErrorKind::AlreadyExists;
            OpsError::Blocked {
                message: format!("cannot write {}: {e}", options.undo.display()),
                details: Vec::new(),
                hint: if exists {
                    "it may be the undo file of an earlier reassignment: keep it, and choose another path with --undo"
                        .to_owned()
                } else {
                    "choose a writable path with --undo; no reassignment starts without an undo file".to_owned()
                },
            }
        },
    )?;
    let wanted = plan.target().into_iter().map(|(at, replicas)| (at, Some(replicas))).to_map();
    let refused = async {
        if let Some(throttle) = &throttle {
            throttle::limit_topics(cluster, &throttle.lists).await?;
            throttle.set(cluster, throttle.ceiling).await?;
        }
        requests::alter(cluster, &wanted, true).await
    }
    .await;
    let none_started = refused.as_ref().map_or(true, |refused| refused.len() == plan.moves.len());
    if none_started && let Some(throttle) = &throttle {
        // Report why the reassignment did not start, not why the throttle remains. `status` removes it later.
        let _ = settle(cluster, Some(&throttle.prior)).await;
    }
    // A request whose response was lost may have started. Otherwise there is nothing to undo.
    if none_started && !wanted.is_empty() && !refused.as_ref().is_err_and(OpsError::is_retriable) {
        let _ = std::fs::remove_file(options.undo);
    }
    let refused = refused?;
    if refused.is_empty() {
        return Ok(throttle);
    }
    Err(OpsError::Blocked {
        message: format!("{} of {} cannot be reassigned", refused.len(), plural(plan.moves.len(), "partition")),
        details: refused.iter().map(|(at, refusal)| format!("{}: {}", name(at), refusal.text())).collect(),
        hint: "the others are being reassigned: see `logbus partitions reassign status`".to_owned(),
    })
}

/// The throttle of a reassignment.
#[derive(Clone, Debug)]
pub struct Throttle {
    /// Maximum rate in bytes per second.
    ceiling: u64,
    /// The brokers whose rate this reassignment sets.
    brokers: BTreeSet<i32>,
    /// The throttled leader and follower replicas, by topic.
    lists: BTreeMap<String, (String, String)>,
    /// The throttles to restore afterwards.
    prior: PriorThrottles,
}

impl Throttle {
    /// Determines what to throttle for a plan. First removes leftovers of earlier reassignments. Keeps existing
    /// throttles that are at least as strict.
    async fn prepare(cluster: &Cluster, plan: &Plan, ceiling: u64) -> Result<Throttle> {
        // If this fails, the leftovers only affect a later `status`.
        let _ = settle(cluster, None).await;
        let routes = throttle::routes(&BTreeMap::new(), &plan.target(), &plan.undo());
        let lists = throttle::replica_lists(&routes);
        // A broker that is down, often the reason for the reassignment, sends nothing and cannot be configured.
        let live = cluster.metadata(Topics::None).await?.brokers;
        let brokers = throttle::brokers(&routes).into_iter().filter(|id| live.contains_key(id)).collect();
        let prior = PriorThrottles::read(cluster, &brokers, lists.keys().collect()).await?;
        let lists = lists.into_iter().filter(|(topic, _)| !prior.limits_all_of(topic)).to_map();
        Ok(Throttle { ceiling, brokers: prior.slowed_by(ceiling), lists, prior })
    }

    async fn set(&self, cluster: &Cluster, rate: u64) -> Result<()> {
        // Skip brokers that went down in the meantime, so that the others are still throttled.
        let live = cluster.metadata(Topics::None).await?.brokers;
        let brokers = self.brokers.iter().copied().filter(|id| live.contains_key(id)).collect();
        throttle::limit_brokers(cluster, &brokers, &[LEADER_RATE, FOLLOWER_RATE], rate).await
    }
}

/// A progress report for a running reassignment.
#[derive(Clone, Debug)]
pub struct ProgressUpdate {
    /// The partitions that are still being reassigned.
    pub progress: Progress,
    /// Bytes per second since the last poll.
    pub rate: f64,
    /// The current throttle.
    pub throttle: Option<u64>,
}

/// Waits until the plan is complete, adjusts the throttle meanwhile, and restores the earlier throttles at the end.
/// Calls `watch` about once a second. Returns the throttles that were removed.
///
/// If the future is dropped, the reassignments continue and keep their throttle. The next `status` that finds them
/// complete removes it.
///
/// # Errors
/// [`OpsError`] if the cluster stays unavailable, or the reassignments were cancelled.
pub async fn finish(
    cluster: &Cluster,
    plan: &Plan,
    throttle: Option<&Throttle>,
    mut watch: impl FnMut(&ProgressUpdate),
) -> Result<throttle::Limits> {
    let partitions: BTreeSet<At> = plan.moves.iter().map(Move::at).collect();
    let mut rate = throttle.map(|throttle| throttle.ceiling);
    // Replicas that were already out of sync are not caused by the reassignment, so a lower rate would not help them.
    let lagged = match throttle {
        Some(_) => with_retries(async || out_of_sync(cluster, &partitions).await).await?,
        None => BTreeSet::new(),
    };
    let mut adapted_at = Instant::now();
    let mut before = None::<(Instant, Progress)>;
    loop {
        let mut progress = with_retries(async || progress::poll(cluster, Some(&partitions)).await).await?;
        if progress.partitions.is_empty() {
            break;
        }
        let now = Instant::now();
        if let Some((_, earlier)) = &before {
            progress.remember(earlier);
        }
        let speed = before.as_ref().map_or(0.0, |(at, earlier)| progress.rate_since(earlier, now.duration_since(*at)));
        watch(&ProgressUpdate { progress: progress.clone(), rate: speed, throttle: rate });
        before = Some((now, progress));
        if let (Some(throttle), Some(old)) = (throttle, rate)
            && adapted_at.elapsed() >= ADAPT_INTERVAL
        {
            adapted_at = Instant::now();
            let behind = with_retries(async || out_of_sync(cluster, &partitions).await).await?;
            let new = throttle::adapted(old, throttle.ceiling, !behind.is_subset(&lagged));
            if new != old {
                with_retries(async || throttle.set(cluster, new).await).await?;
                rate = Some(new);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let cleared = match throttle {
        Some(throttle) => with_retries(async || settle(cluster, Some(&throttle.prior)).await).await?,
        None => throttle::Limits::default(),
    };
    let done = Instant::now();
    loop {
        // A broker's metadata may lag behind the controller, which has reported completion.
        match with_retries(async || verify_assignment(cluster, plan).await).await {
            Err(OpsError::Blocked { .. }) if done.elapsed() < PROPAGATION_TIMEOUT => {
                tokio::time::sleep(POLL_INTERVAL / 4).await
            }
            outcome => return outcome.map(|()| cleared),
        }
    }
}

/// Fails if a partition does not have its planned replicas after the reassignment has ended.
async fn verify_assignment(cluster: &Cluster, plan: &Plan) -> Result<()> {
    let topics: BTreeSet<&String> = plan.moves.iter().map(|m| &m.topic).to_set();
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
        message: format!(
            "{} of {} did not reach the planned assignment",
            elsewhere.len(),
            plural(plan.moves.len(), "partition")
        ),
        details: elsewhere,
        hint: "the reassignment was cancelled or replaced by another one; apply the plan again to continue".to_owned(),
    })
}
