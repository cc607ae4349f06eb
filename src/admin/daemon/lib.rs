//! The admin daemon: a web console, a REST API compatible with Confluent's REST API v3, and Prometheus metrics, for any
//! number of Kafka clusters.
//!
//! The daemon uses only the Kafka protocol, through the same `ops` calls as the command-line tools. `logbus admin` runs
//! it as a process of its own. A broker runs it through the crate `embedded`, which supplies the broker's metrics
//! and authentication.

pub mod access;
pub mod actions;
mod clusters;
mod console;
mod daemon;
mod error;
mod file_version;
mod guard;
mod history;
mod http;
mod idempotency;
mod mcp;
pub mod metrics;
mod queries;
mod rest;
mod router;
mod schemas;

pub use clusters::{ClusterConfig, Polling, ReadProperties};
pub use daemon::{Daemon, DaemonConfig};
pub use error::{ApiResult, Problem};
pub use http::allowed_hosts::AllowedHosts;
pub use http::listen::{ConnectionInfo, TlsProvider};
pub use http::metrics_server::spawn_metrics_server;
pub use http::public_url::PublicUrl;
pub use http::tls_files::{KeySource, TlsFiles};
pub use mcp::{McpTools, serve_mcp_on_stdio};
pub use queries::QueryLimits;
