//! Throughput and latency benchmarks.
//!
//! The client does as little as possible, so that the results reflect the broker: batches are built once, OS threads
//! write frames to blocking sockets, and only the headers of responses are parsed.
//!
//! Two baselines are included: a broker that responds immediately and stores nothing ([`null_broker`]), and the cost of
//! moving a gigabyte in and out with the kernel alone ([`floor`]).

mod connections;
mod consume;
mod floor;
mod latency;
mod meter;
mod null_broker;
mod partitions;
mod produce;
mod socket;
mod targets;

use std::sync::atomic::{AtomicU64, Ordering};

pub use connections::{ConnectionsBench, ConnectionsReport, connections};
pub use consume::{ConsumeBench, ConsumeReport, consume};
pub use floor::{FloorBench, FloorDirection, FloorReport, floor};
pub use latency::{LatencyBench, LatencyReport, latency};
pub use meter::{Growth, ResourceUsage};
pub use null_broker::NullBroker;
pub use partitions::{PartitionsBench, PartitionsReport, partitions};
pub use produce::{ProduceBench, ProduceReport, produce};

use hdrhistogram::Histogram;
use serde::Serialize;

use logbus_client::{ClientError, Result};
use logbus_model::ErrorCode;

/// A progress counter for a running benchmark.
#[derive(Debug, Default)]
pub struct Progress(AtomicU64);

impl Progress {
    fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// Returns the number of units completed so far. Each benchmark documents its unit.
    pub fn done(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Latencies in milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Percentiles {
    pub p50_ms: f64,
    pub p90_ms: f64,
    pub p99_ms: f64,
    pub p999_ms: f64,
    pub max_ms: f64,
    pub mean_ms: f64,
}

/// A histogram of latencies in nanoseconds, up to ten minutes, with three significant digits.
#[derive(Clone, Debug)]
struct Latencies(Histogram<u64>);

impl Latencies {
    fn new() -> Result<Latencies> {
        let histogram = Histogram::new_with_bounds(100, 600_000_000_000, 3);
        histogram.map(Latencies).map_err(|e| ClientError::Config(format!("cannot create the latency histogram: {e}")))
    }

    fn record(&mut self, elapsed: std::time::Duration) {
        self.0.saturating_record(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX));
    }

    /// Records the same latency once for each of `records` records.
    fn record_for(&mut self, elapsed: std::time::Duration, records: u64) {
        self.0.saturating_record_n(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX), records);
    }

    fn merge(&mut self, other: &Latencies) {
        // Both have the same bounds, so nothing can be out of range.
        let _ = self.0.add(&other.0);
    }

    fn percentiles(&self) -> Percentiles {
        let h = &self.0;
        if h.is_empty() {
            return Percentiles::default();
        }
        let quantile_ms = |q: f64| h.value_at_quantile(q) as f64 / 1e6;
        Percentiles {
            p50_ms: quantile_ms(0.5),
            p90_ms: quantile_ms(0.9),
            p99_ms: quantile_ms(0.99),
            p999_ms: quantile_ms(0.999),
            max_ms: h.max() as f64 / 1e6,
            mean_ms: h.mean() / 1e6,
        }
    }
}

/// Returns a fixed pseudo-random sequence of letters, so that the payload is not trivially compressible.
fn filler(len: usize) -> Vec<u8> {
    let mut state = 0x2545_f491_4f6c_dd1du64;
    let letter = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        b'a' + (state % 26) as u8
    };
    (0..len).map(letter).collect()
}

/// Converts the panic of a benchmark thread into an error.
fn thread_panicked<T>(_: T) -> ClientError {
    ClientError::refused("a benchmark thread panicked", ErrorCode::UnknownServerError, None)
}
