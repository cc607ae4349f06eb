//! Plan files and undo files, in the format of kafka-reassign-partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::{ActionError, Result};
use logbus_client::{At, Cluster, read_text};
use logbus_ops::log_dirs::{self, LogDirDescription};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::{file, name};
use logbus_reassignment::Job;

/// Writes a job's undo file, with the throttles that it replaces.
pub(super) fn write_undo_file(job: &Job, prior: Option<&PriorThrottles>) -> Result<()> {
    let path = &job.undo_file;
    let replicas = job.changes().map(|m| (m.at(), m.from.clone())).collect();
    let Err(error) = file::save(path, &replicas, prior, &job.topic_ids) else { return Ok(()) };
    let hint = match error.kind() {
        std::io::ErrorKind::AlreadyExists => {
            "it may be the undo file of an earlier reassignment: keep it, and choose another path with --undo"
        }
        _ => "choose a writable path with --undo; no reassignment starts without an undo file",
    };
    Err(ActionError::blocked(format!("cannot write {}: {error}", path.display()), hint))
}

/// Reads the throttles that an undo file recorded before its reassignment. Returns `None` for any other plan.
pub fn read_prior_throttles(path: &Path) -> Result<Option<PriorThrottles>> {
    read(path)?;
    let text = read_text(path).map_err(|e| ActionError::file("read", path, &e))?;
    Ok(file::prior_throttles(&text))
}

/// Reads a plan from a file.
pub fn read(path: &Path) -> Result<BTreeMap<At, Vec<i32>>> {
    Ok(file::replicas(&entries(path)?))
}

/// Reads a plan that is to be applied. Fails if it needs a replica in a log directory that logbus would not choose.
pub(crate) async fn read_applicable(cluster: &Cluster, path: &Path) -> Result<BTreeMap<At, Vec<i32>>> {
    let entries = entries(path)?;
    let wanted = file::log_dirs(&entries);
    let brokers = Vec::from_iter(BTreeSet::from_iter(wanted.keys().map(|(_, id)| *id)));

    for (id, described) in log_dirs::describe(cluster, &brokers).await {
        let mut of_broker = wanted.iter().filter(|((_, broker), _)| *broker == id).map(|((at, _), dir)| (at, dir));
        let problem = match described {
            Ok(dirs) => first_misplaced(&dirs, &mut of_broker)
                .map(|(at, dir)| format!("the plan moves {} on broker {id} to log directory {dir}", name(at))),
            Err(error) => Some(format!("cannot check the log directories that the plan names on broker {id}: {error}")),
        };
        if let Some(problem) = problem {
            let hint = "replace the directory with \"any\", or apply the plan with `logbus kafka-reassign-partitions`, which \
                        also moves replicas between directories";
            return Err(ActionError::failed(format!("{}: {problem}", path.display())).with_hint(hint));
        }
    }
    Ok(file::replicas(&entries))
}

/// Returns the first replica whose directory neither has it already, nor is the broker's only one.
fn first_misplaced<'a>(
    dirs: &[LogDirDescription],
    wanted: &mut dyn Iterator<Item = (&'a At, &'a String)>,
) -> Option<(&'a At, &'a String)> {
    let mut current = BTreeMap::new();
    for dir in dirs {
        let replicas = dir.replicas.iter().filter(|replica| !replica.is_future);
        current.extend(replicas.map(|replica| ((replica.topic.as_str(), replica.partition), dir)));
    }

    let only = if let [only] = dirs { Some(only) } else { None };
    for (at, path) in wanted {
        let actual = only.or_else(|| current.get(&(at.0.as_str(), at.1)).copied());
        if actual.is_none_or(|dir| Path::new(&dir.path) != Path::new(path)) {
            return Some((at, path));
        }
    }
    None
}

fn entries(path: &Path) -> Result<Vec<file::Entry>> {
    let text = read_text(path).map_err(|e| ActionError::file("read", path, &e))?;
    // `plan --out` writes an empty list if nothing has to move.
    let is_empty_plan = |entries: &[_]| entries.is_empty() && text.contains("\"partitions\"");
    let check =
        |entries: Vec<_>| if is_empty_plan(&entries) { Ok(entries) } else { file::check(&entries).map(|()| entries) };
    file::parse(&text).and_then(check).map_err(|e| {
        ActionError::failed(format!("{} is not a valid reassignment plan: {e}", path.display()))
            .with_hint("`logbus partitions reassign plan --out FILE` generates one")
    })
}
