//! Checks that queries can use temporary files.

use std::env;
use std::path::PathBuf;

use rustix::fs::{Access, access};

/// Returns `max_bytes`, or 0 with a warning if there is no place for the files or no way to limit them.
pub(super) fn usable_bytes(max_bytes: u64) -> u64 {
    let problem = if max_bytes == 0 {
        return 0;
    } else if !logbus_sql::can_limit_temporary_files() {
        "their temporary files cannot be limited without Linux's /proc"
    } else if !has_directory() {
        "no directory for temporary files is writable; set TMPDIR"
    } else {
        return max_bytes;
    };
    tracing::warn!("the sorts and joins of queries must fit in memory, because {problem}");
    0
}

/// Tries the directories that SQLite does, except for its last resort, the working directory.
fn has_directory() -> bool {
    let named = ["SQLITE_TMPDIR", "TMPDIR"].into_iter().filter_map(env::var_os).map(PathBuf::from);
    let mut all = named.chain(["/var/tmp", "/usr/tmp", "/tmp"].map(PathBuf::from));
    all.any(|path| path.is_dir() && access(&path, Access::WRITE_OK | Access::EXEC_OK).is_ok())
}
