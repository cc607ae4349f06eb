//! Reads a broker's resource usage from `/proc/PID`. The broker must run on the same host.

use std::fs;

use serde::Serialize;

use logbus_client::{ClientError, Result};

/// Measures the CPU and memory usage of a process.
#[derive(Clone, Copy, Debug)]
pub(super) struct Meter {
    pid: u32,
    cpu_at_start: f64,
}

/// A broker's resource usage during a benchmark.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct ResourceUsage {
    /// User and system CPU time of the process, in seconds.
    pub cpu_seconds: f64,
    /// CPU seconds per 10^9 bytes on the wire.
    pub cpu_seconds_per_gb: f64,
    /// CPU seconds per 10^6 records.
    pub cpu_seconds_per_million: f64,
    /// Resident memory at the end of the run, in bytes.
    pub rss_bytes: u64,
    /// Peak resident memory since the process started, in bytes.
    pub peak_rss_bytes: u64,
}

/// A broker's memory growth during a benchmark.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Growth {
    /// Resident memory before the run, in bytes.
    pub rss_before_bytes: u64,
    /// Resident memory after the run, in bytes.
    pub rss_after_bytes: u64,
    /// User and system CPU time while idle, in seconds.
    pub cpu_seconds: f64,
}

impl Growth {
    /// Returns the growth per item in bytes, given `count` items.
    pub fn bytes_per_item(&self, count: u64) -> f64 {
        self.rss_after_bytes.saturating_sub(self.rss_before_bytes) as f64 / count.max(1) as f64
    }
}

impl Meter {
    /// Starts measuring a process.
    pub(super) fn start(pid: u32) -> Result<Meter> {
        Ok(Meter { pid, cpu_at_start: cpu_seconds(pid)? })
    }

    /// Starts measuring the current process, which is the client.
    pub(super) fn current_process() -> Result<Meter> {
        Meter::start(std::process::id())
    }

    /// Returns the CPU seconds used since the meter started.
    pub(super) fn cpu(&self) -> Result<f64> {
        Ok(cpu_seconds(self.pid)? - self.cpu_at_start)
    }

    /// Returns the resource usage for a run that transferred `wire_bytes` and `records`.
    pub(super) fn usage(&self, wire_bytes: u64, records: u64) -> Result<ResourceUsage> {
        let cpu_seconds = self.cpu()?;
        let (rss_bytes, peak_rss_bytes) = memory(self.pid)?;
        Ok(ResourceUsage {
            cpu_seconds,
            cpu_seconds_per_gb: cpu_seconds * 1e9 / wire_bytes.max(1) as f64,
            cpu_seconds_per_million: cpu_seconds * 1e6 / records.max(1) as f64,
            rss_bytes,
            peak_rss_bytes,
        })
    }

    /// Returns the current resident memory in bytes.
    pub(super) fn resident(&self) -> Result<u64> {
        Ok(memory(self.pid)?.0)
    }
}

fn read(pid: u32, file: &str) -> Result<String> {
    let path = format!("/proc/{pid}/{file}");
    fs::read_to_string(&path).map_err(|e| ClientError::Config(format!("cannot measure process {pid}: {path}: {e}")))
}

fn cpu_seconds(pid: u32) -> Result<f64> {
    let stat = read(pid, "stat")?;
    // The command name is in parentheses and may contain any character. User and system time are fields 14 and 15.
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_ascii_whitespace().collect();
    let ticks = |n: usize| fields.get(n - 3).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
    Ok((ticks(14) + ticks(15)) as f64 / rustix::param::clock_ticks_per_second() as f64)
}

/// Returns the current and peak resident memory in bytes.
fn memory(pid: u32) -> Result<(u64, u64)> {
    let status = read(pid, "status")?;
    let kib = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.trim_start_matches(':').split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    Ok((kib("VmRSS").unwrap_or(0) * 1024, kib("VmHWM").unwrap_or(0) * 1024))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measures_a_live_process_and_reports_a_missing_one() {
        let meter = Meter::current_process().unwrap();
        let spent = meter.usage(1_000_000_000, 1_000_000).unwrap();
        assert!(spent.rss_bytes > 0 && spent.peak_rss_bytes >= spent.rss_bytes);
        assert_eq!(spent.cpu_seconds, spent.cpu_seconds_per_gb);
        let gone = Meter::start(u32::MAX).unwrap_err().to_string();
        assert!(gone.contains("/proc/4294967295/stat"), "{gone}");
    }
}
