//! Finds a broker's disks from its log directories.

use std::collections::BTreeSet;

use logbus_ops::log_dirs::LogDirDescription;
use logbus_planner::Disk;

/// The free space of one file system may change by this much between two of a broker's system calls.
const SAME_FREE_BYTES: u64 = 4 << 20;

/// Returns the disks, and the position among them of each directory. There are none if a directory has no size.
/// `max_bytes` limits the size of all disks together.
pub(crate) fn of_dirs(
    dirs: &[&LogDirDescription],
    cordoned: &BTreeSet<String>,
    max_bytes: Option<u64>,
) -> (Vec<Disk>, Vec<usize>) {
    let mut disks = Vec::<Disk>::new();
    let mut positions = Vec::new();
    for dir in dirs {
        let size = |bytes: Option<i64>| bytes.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0);
        let disk = Disk {
            path: dir.path.clone(),
            total_bytes: size(dir.total_bytes),
            free_bytes: size(dir.usable_bytes).min(size(dir.total_bytes)),
            replica_bytes: dir.replicas.iter().map(|replica| size(Some(replica.size))).sum(),
            is_cordoned: cordoned.contains(&dir.path),
        };
        let known = disks.iter().position(|known| max_bytes.is_some() || is_same(known, &disk));
        positions.push(known.unwrap_or(disks.len()));
        let Some(known) = known.map(|position| &mut disks[position]) else {
            disks.push(disk);
            continue;
        };
        if !is_same(known, &disk) {
            (known.total_bytes, known.free_bytes) =
                (known.total_bytes + disk.total_bytes, known.free_bytes + disk.free_bytes);
        }
        known.replica_bytes += disk.replica_bytes;
        if known.is_cordoned {
            (known.path, known.is_cordoned) = (disk.path, disk.is_cordoned);
        }
    }
    if let (Some(max_bytes), [disk]) = (max_bytes, &mut disks[..])
        && !(1..=max_bytes).contains(&disk.total_bytes)
    {
        let free = if disk.total_bytes == 0 { max_bytes } else { disk.free_bytes };
        (disk.total_bytes, disk.free_bytes) = (max_bytes, free.min(max_bytes.saturating_sub(disk.replica_bytes)));
    }
    if disks.iter().any(|disk| disk.total_bytes == 0) { (Vec::new(), vec![0; dirs.len()]) } else { (disks, positions) }
}

/// No request names a file system. New disks of one model report the same figures too, but are nearly empty.
fn is_same(a: &Disk, b: &Disk) -> bool {
    let is_in_use =
        a.used_bytes() > a.total_bytes / 10 || a.replica_bytes.abs_diff(b.replica_bytes) > 2 * SAME_FREE_BYTES;
    a.total_bytes == b.total_bytes
        && a.free_bytes.abs_diff(b.free_bytes) <= SAME_FREE_BYTES.min(a.total_bytes / 1000)
        && is_in_use
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disks(dirs: &[(Option<i64>, i64)], max_bytes: Option<u64>) -> Vec<(u64, u64)> {
        let dir = |&(total_bytes, free): &(Option<i64>, i64)| LogDirDescription {
            path: String::new(),
            error: logbus_model::ErrorCode::None,
            total_bytes,
            usable_bytes: total_bytes.map(|_| free),
            replicas: Vec::new(),
        };
        let dirs = Vec::from_iter(dirs.iter().map(dir));
        let (disks, _) = of_dirs(&Vec::from_iter(&dirs), &BTreeSet::new(), max_bytes);
        disks.iter().map(|disk| (disk.total_bytes, disk.free_bytes)).collect()
    }

    #[test]
    fn directories_on_one_file_system_count_once_but_new_disks_count_each() {
        assert_eq!(disks(&[(Some(1000), 400), (Some(1000), 400), (Some(1000), 700)], None), [(1000, 400), (1000, 700)]);
        assert_eq!(disks(&[(Some(1000), 950), (Some(1000), 950)], None), [(1000, 950), (1000, 950)]);
    }

    #[test]
    fn a_given_size_replaces_an_unknown_or_a_larger_one() {
        assert_eq!(disks(&[(None, 0)], None), []);
        let sizes = [(None, 0), (Some(1000), 400), (Some(1000), 30), (Some(50), 20)];
        assert_eq!(sizes.map(|dir| disks(&[dir], Some(100))[0]), [(100, 100), (100, 100), (100, 30), (50, 20)]);
    }
}
