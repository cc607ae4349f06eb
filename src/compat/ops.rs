//! Operations on any Kafka cluster.

// The modules of `findings`, `transfer` and `load_generator` list their released items, so that a new public item there
// does not enter the library.

mod executor;

pub use logbus_ops::*;

/// Backs up topics, and restores them on any cluster.
pub mod backup {
    pub use logbus_transfer::backup::{
        Backup, BackupError, CreateOptions, CreateReport, Destination, Manifest, OnProgress, Partition, Restore,
        RestoreOptions, RestoreReport, RestoredTopic, Run, Topic, TopicReport, create,
    };

    #[doc(hidden)]
    pub use logbus_transfer::backup::{PruneReport, PrunedTopic};
}

/// Throughput and latency benchmarks.
pub mod bench {
    pub use logbus_load_generator::{
        ConnectionsBench, ConnectionsReport, ConsumeBench, ConsumeReport, FloorBench, FloorDirection, FloorReport,
        Growth, LatencyBench, LatencyReport, NullBroker, PartitionsBench, PartitionsReport, Percentiles, ProduceBench,
        ProduceReport, Progress, ResourceUsage, connections, consume, floor, latency, partitions, produce,
    };

    #[deprecated(note = "use `FloorDirection`")]
    pub type FloorWay = FloorDirection;

    #[deprecated(note = "use `ResourceUsage`")]
    pub type Spent = ResourceUsage;
}

/// Reads a topic page by page.
pub mod browse {
    pub use logbus_transfer::browse::{
        Cursor, Field, Limits, MAX_PARTITIONS, Page, PageRecord, Position, Start, View, page,
    };
}

/// Copies records to another topic in the same or another cluster.
pub mod copy {
    pub use logbus_transfer::copy::{
        CopyProgress, Counts, Filter, Job, Partitioning, Report, Resume, Route, Translation, Until, match_topics,
        prepare_destinations, run, translate_offsets,
    };

    #[doc(hidden)]
    pub use logbus_transfer::copy::{Copied, Options, Outcome, Prepared, Remarks, TopicPair};

    #[deprecated(note = "use `CopyProgress`")]
    pub type Seen = CopyProgress;
}

/// Fetches batches as the broker stores them.
pub mod fetch {
    pub use logbus_transfer::fetch::{Batch, Chunk, Fetcher, batch_error};
}

/// Cluster health checks, each with a value, a limit and a level.
pub mod health {
    pub use logbus_findings::compat::{check, evaluate};
    pub use logbus_ops::health::*;

    #[deprecated(note = "use `Sampling`")]
    pub type Look = logbus_ops::health::Sampling;

    #[deprecated(note = "use `evaluate`")]
    pub fn judge(facts: &Facts, limits: &Limits) -> Vec<Check> {
        evaluate(facts, limits)
    }
}

/// Reads a limited number of records.
pub mod read {
    pub use logbus_transfer::read::{Bounds, Read, ReadRecord, parse_start, read};
}

/// Conditions that a program can wait for.
pub mod wait {
    pub use logbus_findings::wait::{Condition, holds};
}

#[doc(hidden)]
pub mod bounded {
    pub use logbus_transfer::bounded::Omission;
}

#[doc(hidden)]
pub mod transfer {
    pub use logbus_transfer::transfer::{OffsetMap, SchemaTransfer};

    pub mod preflight {
        pub use logbus_transfer::transfer::preflight::SourceConfigs;
    }
}

#[deprecated(note = "use `machine::links`")]
pub mod links {
    pub use logbus_machine::links::*;
}

#[deprecated(note = "use `machine::local_brokers`")]
pub mod local_brokers {
    pub use logbus_machine::local_brokers::*;
}

#[deprecated(note = "use `machine::local_cluster`")]
pub mod local_cluster {
    pub use logbus_machine::local_cluster::*;
}

#[deprecated(note = "use `machine::profiles`")]
pub mod profiles {
    pub use logbus_machine::profiles::*;
}

#[deprecated(note = "use `manifest`")]
pub mod declared {
    pub use super::manifest::*;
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
    pub use logbus_ops::authorization::*;
}

#[deprecated(note = "use `offline::storage`")]
pub mod storage {
    pub use logbus_offline::storage::*;
}

pub mod brokers {
    pub use logbus_ops::brokers::*;

    #[deprecated(note = "use `LogDirSpace`")]
    pub type LogDir = logbus_ops::brokers::LogDirSpace;
}

pub mod csv {
    pub use logbus_ops::csv::*;

    #[deprecated(note = "use `escape_formula`")]
    pub fn inert(text: &str) -> std::borrow::Cow<'_, str> {
        logbus_ops::csv::escape_formula(text)
    }
}

pub mod doctor {
    pub use logbus_ops::doctor::*;

    pub mod node {
        pub use logbus_ops::doctor::node::*;

        #[deprecated(note = "use `PeerLink`")]
        pub type Way = logbus_ops::doctor::node::PeerLink;
    }
}

pub mod elections {
    pub use logbus_ops::elections::*;

    #[deprecated(note = "use `preview`")]
    pub async fn foresee(
        cluster: &logbus_client::Cluster,
        kind: logbus_ops::elections::ElectionType,
        partitions: Option<&[(String, i32)]>,
    ) -> logbus_ops::Result<Vec<logbus_ops::elections::Election>> {
        logbus_ops::elections::preview(cluster, kind, partitions).await
    }
}

pub mod groups {
    pub use logbus_ops::groups::*;

    #[deprecated(note = "use `list_unsorted`")]
    pub async fn list_as_answered(
        cluster: &logbus_client::Cluster,
        states: &[String],
        types: &[String],
    ) -> logbus_ops::Result<(Vec<logbus_ops::groups::ListedGroup>, Vec<(i32, logbus_ops::Refusal)>)> {
        logbus_ops::groups::list_unsorted(cluster, states, types).await
    }

    #[deprecated(note = "use `groups::undo_file`")]
    pub mod way_back {
        pub use logbus_ops::groups::undo_file::*;
    }

    #[deprecated(note = "use `all_partition_offsets`")]
    pub async fn whole_offsets(
        cluster: &logbus_client::Cluster,
        group: &logbus_ops::groups::DescribedGroup,
    ) -> logbus_ops::Result<Vec<logbus_ops::groups::PartitionLag>> {
        logbus_ops::groups::all_partition_offsets(cluster, group).await
    }

    pub mod reset {
        pub use logbus_ops::groups::reset::*;

        #[deprecated(note = "use `OffsetReset`")]
        pub type Move = logbus_ops::groups::reset::OffsetReset;

        #[deprecated(note = "use `ClampReason`")]
        pub use logbus_ops::groups::reset::ClampReason as Note;

        #[deprecated(note = "use `check_inactive`")]
        pub async fn movable(cluster: &logbus_client::Cluster, group: &str) -> logbus_ops::Result<()> {
            logbus_ops::groups::reset::check_inactive(cluster, group).await
        }
    }

    pub mod share {
        pub use logbus_ops::groups::share::*;

        #[deprecated(note = "use `reject_share_group`")]
        pub async fn refuse(
            cluster: &logbus_client::Cluster,
            plan: &logbus_ops::groups::reset::ResetPlan,
        ) -> logbus_ops::Result<()> {
            logbus_ops::groups::share::reject_share_group(cluster, plan).await
        }
    }
}

pub mod in_sync {
    pub use logbus_ops::in_sync::*;

    #[deprecated(note = "use `AddingReplicas`")]
    pub use logbus_ops::in_sync::AddingReplicas as Made;

    #[deprecated(note = "use `adding_replicas`")]
    pub async fn made(
        cluster: &logbus_client::Cluster,
        metadata: &logbus_client::Metadata,
    ) -> logbus_ops::in_sync::AddingReplicas {
        logbus_ops::in_sync::adding_replicas(cluster, metadata).await
    }
}

pub mod isr {
    pub use logbus_ops::isr::*;

    #[deprecated(note = "use `OutOfSyncReason`")]
    pub use logbus_ops::isr::OutOfSyncReason as Why;
}

pub mod lag {
    pub use logbus_ops::lag::*;

    #[deprecated(note = "use `PartitionVerdict`")]
    pub type JudgedPartition = logbus_ops::lag::PartitionVerdict;

    #[deprecated(note = "use `evaluate`")]
    pub fn judge(
        facts: &logbus_ops::lag::Facts,
        reader: &logbus_ops::lag::Reader,
    ) -> (logbus_ops::lag::Verdict, Option<f64>) {
        logbus_ops::lag::evaluate(facts, reader)
    }

    #[deprecated(note = "use `evaluate_with`")]
    pub fn judge_with(
        facts: &logbus_ops::lag::Facts,
        reader: &logbus_ops::lag::Reader,
        activity: &logbus_ops::lag::Activity,
    ) -> (logbus_ops::lag::Verdict, Option<f64>) {
        logbus_ops::lag::evaluate_with(facts, reader, activity)
    }
}

pub mod log_dirs {
    pub use logbus_ops::log_dirs::*;

    #[deprecated(note = "use `LogDirDescription`")]
    pub type LogDir = logbus_ops::log_dirs::LogDirDescription;
}

pub mod manifest {
    pub use logbus_ops::manifest::*;

    #[deprecated(note = "use `ChangeResult`")]
    pub use logbus_ops::manifest::ChangeResult as Done;

    #[deprecated(note = "use `apply`")]
    pub async fn carry_out<'a>(
        cluster: &logbus_client::Cluster,
        changes: &'a [logbus_ops::manifest::Change],
    ) -> logbus_ops::Result<Vec<logbus_ops::manifest::ChangeResult<'a>>> {
        logbus_ops::manifest::apply(cluster, changes).await
    }
}

pub mod reassign {
    pub use logbus_ops::reassign::*;

    #[deprecated(note = "use `reassign::prior_throttles`")]
    pub mod standing {
        pub use super::prior_throttles::*;
    }

    pub mod apply {
        pub use logbus_ops::reassign::apply::*;

        pub use crate::compat::ops::executor::*;

        #[deprecated(note = "use `StartOptions`")]
        pub type Order<'a> = StartOptions<'a>;

        #[deprecated(note = "use `ProgressUpdate`")]
        pub type Seen = ProgressUpdate;
    }

    pub mod file {
        pub use logbus_ops::reassign::file::*;

        #[deprecated(note = "use `prior_throttles`")]
        pub fn standing(text: &str) -> Option<logbus_ops::reassign::prior_throttles::PriorThrottles> {
            logbus_ops::reassign::file::prior_throttles(text)
        }
    }

    pub mod prior_throttles {
        pub use logbus_ops::reassign::prior_throttles::*;

        #[deprecated(note = "use `PriorThrottles`")]
        pub type Standing = logbus_ops::reassign::prior_throttles::PriorThrottles;
    }

    pub mod progress {
        pub use logbus_ops::reassign::progress::*;

        #[deprecated(note = "use `poll`")]
        pub async fn look(
            cluster: &logbus_client::Cluster,
            only: Option<&std::collections::BTreeSet<logbus_client::At>>,
        ) -> logbus_ops::Result<logbus_ops::reassign::progress::Progress> {
            logbus_ops::reassign::progress::poll(cluster, only).await
        }
    }

    pub mod throttle {
        pub use logbus_ops::reassign::throttle::*;

        #[deprecated(note = "use `set_throttle`")]
        pub async fn hold(
            cluster: &logbus_client::Cluster,
            brokers: &[i32],
            topics: &[String],
            rate: u64,
            dry_run: bool,
        ) -> logbus_ops::Result<(logbus_ops::reassign::throttle::Limits, logbus_ops::reassign::throttle::Silent)>
        {
            logbus_ops::reassign::throttle::set_throttle(cluster, brokers, topics, rate, dry_run).await
        }

        #[deprecated(note = "use `available_limits`")]
        pub async fn limits_told(
            cluster: &logbus_client::Cluster,
        ) -> logbus_ops::Result<(logbus_ops::reassign::throttle::Limits, logbus_ops::reassign::throttle::Silent)>
        {
            logbus_ops::reassign::throttle::available_limits(cluster).await
        }

        #[deprecated(note = "use `remove_throttle`")]
        pub async fn release(
            cluster: &logbus_client::Cluster,
            brokers: &[i32],
            topics: &[String],
            dry_run: bool,
        ) -> logbus_ops::Result<(logbus_ops::reassign::throttle::Limits, logbus_ops::reassign::throttle::Silent)>
        {
            logbus_ops::reassign::throttle::remove_throttle(cluster, brokers, topics, dry_run).await
        }
    }
}

pub mod records {
    pub use logbus_ops::records::*;

    #[deprecated(note = "use -1, which DeleteRecords defines as the high watermark")]
    pub const HIGH_WATERMARK: i64 = -1;
}

pub mod report {
    pub use logbus_ops::report::*;

    pub mod stale {
        pub use logbus_ops::report::stale::*;

        #[deprecated(note = "use `StaleReason`")]
        pub use logbus_ops::report::stale::StaleReason as Why;
    }
}

pub mod throttle {
    pub use logbus_ops::throttle::*;

    #[deprecated(note = "use `ANONYMOUS_USER`")]
    pub use logbus_ops::throttle::ANONYMOUS_USER as NOBODY;
}

pub mod times {
    pub use logbus_ops::times::*;

    #[deprecated(note = "use `format_expanded_year`")]
    pub fn far(ms: i64, separator: char, with_millis: bool) -> String {
        logbus_ops::times::format_expanded_year(ms, separator, with_millis)
    }

    #[deprecated(note = "use `parse_lookback`")]
    pub fn parse_back(text: &str) -> Result<std::time::Duration, String> {
        logbus_ops::times::parse_lookback(text)
    }
}

pub mod topics {
    pub use logbus_ops::topics::*;

    #[deprecated(note = "use `rates`")]
    pub fn rate(
        start: i64,
        end: i64,
        first: logbus_client::FoundOffset,
        now: logbus_model::TimestampMs,
        window: std::time::Duration,
    ) -> f64 {
        logbus_ops::topics::rates(&[logbus_ops::topics::Written { start, end, first }], now, window).0[0]
    }

    pub mod busy {
        pub use logbus_ops::topics::busy::*;

        #[deprecated(note = "use `RecreatedTopic`")]
        pub type Back = logbus_ops::topics::busy::RecreatedTopic;
    }
}

pub mod transactions {
    pub use logbus_ops::transactions::*;

    #[deprecated(note = "use `HeldBackReport`")]
    pub type Answer = logbus_ops::transactions::HeldBackReport;

    #[deprecated(note = "use `TransactionList`")]
    pub type Told = logbus_ops::transactions::TransactionList;
}

pub mod workflows;
