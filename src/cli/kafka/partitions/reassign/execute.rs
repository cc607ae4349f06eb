//! `--execute` and `--cancel`: reassignments between brokers and between log directories, and their throttles.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::{ReassignError, Site, assignments, clear_throttles, future, log_dirs, nested, read, refuse};
use crate::answer;
use crate::cluster::Failure;
use crate::grammar::jopt::Options;
use crate::grammar::usage::Streams;
use crate::java::number_set_order;
use crate::partitions::reassign_text as text;
use logbus_client::{At, Cluster, Topics};
use logbus_model::{ErrorCode, SortRows as _};
use logbus_ops::OpsError;
use logbus_ops::reassign::file::{self, Entry};
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::throttle::{self, FOLLOWER_RATE, LEADER_RATE, LOG_DIRS_RATE};
use logbus_ops::reassign::{name, requests};

/// The backoff between attempts to move a replica to another log directory.
const MOVE_AGAIN: Duration = Duration::from_millis(100);

pub(super) async fn execute(
    cluster: &Cluster,
    options: &Options,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let path = options.value("reassignment-json-file")?.unwrap_or_default();
    let json = read(path)?;
    let between: i64 = options.number("throttle")?.unwrap_or(-1);
    let within: i64 = options.number("replica-alter-log-dirs-throttle")?.unwrap_or(-1);
    let timeout: i64 = options.number("timeout")?.unwrap_or(10_000);
    let entries = file::parse(&json).and_then(|entries| file::check(&entries).map(|()| entries));
    let entries = entries.map_err(|error| text::of_plan(&error))?;
    let (wanted, dirs) = (file::replicas(&entries), file::log_dirs(&entries));
    let moving = requests::moving(cluster, None).await.map_err(future("listPartitionReassignments"))?;
    if !options.has("additional") && !moving.is_empty() {
        return Err(ReassignError::Terse(text::IN_THE_WAY.to_owned()));
    }
    let metadata = cluster.metadata(Topics::None).await.map_err(OpsError::from).map_err(future("describeCluster"))?;
    let mut ids: Vec<i32> = wanted.values().flatten().copied().collect::<BTreeSet<_>>().into_iter().collect();
    number_set_order(&mut ids);
    if let Some(unknown) = ids.iter().find(|id| !metadata.brokers.contains_key(id)) {
        return Err(refuse(format!("Unknown broker id {unknown}")).into());
    }
    let topics: BTreeSet<&String> = wanted.keys().map(|(topic, _)| topic).collect();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let mut current = assignments(cluster, &topics).await?;
    current.retain(|at, _| wanted.contains_key(at));
    let missing: Vec<String> = wanted.keys().filter(|at| !current.contains_key(at)).map(name).collect();
    if !missing.is_empty() {
        let message = format!("Unable to find partition: {}", missing.join(", "));
        return Err(nested(Failure::of_code(ErrorCode::UnknownTopicOrPartition, Some(&message))));
    }
    let on_disk = log_dirs(cluster, &current).await?;
    writeln!(
        streams.out,
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during rollback",
        file::format(&current, &on_disk)
    )?;
    if between >= 0 || within >= 0 {
        writeln!(streams.out, "{}", text::VERIFY_LATER)?;
    }
    if let Ok(rate) = u64::try_from(between) {
        let routes = throttle::routes(&moving, &wanted, &current);
        let failed = future("incrementalAlterConfigs");
        throttle::limit_topics(cluster, &throttle::replica_lists(&routes)).await.map_err(&failed)?;
        let brokers = throttle::brokers(&routes);
        throttle::limit_brokers(cluster, &brokers, &[LEADER_RATE, FOLLOWER_RATE], rate).await.map_err(&failed)?;
        writeln!(streams.out, "The inter-broker throttle limit was set to {rate} B/s")?;
    }
    if let Ok(rate) = u64::try_from(within) {
        let brokers = dirs.keys().map(|(_, id)| *id).collect();
        let limited = throttle::limit_brokers(cluster, &brokers, &[LOG_DIRS_RATE], rate).await;
        limited.map_err(future("incrementalAlterConfigs"))?;
        writeln!(streams.out, "The replica-alter-dir throttle limit was set to {rate} B/s")?;
    }
    let orders = wanted.iter().map(|(at, ids)| (at.clone(), Some(ids.clone()))).collect();
    let may_change = !options.has("disallow-replication-factor-change");
    let refused = requests::alter(cluster, &orders, may_change).await;
    let refused = refused.map_err(future("alterPartitionReassignments"))?;
    for at in wanted.keys() {
        let refusal = refused.iter().find(|(other, _)| *other == at).map(|(_, refusal)| refusal.text());
        answer::outcome("reassign", "partition", name(at), refusal.map_or(Ok(()), Err));
    }
    if !refused.is_empty() {
        let lines = refused.iter().map(|(at, refusal)| format!("\n{}: {}", name(at), refusal.text()));
        return Err(ReassignError::Terse(format!("Error reassigning partition(s):{}", lines.collect::<String>())));
    }
    writeln!(
        streams.out,
        "Successfully started partition reassignment{} for {}",
        text::plural(wanted.len()),
        text::names(wanted.keys())
    )?;
    if dirs.is_empty() { Ok(()) } else { move_dirs(cluster, dirs, timeout, streams).await }
}

/// Retries until every log directory move has started, because a new replica takes time to appear on its broker.
async fn move_dirs(
    cluster: &Cluster,
    mut pending: LogDirs,
    timeout_ms: i64,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let deadline = Instant::now() + Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    loop {
        let answers = requests::alter_log_dirs(cluster, &pending).await.map_err(future("alterReplicaLogDirs"))?;
        let mut begun: Vec<(At, i32)> = Vec::new();
        for (replica, code) in answers {
            match code {
                ErrorCode::None => begun.push(replica),
                ErrorCode::ReplicaNotAvailable => {}
                other => {
                    let failure = refuse(format!("Failed to alter dir for {}", text::replica(&replica)));
                    return Err(ReassignError::Thrown(failure, vec![Failure::of_code(other, None)]));
                }
            }
        }
        begun.sort_rows_by_key(|(at, id)| (*id, at.clone()));
        for replica in &begun {
            let dir = pending.remove(replica).unwrap_or_default();
            let (at, id) = (name(&replica.0), replica.1);
            answer::did("move", "replica", format!("{at}-{id}"));
            writeln!(
                streams.out,
                "Successfully started moving log directory to {dir} for replica {at} with broker {id} "
            )?;
        }
        if pending.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let mut left: Vec<&(At, i32)> = pending.keys().collect();
            left.sort_rows_by_key(|(at, id)| (*id, at));
            let left: Vec<String> = left.into_iter().map(text::replica).collect();
            return Err(ReassignError::Terse(format!(
                "Timed out before log directory move{} could be started for: {}",
                text::plural(left.len()),
                left.join(",")
            )));
        }
        tokio::time::sleep(MOVE_AGAIN).await;
    }
}

pub(super) async fn cancel(site: &Site, options: &Options, streams: &mut Streams<'_>) -> Result<(), ReassignError> {
    let cluster = &site.cluster;
    let json = read(options.value("reassignment-json-file")?.unwrap_or_default())?;
    let timeout: i64 = options.number("timeout")?.unwrap_or(10_000);
    let entries = file::parse(&json).map_err(|error| text::of_plan(&error))?;
    let wanted: BTreeSet<At> = entries.iter().map(Entry::at).collect();
    let moving = requests::moving(cluster, Some(&wanted)).await.map_err(future("listPartitionReassignments"))?;
    let active = moving.into_iter().filter(|(_, m)| !m.adding.is_empty() || !m.removing.is_empty());
    let active: BTreeMap<At, Option<Vec<i32>>> = active.map(|(at, _)| (at, None)).collect();
    answer::of(answer::ACTIONS);
    if active.is_empty() {
        writeln!(streams.out, "None of the specified partition reassignments are active.")?;
    } else {
        let refused = requests::alter(cluster, &active, true).await;
        let refused = refused.map_err(future("alterPartitionReassignments"))?;
        if !refused.is_empty() {
            let lines = refused.iter().map(|(at, refusal)| format!("\n{}: {}", name(at), refusal.text()));
            let lines: String = lines.collect();
            let many = text::plural(refused.len());
            return Err(ReassignError::Terse(format!("Error cancelling partition reassignment{many} for:{lines}")));
        }
        active.keys().for_each(|at| answer::did("cancel", "partition", name(at)));
        let (many, names) = (text::plural(active.len()), text::names(active.keys()));
        writeln!(streams.out, "Successfully cancelled partition reassignment{many} for: {names}")?;
    }
    let dirs = file::log_dirs(&entries);
    let found = requests::on_disk(cluster, &dirs.keys().cloned().collect()).await;
    let found = found.map_err(future("describeReplicaLogDirs"))?;
    let back: LogDirs = found
        .into_iter()
        .filter(|(_, on)| on.future.is_some())
        .filter_map(|(replica, on)| Some((replica, on.current?)))
        .collect();
    if back.is_empty() {
        // Kafka's tool prints no newline after this message.
        write!(streams.out, "None of the specified partition moves are active.")?;
    } else {
        move_dirs(cluster, back, timeout, streams).await?;
    }
    if options.has("preserve-throttles") { Ok(()) } else { clear_throttles(site, &entries, streams).await }
}
