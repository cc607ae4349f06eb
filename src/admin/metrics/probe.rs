//! Measures the time from producing a record to consuming it, for each broker.

use std::time::Duration;

/// The configuration of the latency probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeConfig {
    /// The topic that the probe creates and writes to.
    pub topic: String,
    /// The time between two records to the same broker.
    pub interval: Duration,
}

impl Default for ProbeConfig {
    fn default() -> ProbeConfig {
        ProbeConfig { topic: "logbus-probe".to_owned(), interval: Duration::from_secs(1) }
    }
}
