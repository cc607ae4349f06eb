//! Prometheus metrics at `/metrics`. A broker reports its own node. `logbus admin` reports whole clusters.

pub mod broker_names;
mod clusters;
pub mod exporters;
mod group_lag;
mod gzip;
mod kafka_lag_exporter;
mod kafka_mixin;
mod kminion;
mod positions;
mod process;
mod prometheus;
pub(crate) mod scrape;

pub use crate::clusters::probe::ProbeConfig;
pub use prometheus::{Kind, Metric, MetricsSource, Page, RenderedLabels};
