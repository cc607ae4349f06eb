//! Prometheus metrics at `/metrics`. A broker reports its own node. `logbus admin` reports whole clusters.

pub mod broker_names;
mod clusters;
pub mod exporters;
pub(crate) mod group_lag;
mod gzip;
mod kminion;
pub(crate) mod probe;
mod process;
mod prometheus;
pub(crate) mod scrape;

pub use probe::ProbeConfig;
pub use prometheus::{Kind, Metric, MetricsSource, Page};
