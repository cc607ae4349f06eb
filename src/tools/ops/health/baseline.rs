//! What a poller already knows about a cluster, so that an inspection does not request it again.

use std::collections::BTreeMap;
use std::time::Instant;

use crate::cluster::Nodes;
use crate::evidence::Evidence;
use crate::log_dirs::Directories;
use logbus_client::Metadata;

/// The responses that an inspection starts from. It requests what is absent.
#[derive(Debug, Default)]
pub struct Baseline {
    /// The start of the sample, if the polls count as a part of it.
    pub started: Option<Instant>,
    /// The nodes that did not respond.
    pub evidence: Option<Evidence>,
    /// The brokers that the cluster lists.
    pub brokers: Option<Nodes>,
    /// The metadata of all topics, and when it was requested.
    pub metadata: Option<(Metadata, Instant)>,
    /// The log directories of some brokers.
    pub log_dirs: BTreeMap<i32, Directories>,
    /// `min.insync.replicas` of some topics, or `None` if it may not be read.
    pub min_isr: BTreeMap<String, Option<usize>>,
}
