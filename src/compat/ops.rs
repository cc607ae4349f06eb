//! Operations on any Kafka cluster.

// The modules of `findings`, `transfer` and `load_generator` list their released items, so that a new public item there
// does not enter the library.

mod executor;

pub use logbus_ops::*;

use super::machine;
use logbus_offline as offline;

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

    renamed!(type FloorWay = FloorDirection);
    renamed!(type Spent = ResourceUsage);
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

    renamed!(type Seen = CopyProgress);
}

/// Fetches batches as the broker stores them.
pub mod fetch {
    pub use logbus_transfer::fetch::{Batch, Chunk, Fetcher, batch_error};
}

/// Cluster health checks, each with a value, a limit and a level.
pub mod health {
    pub use logbus_findings::compat::{check, evaluate};
    pub use logbus_ops::health::*;

    renamed!(type Look = Sampling);
    renamed!(fn judge(facts: &Facts, limits: &Limits) -> Vec<Check> = evaluate);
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

renamed!(mod links = machine::links);
renamed!(mod local_brokers = machine::local_brokers);
renamed!(mod local_cluster = machine::local_cluster);
renamed!(mod profiles = machine::profiles);
renamed!(mod declared = manifest);
renamed!(mod dump = offline::dump);
renamed!(mod history = offline::history);

#[deprecated(note = "use `logbus::java_regex`")]
pub mod java_regex {
    pub use logbus_java_regex::*;
}

renamed!(mod metadata_tree = offline::metadata_tree);
renamed!(mod reindex = offline::reindex);
renamed!(mod rights = authorization);
renamed!(mod storage = offline::storage);

pub mod brokers {
    pub use logbus_ops::brokers::*;

    renamed!(type LogDir = LogDirSpace);
}

pub mod csv {
    pub use logbus_ops::csv::*;

    renamed!(fn inert(text: &str) -> std::borrow::Cow<'_, str> = escape_formula);
}

pub mod doctor {
    pub use logbus_ops::doctor::*;

    pub mod node {
        pub use logbus_ops::doctor::node::*;

        renamed!(type Way = PeerLink);
    }
}

pub mod elections {
    pub use logbus_ops::elections::*;

    renamed!(
        async fn foresee(cluster: &logbus_client::Cluster, kind: ElectionType, partitions: Option<&[(String, i32)]>)
            -> logbus_ops::Result<Vec<Election>> = preview
    );
}

pub mod groups {
    pub use logbus_ops::groups::*;

    renamed!(
        async fn list_as_answered(cluster: &logbus_client::Cluster, states: &[String], types: &[String])
            -> logbus_ops::Result<(Vec<ListedGroup>, Vec<(i32, logbus_ops::Refusal)>)> = list_unsorted
    );

    renamed!(mod way_back = undo_file);

    renamed!(
        async fn whole_offsets(cluster: &logbus_client::Cluster, group: &DescribedGroup)
            -> logbus_ops::Result<Vec<PartitionLag>> = all_partition_offsets
    );

    pub mod reset {
        pub use logbus_ops::groups::reset::*;

        renamed!(type Move = OffsetReset);
        renamed!(use Note = ClampReason);

        renamed!(
            async fn movable(cluster: &logbus_client::Cluster, group: &str) -> logbus_ops::Result<()> = check_inactive
        );
    }

    pub mod share {
        pub use logbus_ops::groups::share::*;

        renamed!(
            async fn refuse(cluster: &logbus_client::Cluster, plan: &logbus_ops::groups::reset::ResetPlan)
                -> logbus_ops::Result<()> = reject_share_group
        );
    }
}

pub mod in_sync {
    pub use logbus_ops::in_sync::*;

    renamed!(use Made = AddingReplicas);

    renamed!(
        async fn made(cluster: &logbus_client::Cluster, metadata: &logbus_client::Metadata)
            -> AddingReplicas = adding_replicas
    );
}

pub mod isr {
    pub use logbus_ops::isr::*;

    renamed!(use Why = OutOfSyncReason);
}

pub mod lag {
    pub use logbus_ops::lag::*;

    renamed!(type JudgedPartition = PartitionVerdict);
    renamed!(fn judge(facts: &Facts, reader: &Reader) -> (Verdict, Option<f64>) = evaluate);

    renamed!(
        fn judge_with(facts: &Facts, reader: &Reader, activity: &Activity) -> (Verdict, Option<f64>) = evaluate_with
    );
}

pub mod log_dirs {
    pub use logbus_ops::log_dirs::*;

    renamed!(type LogDir = LogDirDescription);
}

pub mod manifest {
    pub use logbus_ops::manifest::*;

    renamed!(use Done = ChangeResult);

    #[deprecated(note = "use `apply`")]
    pub async fn carry_out<'a>(
        cluster: &logbus_client::Cluster,
        changes: &'a [Change],
    ) -> logbus_ops::Result<Vec<ChangeResult<'a>>> {
        apply(cluster, changes).await
    }
}

pub mod reassign {
    pub use logbus_ops::reassign::*;

    renamed!(mod standing = prior_throttles);

    pub mod apply {
        pub use logbus_ops::reassign::apply::*;

        pub use crate::compat::ops::executor::*;

        renamed!(type Order<'a> = StartOptions<'a>);
        renamed!(type Seen = ProgressUpdate);
    }

    pub mod file {
        pub use logbus_ops::reassign::file::*;

        renamed!(
            fn standing(text: &str) -> Option<logbus_ops::reassign::prior_throttles::PriorThrottles> = prior_throttles
        );
    }

    pub mod prior_throttles {
        pub use logbus_ops::reassign::prior_throttles::*;

        renamed!(type Standing = PriorThrottles);
    }

    pub mod progress {
        pub use logbus_ops::reassign::progress::*;

        renamed!(async fn look(
            cluster: &logbus_client::Cluster,
            only: Option<&std::collections::BTreeSet<logbus_client::At>>,
        ) -> logbus_ops::Result<Progress> = poll);
    }

    pub mod throttle {
        pub use logbus_ops::reassign::throttle::*;

        renamed!(async fn hold(
            cluster: &logbus_client::Cluster,
            brokers: &[i32],
            topics: &[String],
            rate: u64,
            dry_run: bool,
        ) -> logbus_ops::Result<(Limits, Silent)> = set_throttle);

        renamed!(
            async fn limits_told(cluster: &logbus_client::Cluster)
                -> logbus_ops::Result<(Limits, Silent)> = available_limits
        );

        renamed!(
            async fn release(cluster: &logbus_client::Cluster, brokers: &[i32], topics: &[String], dry_run: bool)
                -> logbus_ops::Result<(Limits, Silent)> = remove_throttle
        );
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

        renamed!(use Why = StaleReason);
    }
}

pub mod throttle {
    pub use logbus_ops::throttle::*;

    renamed!(use NOBODY = ANONYMOUS_USER);
}

pub mod times {
    pub use logbus_ops::times::*;

    renamed!(fn far(ms: i64, separator: char, with_millis: bool) -> String = format_expanded_year);
    renamed!(fn parse_back(text: &str) -> Result<std::time::Duration, String> = parse_lookback);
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
        rates(&[Written { start, end, first }], now, window).0[0]
    }

    pub mod busy {
        pub use logbus_ops::topics::busy::*;

        renamed!(type Back = RecreatedTopic);
    }
}

pub mod transactions {
    pub use logbus_ops::transactions::*;

    renamed!(type Answer = HeldBackReport);
    renamed!(type Told = TransactionList);
}

pub mod workflows;
