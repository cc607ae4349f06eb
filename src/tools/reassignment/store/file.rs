//! Keeps a plan in a file, if the topic cannot be used. It also reads the files of logbus 0.5.0.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::VERSION;
use crate::lease::Lease;
use crate::{Job, Pace, PlannedMove, Record, State, Throttle, user_name};
use logbus_ops::cluster_identity::ClusterIdentity;
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::{OpsError, Result};
use logbus_planner::Move;

const PREFIX: &str = "logbus-plan-";
/// The subdirectory with the files of version 1.
const OLD_DIR: &str = "reassignments";

#[derive(Serialize, Deserialize)]
struct Content {
    version: u32,
    cluster: ClusterIdentity,
    job: Job,
    state: State,
}

/// The file of a cluster as it was read, if it has one.
#[derive(PartialEq)]
pub(crate) struct Found {
    cluster: ClusterIdentity,
    file: Option<(PathBuf, Vec<u8>)>,
}

/// Returns the files that may hold a plan.
pub(crate) fn paths(dir: &Path) -> Vec<PathBuf> {
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten();
    let new = list(dir).filter(|file| file.file_name().to_string_lossy().starts_with(PREFIX));
    let all = new.chain(list(&dir.join(OLD_DIR))).map(|file| file.path());
    Vec::from_iter(BTreeSet::from_iter(all.filter(|path| path.extension() == Some("json".as_ref()))))
}

/// A file that cannot be read is skipped, because it names no cluster. Planning again then reaches the same goal.
pub(super) fn read(dir: &Path, cluster: &ClusterIdentity) -> Result<(Option<Record>, Found)> {
    let of_cluster = paths(dir).into_iter().find_map(|path| {
        let bytes = fs::read(&path).ok()?;
        let (identity, record) = parse(&bytes).or_else(|| parse_version_1(&path, &bytes))?;
        identity.is_same(cluster).then_some((record.validate().ok()?, (path, bytes)))
    });
    let (record, file) = of_cluster.unzip();
    Ok((record, Found { cluster: cluster.clone(), file }))
}

fn parse(bytes: &[u8]) -> Option<(ClusterIdentity, Record)> {
    let Content { version, cluster, job, state } = serde_json::from_slice(bytes).ok()?;
    (version == VERSION).then(|| (cluster, Record { job: Arc::new(job), state }))
}

pub(super) fn replace(dir: &Path, found: &Found, record: &Record) -> Result<()> {
    let path =
        found.file.as_ref().map_or_else(|| dir.join(format!("{PREFIX}{}.json", record.job.id)), |file| file.0.clone());
    let content = Content {
        version: VERSION,
        cluster: found.cluster.clone(),
        job: (*record.job).clone(),
        state: record.state.clone(),
    };
    let _lock = lock(dir).map_err(|error| failed(&path, &error))?;
    if read(dir, &found.cluster)?.1 != *found {
        return Ok(());
    }
    let write = || {
        let new = path.with_extension("new");
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(&content)?)?;
        file.sync_all().and_then(|()| fs::rename(&new, &path))
    };
    write().map_err(|error| failed(&path, &error))
}

pub(super) fn remove(dir: &Path, found: &Found) -> Result<()> {
    let Some((path, _)) = &found.file else { return Ok(()) };
    lock(dir).and_then(|_lock| fs::remove_file(path)).map_err(|error| failed(path, &error))
}

fn lock(dir: &Path) -> io::Result<File> {
    fs::create_dir_all(dir)?;
    let file = File::options().create(true).append(true).open(dir.join(format!("{PREFIX}lock")))?;
    file.lock().map(|()| file)
}

fn failed(path: &Path, error: &io::Error) -> OpsError {
    OpsError::blocked(format!("cannot write {}: {error}", path.display()), "set XDG_STATE_HOME to a writable directory")
}

#[derive(Deserialize)]
struct Version1 {
    version: u32,
    cluster: ClusterIdentity,
    command: String,
    undo_file: PathBuf,
    job: Version1Job,
}

#[derive(Deserialize)]
struct Version1Job {
    moves: Vec<Move>,
    topic_ids: BTreeMap<String, String>,
    throttle: Option<(u64, PriorThrottles)>,
    moves_per_broker: Option<u32>,
    disk_limit: f64,
    disk_size: Option<u64>,
}

/// Version 1 does not say which moves have started, so all count as pending until the cluster shows otherwise. Its
/// process locks the file while it runs.
fn parse_version_1(path: &Path, bytes: &[u8]) -> Option<(ClusterIdentity, Record)> {
    let Version1 { version: 1, cluster, command, undo_file, job: old } = serde_json::from_slice(bytes).ok()? else {
        return None;
    };
    let job = Job {
        id: path.file_stem()?.to_string_lossy().into_owned(),
        round: 0,
        title: command.clone(),
        command,
        started_by: user_name(),
        undo_file,
        moves: old.moves.into_iter().map(|change| PlannedMove { change, bytes: 0 }).collect(),
        topic_ids: old.topic_ids,
        disk_limit: old.disk_limit,
        disk_size: old.disk_size,
        drained: Vec::new(),
        elections: Vec::new(),
    };
    let mut record = Record::new(job, old.moves_per_broker.map_or(Pace::AllAtOnce, Pace::PerBroker));
    record.state.throttle = old.throttle.map(|(rate, prior)| Throttle::new(rate, prior));
    if matches!(File::open(path).ok()?.try_lock_shared(), Err(TryLockError::WouldBlock)) {
        record.state.runner = Some(Lease::on_behalf_of("logbus 0.5.0 on this machine"));
        record.state.lock.clone_from(&record.state.runner);
    }
    Some((cluster, record))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures");

    fn cluster() -> ClusterIdentity {
        serde_json::from_str(r#"{"id":"5L6g3nShT-eMCtK--X86sw","servers":["kafka:9092"],"topic_ids":{}}"#).unwrap()
    }

    fn stored(dir: &str) -> Record {
        read(&Path::new(FIXTURES).join(dir), &cluster()).unwrap().0.unwrap()
    }

    #[test]
    fn a_plan_of_version_1_opens() {
        let Record { job, state } = stored("journal");
        assert_eq!((&*job.command, &job.change(0).to[..]), ("logbus brokers drain 3 --execute", &[1, 2][..]));
        assert_eq!((state.pace, state.pending.len(), state.live_runner()), (Pace::PerBroker(5), 1, None));
        assert_eq!(state.throttle.unwrap().prior.brokers[&1]["leader.replication.throttled.rate"], "90000000");
    }

    #[test]
    fn a_stored_plan_is_written_as_it_was_read() {
        let dir = tempfile::tempdir().unwrap();
        replace(dir.path(), &read(dir.path(), &cluster()).unwrap().1, &stored("plans")).unwrap();
        let text = |dir: &Path| fs::read_to_string(dir.join("logbus-plan-drain.json")).unwrap();
        assert_eq!(text(dir.path()), text(&Path::new(FIXTURES).join("plans")).trim());
    }

    #[test]
    fn of_two_writes_after_the_same_read_only_the_first_is_stored() {
        let dir = tempfile::tempdir().unwrap();
        let first = stored("plans");
        let (_, found) = read(dir.path(), &cluster()).unwrap();
        replace(dir.path(), &found, &first).unwrap();
        replace(dir.path(), &found, &stored("journal")).unwrap();
        assert_eq!((read(dir.path(), &cluster()).unwrap().0, paths(dir.path()).len()), (Some(first), 1));
    }
}
