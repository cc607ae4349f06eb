//! The standard Prometheus process metrics, read from `/proc/self`. They are omitted if it is not available.

use std::fs;

use super::broker_names as metrics;
use super::prometheus::Page;

pub(super) fn collect(page: &mut Page) {
    if let Ok(entries) = fs::read_dir("/proc/self/fd") {
        // Do not count the descriptor that reads the directory.
        page.add(&metrics::OPEN_FDS, &[], entries.count().saturating_sub(1) as f64);
    }
    if let Ok(io) = fs::read_to_string("/proc/self/io") {
        let bytes = |name: &str| io.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<u64>().ok());
        for (metric, name) in [(&metrics::DISK_READ, "read_bytes:"), (&metrics::DISK_WRITTEN, "write_bytes:")] {
            if let Some(bytes) = bytes(name) {
                page.add(metric, &[], bytes as f64);
            }
        }
    }
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return };
    let boot = fs::read_to_string("/proc/stat").ok().and_then(|text| boot_time(&text));
    let Some(numbers) = ProcStat::parse(&stat) else { return };
    let ticks = rustix::param::clock_ticks_per_second() as f64;
    page.add(&metrics::CPU_SECONDS, &[], numbers.cpu_ticks as f64 / ticks);
    page.add(&metrics::VIRTUAL_MEMORY, &[], numbers.virtual_bytes as f64);
    page.add(&metrics::RESIDENT_MEMORY, &[], (numbers.resident_pages * rustix::param::page_size() as u64) as f64);
    if let Some(boot) = boot {
        page.add(&metrics::START_TIME, &[], boot as f64 + numbers.start_ticks as f64 / ticks);
    }
}

/// The reported fields of `/proc/self/stat` (proc_pid_stat(5)).
#[derive(Debug, PartialEq, Eq)]
struct ProcStat {
    cpu_ticks: u64,
    start_ticks: u64,
    virtual_bytes: u64,
    resident_pages: u64,
}

impl ProcStat {
    fn parse(stat: &str) -> Option<ProcStat> {
        // The command name is in parentheses and may itself contain parentheses and spaces.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_ascii_whitespace().collect();
        // The first field after the name is field 3 in the man page.
        let field = |n: usize| fields.get(n - 3)?.parse::<u64>().ok();
        Some(ProcStat {
            cpu_ticks: field(14)? + field(15)?,
            start_ticks: field(22)?,
            virtual_bytes: field(23)?,
            resident_pages: field(24)?,
        })
    }
}

fn boot_time(stat: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_name_with_brackets_does_not_shift_the_fields() {
        let stat = "7 (a) b) c) S 1 7 7 0 -1 4194304 100 0 0 0 30 12 0 0 20 0 8 0 5000 104857600 2560 184467 1";
        let numbers = ProcStat { cpu_ticks: 42, start_ticks: 5000, virtual_bytes: 104_857_600, resident_pages: 2560 };
        assert_eq!(ProcStat::parse(stat), Some(numbers));
        assert_eq!(ProcStat::parse("garbage"), None);
        assert_eq!(boot_time("cpu 1 2\nbtime 1763777347\n"), Some(1_763_777_347));
    }
}
