//! The memory limit of a cgroup.

use std::path::Path;

/// Returns the lowest memory limit of a process's cgroup and its ancestors. `groups` is the text of `/proc/self/cgroup`.
///
/// A container without a cgroup namespace sees the host's path, but has its own group mounted as the root. That is the
/// last ancestor, so it is covered too.
pub(super) fn memory_limit(groups: &str, read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files): (&str, &[&str]) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"]),
            v1 if v1.split(',').any(|name| name == "memory") => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"]),
            _ => return None,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        let paths = groups.flat_map(|group| files.iter().map(move |file| Path::new(mount).join(group).join(file)));
        // Without a limit, version 2 has the word `max`, and version 1 a huge number.
        paths.filter_map(|path| read(&path)?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        memory_limit(groups, &|path| {
            let file = files.iter().find(|(name, _)| Path::new("/sys/fs/cgroup").join(name) == path)?;
            Some(format!("{}\n", file.1))
        })
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_applies() {
        assert_eq!(limit("0::/\n", &[("memory.max", "512"), ("memory.high", "max")]), Some(512));
        assert_eq!(limit("0::/pod/a:b\n", &[("pod/a:b/memory.max", "900"), ("pod/memory.max", "700")]), Some(700));
        assert_eq!(limit("0::/unit\n", &[("unit/memory.max", "max"), ("unit/memory.high", "300")]), Some(300));
    }

    #[test]
    fn version_1_has_the_limit_at_the_root_of_the_containers_mount() {
        let groups = "5:cpu,cpuacct:/docker/1f\n4:memory:/docker/1f\n0::/\n";
        assert_eq!(limit(groups, &[("memory/memory.limit_in_bytes", "256")]), Some(256));
    }

    #[test]
    fn there_is_no_limit_without_a_number() {
        assert_eq!(limit("0::/\n", &[("memory.max", "max")]), None);
        assert_eq!(limit("garbage\n\n0::/a\n", &[]), None);
    }
}
