//! `--execute` and `--cancel`: reassignments between brokers and between log directories, and their throttles.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::{
    ReassignClient, ReassignError, assignments, clear_throttles, command_failed, execution_error, log_dirs, read,
    wrap_in_execution,
};
use crate::partitions::reassign_text as text;
use logbus_client::{At, Cluster, Topics};
use logbus_kafka_common::cluster::Failure;
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::Streams;
use logbus_kafka_common::java::number_set_order;
use logbus_kafka_common::report;
use logbus_model::{CollectRows as _, ErrorCode, SortRows as _};
use logbus_ops::OpsError;
use logbus_ops::reassign::file::{self, Entry};
use logbus_ops::reassign::requests::LogDirs;
use logbus_ops::reassign::throttle::{self, FOLLOWER_RATE, LEADER_RATE, LOG_DIRS_RATE};
use logbus_ops::reassign::{name, requests};

/// The backoff between attempts to move a replica to another log directory.
const MOVE_RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(super) async fn execute(
    cluster: &Cluster,
    options: &Options,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let path = options.value("reassignment-json-file")?.unwrap_or_default();
    let json = read(path)?;
    let inter_broker_throttle: i64 = options.number("throttle")?.unwrap_or(-1);
    let log_dir_throttle: i64 = options.number("replica-alter-log-dirs-throttle")?.unwrap_or(-1);
    let timeout: i64 = options.number("timeout")?.unwrap_or(10_000);
    let entries = file::parse(&json).and_then(|entries| file::check(&entries).map(|()| entries));
    let entries = entries.map_err(|error| text::plan_failure(&error))?;
    let wanted = file::replicas(&entries);
    let dirs = file::log_dirs(&entries);
    let moving = requests::moving(cluster, None).await.map_err(execution_error("listPartitionReassignments"))?;
    if !options.has("additional") && !moving.is_empty() {
        return Err(ReassignError::Terse(text::REASSIGNMENT_IN_PROGRESS.to_owned()));
    }
    let metadata =
        cluster.metadata(Topics::None).await.map_err(OpsError::from).map_err(execution_error("describeCluster"))?;
    let mut ids: Vec<i32> = wanted.values().flatten().copied().to_set().into_iter().collect();
    number_set_order(&mut ids);
    if let Some(unknown) = ids.iter().find(|id| !metadata.brokers.contains_key(id)) {
        return Err(command_failed(format!("Unknown broker id {unknown}")).into());
    }
    let topics: BTreeSet<&String> = wanted.keys().map(|(topic, _)| topic).to_set();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let mut current = assignments(cluster, &topics).await?;
    current.retain(|at, _| wanted.contains_key(at));
    let missing: Vec<String> = wanted.keys().filter(|at| !current.contains_key(at)).map(name).collect();
    if !missing.is_empty() {
        let message = format!("Unable to find partition: {}", missing.join(", "));
        return Err(wrap_in_execution(Failure::from_code(ErrorCode::UnknownTopicOrPartition, Some(&message))));
    }
    let on_disk = log_dirs(cluster, &current).await?;
    writeln!(
        streams.out,
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during rollback",
        file::format(&current, &on_disk)
    )?;
    if inter_broker_throttle >= 0 || log_dir_throttle >= 0 {
        writeln!(streams.out, "{}", text::THROTTLE_WARNING)?;
    }
    if let Ok(rate) = u64::try_from(inter_broker_throttle) {
        let routes = throttle::routes(&moving, &wanted, &current);
        let failed = execution_error("incrementalAlterConfigs");
        throttle::limit_topics(cluster, &throttle::replica_lists(&routes)).await.map_err(&failed)?;
        let brokers = throttle::brokers(&routes);
        throttle::limit_brokers(cluster, &brokers, &[LEADER_RATE, FOLLOWER_RATE], rate).await.map_err(&failed)?;
        writeln!(streams.out, "The inter-broker throttle limit was set to {rate} B/s")?;
    }
    if let Ok(rate) = u64::try_from(log_dir_throttle) {
        let brokers = dirs.keys().map(|(_, id)| *id).to_set();
        let limited = throttle::limit_brokers(cluster, &brokers, &[LOG_DIRS_RATE], rate).await;
        limited.map_err(execution_error("incrementalAlterConfigs"))?;
        writeln!(streams.out, "The replica-alter-dir throttle limit was set to {rate} B/s")?;
    }
    let targets = wanted.iter().map(|(at, ids)| (at.clone(), Some(ids.clone()))).to_map();
    let may_change = !options.has("disallow-replication-factor-change");
    let refused = requests::alter(cluster, &targets, may_change).await;
    let refused = refused.map_err(execution_error("alterPartitionReassignments"))?;
    for at in wanted.keys() {
        let refusal = refused.iter().find(|(other, _)| *other == at).map(|(_, refusal)| refusal.text());
        report::outcome("reassign", "partition", name(at), refusal.map_or(Ok(()), Err));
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
        let results =
            requests::alter_log_dirs(cluster, &pending).await.map_err(execution_error("alterReplicaLogDirs"))?;
        let mut started: Vec<(At, i32)> = Vec::new();
        for (replica, code) in results {
            match code {
                ErrorCode::None => started.push(replica),
                ErrorCode::ReplicaNotAvailable => {}
                other => {
                    let failure = command_failed(format!("Failed to alter dir for {}", text::replica(&replica)));
                    return Err(ReassignError::Thrown(failure, vec![Failure::from_code(other, None)]));
                }
            }
        }
        started.sort_rows_by_key(|(at, id)| (*id, at.clone()));
        for replica in &started {
            let dir = pending.remove(replica).unwrap_or_default();
            let at = name(&replica.0);
            let id = replica.1;
            report::action_done("move", "replica", format!("{at}-{id}"));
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
        tokio::time::sleep(MOVE_RETRY_BACKOFF).await;
    }
}

pub(super) async fn cancel(
    client: &ReassignClient,
    options: &Options,
    streams: &mut Streams<'_>,
) -> Result<(), ReassignError> {
    let cluster = &client.cluster;
    let json = read(options.value("reassignment-json-file")?.unwrap_or_default())?;
    let timeout: i64 = options.number("timeout")?.unwrap_or(10_000);
    let entries = file::parse(&json).map_err(|error| text::plan_failure(&error))?;
    let wanted: BTreeSet<At> = entries.iter().map(Entry::at).to_set();
    let moving =
        requests::moving(cluster, Some(&wanted)).await.map_err(execution_error("listPartitionReassignments"))?;
    let active = moving.into_iter().filter(|(_, m)| !m.adding.is_empty() || !m.removing.is_empty());
    let active: BTreeMap<At, Option<Vec<i32>>> = active.map(|(at, _)| (at, None)).to_map();
    report::set_kind(report::ACTIONS);
    if active.is_empty() {
        writeln!(streams.out, "None of the specified partition reassignments are active.")?;
    } else {
        let refused = requests::alter(cluster, &active, true).await;
        let refused = refused.map_err(execution_error("alterPartitionReassignments"))?;
        if !refused.is_empty() {
            let lines = refused.iter().map(|(at, refusal)| format!("\n{}: {}", name(at), refusal.text()));
            let lines: String = lines.collect();
            let suffix = text::plural(refused.len());
            return Err(ReassignError::Terse(format!("Error cancelling partition reassignment{suffix} for:{lines}")));
        }
        active.keys().for_each(|at| report::action_done("cancel", "partition", name(at)));
        let suffix = text::plural(active.len());
        let names = text::names(active.keys());
        writeln!(streams.out, "Successfully cancelled partition reassignment{suffix} for: {names}")?;
    }
    let dirs = file::log_dirs(&entries);
    let found = requests::on_disk(cluster, &dirs.keys().cloned().to_set()).await;
    let found = found.map_err(execution_error("describeReplicaLogDirs"))?;
    let original_dirs: LogDirs = found
        .into_iter()
        .filter(|(_, on)| on.future.is_some())
        .filter_map(|(replica, on)| Some((replica, on.current?)))
        .to_map();
    if original_dirs.is_empty() {
        // Kafka's tool prints no newline after this message.
        write!(streams.out, "None of the specified partition moves are active.")?;
    } else {
        move_dirs(cluster, original_dirs, timeout, streams).await?;
    }
    if options.has("preserve-throttles") { Ok(()) } else { clear_throttles(client, &entries, streams).await }
}
