//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

pub mod drain;
mod executor;
pub(crate) mod lag_facts;

pub(crate) mod root {
    #[deprecated(note = "use `manifest`")]
    pub mod declared {
        pub use crate::manifest::*;
    }

    #[deprecated(note = "use `offline::dump`")]
    pub mod dump {
        pub use logbus_offline::dump::*;
    }

    #[deprecated(note = "use `offline::history`")]
    pub mod history {
        pub use logbus_offline::history::*;
    }

    #[deprecated(note = "use `java_regex`")]
    pub mod java_regex {
        pub use logbus_java_regex::*;
    }

    #[deprecated(note = "use `offline::metadata_tree`")]
    pub mod metadata_tree {
        pub use logbus_offline::metadata_tree::*;
    }

    #[deprecated(note = "use `offline::reindex`")]
    pub mod reindex {
        pub use logbus_offline::reindex::*;
    }

    #[deprecated(note = "use `authorization`")]
    pub mod rights {
        pub use crate::authorization::*;
    }

    #[deprecated(note = "use `offline::storage`")]
    pub mod storage {
        pub use logbus_offline::storage::*;
    }
}

pub(crate) mod brokers {
    #[deprecated(note = "use `LogDirSpace`")]
    pub type LogDir = crate::brokers::LogDirSpace;
}

pub(crate) mod csv {
    #[deprecated(note = "use `escape_formula`")]
    pub fn inert(text: &str) -> std::borrow::Cow<'_, str> {
        crate::csv::escape_formula(text)
    }
}

pub(crate) mod doctor_node {
    #[deprecated(note = "use `PeerLink`")]
    pub type Way = crate::doctor::node::PeerLink;
}

pub(crate) mod elections {
    #[deprecated(note = "use `preview`")]
    pub async fn foresee(
        cluster: &logbus_client::Cluster,
        kind: crate::elections::ElectionType,
        partitions: Option<&[(String, i32)]>,
    ) -> crate::Result<Vec<crate::elections::Election>> {
        crate::elections::preview(cluster, kind, partitions).await
    }
}

pub(crate) mod groups {
    #[deprecated(note = "use `list_unsorted`")]
    pub async fn list_as_answered(
        cluster: &logbus_client::Cluster,
        states: &[String],
        types: &[String],
    ) -> crate::Result<(Vec<crate::groups::ListedGroup>, Vec<(i32, crate::Refusal)>)> {
        crate::groups::list_unsorted(cluster, states, types).await
    }

    #[deprecated(note = "use `groups::undo_file`")]
    pub mod way_back {
        pub use crate::groups::undo_file::*;
    }

    #[deprecated(note = "use `all_partition_offsets`")]
    pub async fn whole_offsets(
        cluster: &logbus_client::Cluster,
        group: &crate::groups::DescribedGroup,
    ) -> crate::Result<Vec<crate::groups::PartitionLag>> {
        crate::groups::all_partition_offsets(cluster, group).await
    }
}

pub(crate) mod groups_reset {
    #[deprecated(note = "use `OffsetReset`")]
    pub type Move = crate::groups::reset::OffsetReset;

    #[deprecated(note = "use `ClampReason`")]
    pub use crate::groups::reset::ClampReason as Note;

    #[deprecated(note = "use `check_inactive`")]
    pub async fn movable(cluster: &logbus_client::Cluster, group: &str) -> crate::Result<()> {
        crate::groups::reset::check_inactive(cluster, group).await
    }
}

pub(crate) mod groups_share {
    #[deprecated(note = "use `reject_share_group`")]
    pub async fn refuse(cluster: &logbus_client::Cluster, plan: &crate::groups::reset::ResetPlan) -> crate::Result<()> {
        crate::groups::share::reject_share_group(cluster, plan).await
    }
}

pub(crate) mod health {
    #[deprecated(note = "use `Sampling`")]
    pub type Look = crate::health::Sampling;
}

pub(crate) mod in_sync {
    #[deprecated(note = "use `AddingReplicas`")]
    pub use crate::in_sync::AddingReplicas as Made;

    #[deprecated(note = "use `adding_replicas`")]
    pub async fn made(
        cluster: &logbus_client::Cluster,
        metadata: &logbus_client::Metadata,
    ) -> crate::in_sync::AddingReplicas {
        crate::in_sync::adding_replicas(cluster, metadata).await
    }
}

pub(crate) mod isr {
    #[deprecated(note = "use `OutOfSyncReason`")]
    pub use crate::isr::OutOfSyncReason as Why;
}

pub(crate) mod lag {
    #[deprecated(note = "use `PartitionVerdict`")]
    pub type JudgedPartition = crate::lag::PartitionVerdict;

    #[deprecated(note = "use `evaluate`")]
    pub fn judge(facts: &crate::lag::Facts, reader: &crate::lag::Reader) -> (crate::lag::Verdict, Option<f64>) {
        crate::lag::evaluate(facts, reader)
    }

    #[deprecated(note = "use `evaluate_with`")]
    pub fn judge_with(
        facts: &crate::lag::Facts,
        reader: &crate::lag::Reader,
        activity: &crate::lag::Activity,
    ) -> (crate::lag::Verdict, Option<f64>) {
        crate::lag::evaluate_with(facts, reader, activity)
    }
}

pub(crate) mod log_dirs {
    #[deprecated(note = "use `LogDirDescription`")]
    pub type LogDir = crate::log_dirs::LogDirDescription;
}

pub(crate) mod manifest {
    #[deprecated(note = "use `ChangeResult`")]
    pub use crate::manifest::ChangeResult as Done;

    #[deprecated(note = "use `apply`")]
    pub async fn carry_out<'a>(
        cluster: &logbus_client::Cluster,
        changes: &'a [crate::manifest::Change],
    ) -> crate::Result<Vec<crate::manifest::ChangeResult<'a>>> {
        crate::manifest::apply(cluster, changes).await
    }
}

pub(crate) mod reassign {
    #[deprecated(note = "use `reassign::prior_throttles`")]
    pub mod standing {
        pub use crate::reassign::prior_throttles::*;
    }
}

pub(crate) mod reassign_apply {
    pub use super::executor::*;

    #[deprecated(note = "use `StartOptions`")]
    pub type Order<'a> = crate::reassign::apply::StartOptions<'a>;

    #[deprecated(note = "use `ProgressUpdate`")]
    pub type Seen = crate::reassign::apply::ProgressUpdate;
}

pub(crate) mod reassign_file {

    #[deprecated(note = "use `prior_throttles`")]
    pub fn standing(text: &str) -> Option<crate::reassign::prior_throttles::PriorThrottles> {
        crate::reassign::file::prior_throttles(text)
    }
}

pub(crate) mod reassign_prior_throttles {
    #[deprecated(note = "use `PriorThrottles`")]
    pub type Standing = crate::reassign::prior_throttles::PriorThrottles;
}

pub(crate) mod reassign_progress {
    #[deprecated(note = "use `poll`")]
    pub async fn look(
        cluster: &logbus_client::Cluster,
        only: Option<&std::collections::BTreeSet<logbus_client::At>>,
    ) -> crate::Result<crate::reassign::progress::Progress> {
        crate::reassign::progress::poll(cluster, only).await
    }
}

pub(crate) mod reassign_throttle {
    #[deprecated(note = "use `set_throttle`")]
    pub async fn hold(
        cluster: &logbus_client::Cluster,
        brokers: &[i32],
        topics: &[String],
        rate: u64,
        dry_run: bool,
    ) -> crate::Result<(crate::reassign::throttle::Limits, crate::reassign::throttle::Silent)> {
        crate::reassign::throttle::set_throttle(cluster, brokers, topics, rate, dry_run).await
    }

    #[deprecated(note = "use `available_limits`")]
    pub async fn limits_told(
        cluster: &logbus_client::Cluster,
    ) -> crate::Result<(crate::reassign::throttle::Limits, crate::reassign::throttle::Silent)> {
        crate::reassign::throttle::available_limits(cluster).await
    }

    #[deprecated(note = "use `remove_throttle`")]
    pub async fn release(
        cluster: &logbus_client::Cluster,
        brokers: &[i32],
        topics: &[String],
        dry_run: bool,
    ) -> crate::Result<(crate::reassign::throttle::Limits, crate::reassign::throttle::Silent)> {
        crate::reassign::throttle::remove_throttle(cluster, brokers, topics, dry_run).await
    }
}

pub(crate) mod records {
    #[deprecated(note = "use -1, which DeleteRecords defines as the high watermark")]
    pub const HIGH_WATERMARK: i64 = -1;
}

pub(crate) mod report_stale {
    #[deprecated(note = "use `StaleReason`")]
    pub use crate::report::stale::StaleReason as Why;
}

pub(crate) mod throttle {
    #[deprecated(note = "use `ANONYMOUS_USER`")]
    pub use crate::throttle::ANONYMOUS_USER as NOBODY;
}

pub(crate) mod times {
    #[deprecated(note = "use `format_expanded_year`")]
    pub fn far(ms: i64, separator: char, with_millis: bool) -> String {
        crate::times::format_expanded_year(ms, separator, with_millis)
    }

    #[deprecated(note = "use `parse_lookback`")]
    pub fn parse_back(text: &str) -> Result<std::time::Duration, String> {
        crate::times::parse_lookback(text)
    }
}

pub(crate) mod topics {
    #[deprecated(note = "use `rates`")]
    pub fn rate(
        start: i64,
        end: i64,
        first: logbus_client::FoundOffset,
        now: logbus_model::TimestampMs,
        window: std::time::Duration,
    ) -> f64 {
        crate::topics::rates(&[crate::topics::Written { start, end, first }], now, window).0[0]
    }
}

pub(crate) mod topics_busy {
    #[deprecated(note = "use `RecreatedTopic`")]
    pub type Back = crate::topics::busy::RecreatedTopic;
}

pub(crate) mod transactions {
    #[deprecated(note = "use `HeldBackReport`")]
    pub type Answer = crate::transactions::HeldBackReport;

    #[deprecated(note = "use `TransactionList`")]
    pub type Told = crate::transactions::TransactionList;
}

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
