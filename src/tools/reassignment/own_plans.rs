//! The copies that an admin daemon keeps of the plans that it has started. It resumes only a plan that equals its copy,
//! because any principal that may write to the topic could otherwise make it move replicas.

use std::fs;
use std::io;
use std::path::PathBuf;

use crate::Job;
use crate::store::local_dir;

const PREFIX: &str = "logbus-daemon-plan-";

/// Returns whether there is a copy for any cluster.
pub fn exist() -> bool {
    let mut files = fs::read_dir(local_dir()).into_iter().flatten().flatten();
    files.any(|file| file.file_name().to_string_lossy().starts_with(PREFIX))
}

fn path(key: &str) -> PathBuf {
    let plain = key.replace(|c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c), "_");
    local_dir().join(format!("{PREFIX}{plain}.json"))
}

/// Keeps the job that the daemon is starting on the cluster with this key.
pub fn keep(key: &str, job: &Job) -> io::Result<()> {
    fs::create_dir_all(local_dir())?;
    fs::write(path(key), serde_json::to_vec(job)?)
}

/// Returns the job that was kept last.
pub fn read(key: &str) -> Option<Job> {
    serde_json::from_slice(&fs::read(path(key)).ok()?).ok()
}

/// Removes the copy of a job that has ended.
pub fn forget(key: &str, job: &Job) {
    if read(key).is_some_and(|kept| kept.id == job.id) {
        let _ = fs::remove_file(path(key));
    }
}
