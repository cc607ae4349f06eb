//! Names and finds undo files when the operator does not specify a path.

use std::env::var_os;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use logbus_model::{SortRows, TimestampMs};

/// The environment variable that overrides the undo directory.
const DIR_ENV: &str = "LOGBUS_UNDO_DIR";

/// Returns the undo directory. Without a home directory, it is the working directory.
pub fn dir() -> PathBuf {
    let in_state = || state_dir().map(|state| state.join("undo"));
    path_in(DIR_ENV).or_else(in_state).or_else(|| path_in("HOME")).unwrap_or_default()
}

/// Returns the directory for the state of this user's commands.
fn state_dir() -> Option<PathBuf> {
    path_in("XDG_STATE_HOME").map(|state| state.join("logbus")).or_else(|| state_in_home(&path_in("HOME")?))
}

/// Returns the directory for the journal of changes, and for the files of running reassignments. Scripts list
/// `LOGBUS_UNDO_DIR`, so that is used only without a state directory. Without either, there is none.
pub fn changes_dir() -> Option<PathBuf> {
    let is_writable =
        |dir: &PathBuf| dir.ancestors().find_map(|dir| fs::metadata(dir).ok()).is_some_and(|m| m.is_dir());
    let chosen = state_dir().map(|state| state.join("changes")).filter(is_writable).unwrap_or_else(dir);
    (!chosen.as_os_str().is_empty()).then_some(chosen)
}

fn path_in(variable: &str) -> Option<PathBuf> {
    var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// A service user's home may be a log directory. Kafka ignores unknown files there, but fails on an unknown directory.
fn state_in_home(home: &Path) -> Option<PathBuf> {
    (!home.join("meta.properties").exists()).then(|| home.join(".local/state/logbus"))
}

/// Returns the file name prefix for one kind of change.
fn file_prefix(what: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "._-".contains(c) { c } else { '_' };
    format!("logbus-undo-{}-", what.chars().map(plain).take(100).collect::<String>())
}

/// Returns candidate paths for a change made at `now`, in order of preference.
fn candidate_paths(dir: &Path, what: &str, now: TimestampMs) -> impl Iterator<Item = PathBuf> {
    // A problem with the directory is reported when the file is written.
    let _ = fs::create_dir_all(dir);
    let dir = dir.to_owned();
    let prefix = file_prefix(what);
    (now.0..).map(move |at| dir.join(format!("{prefix}{at}.json")))
}

/// Returns an unused path for an undo file. `what` identifies the change.
pub fn file(what: &str) -> PathBuf {
    candidate_paths(&dir(), what, TimestampMs::now()).find(|path| !path.exists()).unwrap_or_default()
}

/// Creates a new undo file, even if another process creates one for the same kind of change at the same time.
///
/// # Errors
/// The path and the I/O error.
pub fn create(what: &str) -> Result<(PathBuf, File), (PathBuf, io::Error)> {
    create_in(&dir(), what, TimestampMs::now())
}

fn create_in(dir: &Path, what: &str, now: TimestampMs) -> Result<(PathBuf, File), (PathBuf, io::Error)> {
    let mut names = candidate_paths(dir, what, now);
    loop {
        let path = names.next().unwrap_or_default();
        match File::create_new(&path) {
            Ok(file) => return Ok((path, file)),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
            Err(e) => return Err((path, e)),
        }
    }
}

/// Returns the undo files for one kind of change in the undo directory and the working directory, newest first.
pub(crate) fn files(what: &str) -> Vec<PathBuf> {
    files_in(&[dir(), PathBuf::from(".")], &file_prefix(what))
}

fn files_in(dirs: &[impl AsRef<Path>], prefix: &str) -> Vec<PathBuf> {
    let entries = dirs.iter().filter_map(|dir| fs::read_dir(dir).ok()).flatten().flatten();
    let found = entries.filter_map(|entry| {
        let name = entry.file_name();
        let at: i64 = name.to_str()?.strip_prefix(prefix)?.strip_suffix(".json")?.parse().ok()?;
        Some((at, entry.path()))
    });
    let mut found: Vec<_> = found.collect();
    found.sort_rows();
    found.into_iter().rev().map(|(_, path)| path).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_only_the_groups_undo_files_newest_first() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["reset-billing-5", "reset-billing-12", "reset-billing-new-99", "reset-audit-50"] {
            fs::write(dir.path().join(format!("logbus-undo-{name}.json")), "").unwrap();
        }
        let found = |group: &str| files_in(&[dir.path()], &file_prefix(&format!("reset-{group}")));
        assert_eq!(found("billing"), [12, 5].map(|at| dir.path().join(format!("logbus-undo-reset-billing-{at}.json"))));
        assert!(found("nobody").is_empty());
    }

    #[test]
    fn no_directory_is_created_in_a_home_that_is_a_log_directory() {
        let home = tempfile::tempdir().unwrap();
        assert_eq!(state_in_home(home.path()), Some(home.path().join(".local/state/logbus")));
        fs::write(home.path().join("meta.properties"), "").unwrap();
        assert_eq!(state_in_home(home.path()), None);
    }

    #[test]
    fn changes_in_the_same_millisecond_get_separate_files() {
        let dir = tempfile::tempdir().unwrap();
        let created = [(); 3].map(|()| create_in(dir.path(), "reset-billing", TimestampMs(5)).unwrap().0);
        assert_eq!(created, [5, 6, 7].map(|at| dir.path().join(format!("logbus-undo-reset-billing-{at}.json"))));
        let (path, _) = create_in(&created[0], "reset-billing", TimestampMs(5)).unwrap_err();
        assert!(path.starts_with(&created[0]), "a path that is not a directory fails without retries");
    }
}
