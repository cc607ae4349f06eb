//! Items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub(crate) mod root {
    #[deprecated(note = "use `ClusterSnapshot`")]
    pub type Picture = crate::ClusterSnapshot;

    #[deprecated(note = "use `poller`")]
    pub mod looks {
        pub use crate::poller::*;
    }

    #[deprecated(note = "use `snapshot`")]
    pub mod picture {
        pub use crate::snapshot::*;
    }
}

pub(crate) mod details {
    #[deprecated(note = "use `DetailsResponse`")]
    pub use crate::details::DetailsResponse as Answer;

    #[deprecated(note = "use `DetailsRequest`")]
    pub use crate::details::DetailsRequest as Question;

    #[deprecated(note = "use `DetailsResult`")]
    pub use crate::details::DetailsResult as Told;
}

pub(crate) mod findings {
    #[deprecated(note = "use `MissingData`")]
    pub type Lack = crate::findings::MissingData;

    #[deprecated(note = "use `poll_warnings`")]
    pub fn lacking(snapshot: &crate::ClusterSnapshot) -> Vec<String> {
        crate::findings::poll_warnings(snapshot)
    }

    #[deprecated(note = "use `part_warnings`")]
    pub fn lacking_of(snapshot: &crate::ClusterSnapshot, part: crate::parts::Part) -> Vec<String> {
        crate::findings::part_warnings(snapshot, part)
    }

    #[deprecated(note = "use `missing_data`")]
    pub fn lacks(snapshot: &crate::ClusterSnapshot) -> Vec<crate::findings::MissingData> {
        crate::findings::missing_data(snapshot)
    }

    #[deprecated(note = "use `unavailable_offsets_partitions`")]
    pub fn out_of_sight(snapshot: &crate::ClusterSnapshot) -> usize {
        crate::findings::unavailable_offsets_partitions(snapshot)
    }
}

pub(crate) mod parts {
    #[deprecated(note = "use `PartData`")]
    pub use crate::parts::PartData as Look;

    #[deprecated(note = "use `PollResult`")]
    pub type Looked = crate::parts::PollResult;

    #[deprecated(note = "use `PollStatus`")]
    pub use crate::parts::PollStatus as Seen;
}

pub(crate) mod poller {
    #[deprecated(note = "use `poll`")]
    pub async fn look(source: &impl crate::poller::Source, part: crate::parts::Part) -> crate::parts::PollResult {
        crate::poller::poll(source, part).await
    }

    #[deprecated(note = "use `poll_all`")]
    pub async fn look_at(
        source: &std::sync::Arc<impl crate::poller::Source>,
        parts: Vec<crate::parts::Part>,
    ) -> Vec<crate::parts::PollResult> {
        crate::poller::poll_all(source, parts).await
    }

    #[deprecated(note = "use `poll_forever`")]
    pub async fn look_forever(
        source: std::sync::Arc<impl crate::poller::Source>,
        part: crate::parts::Part,
        pace: tokio::sync::watch::Receiver<std::time::Duration>,
        on_result: impl FnMut(crate::parts::PollResult) -> bool,
    ) {
        crate::poller::poll_forever(source, part, pace, on_result).await
    }

    #[deprecated(note = "use `poll_while_wanted`")]
    pub async fn look_while_wanted(
        source: std::sync::Arc<impl crate::poller::Source>,
        part: crate::parts::Part,
        pace: tokio::sync::watch::Receiver<std::time::Duration>,
        wanted: tokio::sync::watch::Receiver<Option<crate::parts::Part>>,
        on_result: impl FnMut(crate::parts::PollResult) -> bool,
    ) {
        crate::poller::poll_while_wanted(source, part, pace, wanted, on_result).await
    }
}

pub(crate) mod snapshot {
    #[deprecated(note = "use `ClusterSnapshot`")]
    pub type Picture = crate::ClusterSnapshot;
}

pub(crate) mod verdict {
    #[deprecated(note = "use `GroupStatus`")]
    pub use crate::verdict::GroupStatus as Doing;
}

impl crate::ClusterSnapshot {
    /// Returns the health check for the connectors, as `logbus health` reports it.
    pub fn connectors_check(&self) -> Option<logbus_ops::health::Check> {
        crate::inventory::survey::connectors_check(self).map(logbus_findings::compat::released_check)
    }
}

impl crate::parts::PollResult {
    #[deprecated(note = "use `reports_unreachable`")]
    pub fn tells_of_silence(&self) -> bool {
        self.reports_unreachable()
    }
}

impl crate::parts::PollStatus {
    #[deprecated(note = "use `unreachable_since`")]
    pub fn deaf(&self) -> Option<&crate::samples::Since> {
        self.unreachable_since()
    }
}

impl crate::samples::GroupOffset {
    #[deprecated(note = "use the field `lag`, which leaves out deleted records")]
    pub fn lag(&self) -> Option<u64> {
        Some(u64::try_from(self.end? - self.committed?).unwrap_or(0))
    }
}

impl crate::samples::PartitionSample {
    #[deprecated(note = "compare `replicas` with `isr`")]
    pub fn out_of_sync(&self) -> Vec<i32> {
        self.replicas.iter().copied().filter(|id| !self.isr.contains(id)).collect()
    }
}

impl crate::verdict::Verdict {
    #[deprecated(note = "use `is_problem`")]
    pub fn is_fault(&self) -> bool {
        self.is_problem()
    }
}
