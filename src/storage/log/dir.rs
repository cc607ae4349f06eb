//! Lists the partition directories in a log directory (`log.dirs`).

use std::fs;
use std::path::{Path, PathBuf};

use super::error::{IoContext, LogError};
use super::files::{DirKind, parse_dir_name};
use logbus_model::{SortRows as _, TopicPartition};

/// A partition's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundLog {
    /// The partition, parsed from the directory name.
    pub partition: TopicPartition,
    /// Whether it is a current, future, deleted or stray log.
    pub kind: DirKind,
    /// The directory.
    pub path: PathBuf,
}

/// Lists the partition directories in a log directory, sorted by partition. Does not take the directory lock.
///
/// # Errors
/// [`LogError`] if the directory cannot be listed.
pub fn scan_log_dir(path: &Path) -> Result<Vec<FoundLog>, LogError> {
    let mut found = Vec::new();
    for entry in fs::read_dir(path).at("list", path)? {
        let entry = entry.at("list", path)?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        // A link whose target is missing is listed too, because its log must not be taken for a new one.
        let file_type = entry.file_type().at("stat", path)?;
        if !file_type.is_dir() && (!file_type.is_symlink() || entry.path().is_file()) {
            continue;
        }
        if let Some((partition, kind)) = parse_dir_name(&name) {
            found.push(FoundLog { partition, kind, path: entry.path() });
        }
    }
    found.sort_rows_by(|a, b| (&a.partition, &a.path).cmp(&(&b.partition, &b.path)));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::delete_dir_name;
    use logbus_model::TopicName;

    #[test]
    fn finds_partition_directories_and_ignores_other_entries() {
        let root = tempfile::tempdir().unwrap();
        let gone = delete_dir_name(&TopicPartition::new(TopicName::new("t").unwrap(), 2));
        for name in ["t-1", "t-0", "lost+found", gone.as_str()] {
            fs::create_dir(root.path().join(name)).unwrap();
        }
        fs::write(root.path().join("t-9"), "").unwrap();
        let found = scan_log_dir(root.path()).unwrap().into_iter();
        let found: Vec<_> = found.map(|f| (f.partition.partition, f.kind)).collect();
        assert_eq!(found, [(0, DirKind::Current), (1, DirKind::Current), (2, DirKind::Delete)]);
    }
}
