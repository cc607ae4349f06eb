//! Deprecated methods of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod lag_facts;

impl crate::OpsError {
    #[deprecated(note = "use `is_retriable`")]
    pub fn may_pass(&self) -> bool {
        self.is_retriable()
    }
}

impl crate::evidence::Evidence {
    #[deprecated(note = "use `is_complete`")]
    pub const fn is_whole(&self) -> bool {
        self.is_complete()
    }

    #[deprecated(note = "use `has_controller`")]
    pub fn is_led(&self) -> bool {
        self.has_controller()
    }
}

impl crate::groups::PartitionLag {
    #[deprecated(note = "use `position`")]
    pub fn standing(&self) -> Option<crate::lag::GroupPosition> {
        self.position()
    }
}

impl crate::reassign::prior_throttles::PriorThrottles {
    #[deprecated(note = "use `read`")]
    pub async fn look(
        cluster: &logbus_client::Cluster,
        brokers: &std::collections::BTreeSet<i32>,
        topics: std::collections::BTreeSet<&String>,
    ) -> crate::Result<crate::reassign::prior_throttles::PriorThrottles> {
        Self::read(cluster, brokers, topics).await
    }
}
