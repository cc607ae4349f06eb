//! The optional probe, which writes one record through each broker and reads it back.
//!
//! [`topic`] keeps a partition on every broker, and [`round_trip`] sends a record through one of them. `health --probe`
//! does that once. The admin daemon does it continuously, and reports its latest [`Results`] to the same rule.

pub mod round_trip;
pub mod topic;

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::sync::watch;

use self::round_trip::ProbeError;

/// The default name of the probe's topic.
pub const TOPIC: &str = "logbus-probe";

/// Whether a check of the cluster includes the probe.
#[derive(Clone, Debug, Default)]
pub enum Probing {
    /// Nothing is written.
    #[default]
    Off,
    /// The check writes one record through each broker.
    Once,
    /// A running probe reports its results here.
    Continuous(watch::Receiver<Results>),
}

/// The latest results of a probe.
#[derive(Clone, Debug, Default)]
pub struct Results {
    /// The reason why the topic could not be checked, created or extended.
    pub topic_error: Option<String>,
    /// For each broker, the time from sending a record until a fetch returned it, or the error that retries did not end.
    pub brokers: BTreeMap<i32, Result<Duration, ProbeError>>,
}
