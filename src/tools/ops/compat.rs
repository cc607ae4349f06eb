//! Deprecated methods of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

pub(crate) mod held_back;
pub(crate) mod lag_facts;
pub(crate) mod stuck_partitions;

impl crate::OpsError {
    renamed!(fn may_pass(self: &Self) -> bool = Self::is_retriable);
}

impl crate::evidence::Evidence {
    renamed!(const fn is_whole(self: &Self) -> bool = Self::is_complete);
    renamed!(fn is_led(self: &Self) -> bool = Self::has_controller);
}

impl crate::groups::PartitionLag {
    renamed!(fn standing(self: &Self) -> Option<crate::lag::GroupPosition> = Self::position);
}

impl crate::reassign::prior_throttles::PriorThrottles {
    renamed!(async fn look(
        cluster: &logbus_client::Cluster,
        brokers: &std::collections::BTreeSet<i32>,
        topics: std::collections::BTreeSet<&String>,
    ) -> crate::Result<crate::reassign::prior_throttles::PriorThrottles> = Self::read);
}
