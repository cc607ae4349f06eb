//! The standard Prometheus process metrics. One that the operating system does not report is omitted.

use super::broker_names as metrics;
use super::prometheus::Page;
use logbus_platform::process;

pub(super) fn collect(page: &mut Page) {
    if let Some(count) = process::open_files() {
        page.add(&metrics::OPEN_FDS, &[], count as f64);
    }
    if let Some(limit) = process::file_limit() {
        page.add(&metrics::MAX_FDS, &[], limit as f64);
    }
    if let Some(bytes) = process::own_disk_bytes() {
        page.add(&metrics::DISK_READ, &[], bytes.read as f64);
        page.add(&metrics::DISK_WRITTEN, &[], bytes.written as f64);
    }
    if let Ok(usage) = process::own_usage() {
        page.add(&metrics::CPU_SECONDS, &[], usage.cpu_seconds);
        page.add(&metrics::VIRTUAL_MEMORY, &[], usage.virtual_bytes as f64);
        page.add(&metrics::RESIDENT_MEMORY, &[], usage.resident_bytes as f64);
    }
    if let Some(seconds) = process::own_start_time() {
        page.add(&metrics::START_TIME, &[], seconds);
    }
}
