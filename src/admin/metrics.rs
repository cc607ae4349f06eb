//! Prometheus metrics at `/metrics`.

pub mod broker_names;
pub mod exporters;
pub(crate) mod group_lag;
mod kminion;
mod probe;
mod process;
mod prometheus;
pub(crate) mod scrape;

pub use probe::ProbeConfig;
pub use prometheus::{Kind, Metric, MetricsSource, Page};
