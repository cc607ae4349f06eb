//! Plan files and undo files, in the format of kafka-reassign-partitions.

use std::collections::BTreeMap;
use std::path::Path;

use crate::{ActionError, Result};
use logbus_client::{At, read_text};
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
    let text = read_text(path).map_err(|e| ActionError::file("read", path, &e))?;
    // `plan --out` writes an empty list if nothing has to move.
    let is_empty_plan = |entries: &[_]| entries.is_empty() && text.contains("\"partitions\"");
    let check =
        |entries: Vec<_>| if is_empty_plan(&entries) { Ok(entries) } else { file::check(&entries).map(|()| entries) };
    let entries = file::parse(&text).and_then(check).map_err(|e| {
        ActionError::failed(format!("{} is not a valid reassignment plan: {e}", path.display()))
            .with_hint("`logbus partitions reassign plan --out FILE` generates one")
    })?;
    if let Some(((at, id), dir)) = file::log_dirs(&entries).into_iter().next() {
        let message = format!("{}: the plan moves {} on broker {id} to log directory {dir}", path.display(), name(&at));
        return Err(ActionError::failed(message)
            .with_hint("use `logbus partitions move-dir` to move replicas between log directories"));
    }
    Ok(file::replicas(&entries))
}
