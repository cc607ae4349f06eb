//! The reasons why no plan exists.

use logbus_model::format::size;

/// The reason why no plan exists.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum PlanError {
    /// The snapshot contradicts itself.
    #[error("the snapshot is invalid: {0}")]
    InvalidSnapshot(String),
    /// The goal names a broker that does not exist, or that is down and would get replicas.
    #[error("broker {0} is not registered, or is fenced")]
    NoSuchBroker(i32),
    /// The goal names a broker that cannot get replicas.
    #[error("broker {broker} cannot get replicas, because {reason}")]
    Ineligible {
        /// The broker.
        broker: i32,
        /// A clause such as `it is cordoned`.
        reason: &'static str,
    },
    /// A partition needs more replicas than there are eligible brokers.
    #[error("not enough brokers for {partition}: {wanted} needed, {usable} available")]
    TooFewBrokers {
        /// `topic-partition`.
        partition: String,
        /// The number of replicas.
        wanted: usize,
        /// The number of eligible brokers.
        usable: usize,
    },
    /// A partition would lose a rack that a broker could provide once it is back.
    #[error("{partition} would be spread over fewer racks, because broker {broker} is not available")]
    RackIsDown {
        /// `topic-partition`.
        partition: String,
        /// The broker.
        broker: i32,
    },
    /// No eligible broker has the space for a replica.
    #[error(
        "not enough disk space for {partition} ({}): broker {broker} could take only {} more below the limit of \
         {limit_percent}%{}",
        size(*.bytes), size(*.headroom), if *.is_for_racks { ", and other brokers are in the wrong rack" } else { "" }
    )]
    NoSpace {
        /// `topic-partition`.
        partition: String,
        /// Its size.
        bytes: u64,
        /// The possible broker with the most space.
        broker: i32,
        /// That space, after the plan's other moves.
        headroom: u64,
        /// The limit of disk usage.
        limit_percent: f64,
        /// Whether another broker has the space, but would worsen the spread over racks.
        is_for_racks: bool,
    },
}
