//! Measures a broker's resource usage. The broker must run on the same host.

use serde::Serialize;

use logbus_client::{ClientError, Result};
use logbus_platform::Usage;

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
    pub(crate) fn bytes_per_item(&self, count: u64) -> f64 {
        self.rss_after_bytes.saturating_sub(self.rss_before_bytes) as f64 / count.max(1) as f64
    }
}

impl Meter {
    /// Starts measuring a process.
    pub(super) fn start(pid: u32) -> Result<Meter> {
        Ok(Meter { pid, cpu_at_start: read(pid)?.cpu_seconds })
    }

    /// Like [`Meter::start`], but fails before the benchmark if [`Meter::usage`] would fail after it.
    pub(super) fn with_peak_memory(pid: u32) -> Result<Meter> {
        peak_memory(pid, read(pid)?)?;
        Meter::start(pid)
    }

    /// Starts measuring the current process, which is the client.
    pub(super) fn current_process() -> Result<Meter> {
        Meter::start(std::process::id())
    }

    /// Returns the CPU seconds used since the meter started.
    pub(super) fn cpu(&self) -> Result<f64> {
        Ok(read(self.pid)?.cpu_seconds - self.cpu_at_start)
    }

    /// Returns the resource usage for a run that transferred `wire_bytes` and `records`.
    pub(super) fn usage(&self, wire_bytes: u64, records: u64) -> Result<ResourceUsage> {
        let usage = read(self.pid)?;
        let cpu_seconds = usage.cpu_seconds - self.cpu_at_start;
        Ok(ResourceUsage {
            cpu_seconds,
            cpu_seconds_per_gb: cpu_seconds * 1e9 / wire_bytes.max(1) as f64,
            cpu_seconds_per_million: cpu_seconds * 1e6 / records.max(1) as f64,
            rss_bytes: usage.resident_bytes,
            peak_rss_bytes: peak_memory(self.pid, usage)?,
        })
    }

    /// Returns the current resident memory in bytes.
    pub(super) fn resident(&self) -> Result<u64> {
        Ok(read(self.pid)?.resident_bytes)
    }
}

fn read(pid: u32) -> Result<Usage> {
    logbus_platform::process::usage(pid).map_err(|e| ClientError::Config(format!("cannot measure process {pid}: {e}")))
}

fn peak_memory(pid: u32, usage: Usage) -> Result<u64> {
    usage.peak_resident_bytes.ok_or_else(|| {
        ClientError::Config(format!(
            "cannot measure process {pid}: this operating system does not report its peak memory; omit --broker-pid"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn measures_a_live_process_and_reports_a_missing_one() {
        let gone = Meter::start(u32::MAX).unwrap_err().to_string();
        assert!(gone.contains("cannot measure process 4294967295: "), "{gone}");
        assert!(Meter::current_process().unwrap().resident().unwrap() > 0);
        let meter = Meter::with_peak_memory(std::process::id());
        if logbus_platform::IS_PORTABLE {
            return assert!(meter.unwrap_err().to_string().contains("does not report its peak memory"));
        }
        let spent = meter.unwrap().usage(1_000_000_000, 1_000_000).unwrap();
        assert!(spent.rss_bytes > 0 && spent.peak_rss_bytes >= spent.rss_bytes);
        assert_eq!(spent.cpu_seconds, spent.cpu_seconds_per_gb);
    }
}
