//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `watch::samples::BrokerSample`")]
    pub use logbus_watch::samples::BrokerSample;

    #[deprecated(note = "use `watch::ClusterSource`")]
    pub use logbus_watch::ClusterSource;

    #[deprecated(note = "use `watch::samples::GroupOffset`")]
    pub use logbus_watch::samples::GroupOffset;

    #[deprecated(note = "use `watch::samples::GroupSample`")]
    pub use logbus_watch::samples::GroupSample;

    #[deprecated(note = "use `watch::samples::PartitionSample`")]
    pub use logbus_watch::samples::PartitionSample;

    #[deprecated(note = "use `watch::samples::Snapshot`")]
    pub use logbus_watch::samples::Snapshot;

    #[deprecated(note = "use `watch::samples::TopicSample`")]
    pub use logbus_watch::samples::TopicSample;

    #[deprecated(note = "use `operations`")]
    pub mod acts {
        pub use crate::operations::*;
    }

    #[deprecated(note = "use `poll_once`")]
    pub async fn look(
        source: impl logbus_watch::poller::Source,
        options: crate::Options,
    ) -> Result<(logbus_watch::ClusterSnapshot, Vec<logbus_watch::findings::MissingData>), crate::TopError> {
        crate::poll_once(source, options).await
    }
}

pub(crate) mod operations {
    #[deprecated(note = "use `Operation`")]
    pub use crate::operations::Operation as Act;

    #[deprecated(note = "use `Preview`")]
    pub type Foreseen = crate::operations::Preview;

    #[deprecated(note = "use `OperationResult`")]
    pub use crate::operations::OperationResult as Told;
}
