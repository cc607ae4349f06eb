//! Released paths that lead from one crate into another that it does not depend on. The modules of `findings`,
//! `transfer` and `load_generator` list their released items, so that a new public item there does not enter the library.

#![allow(missing_docs, deprecated)]

pub mod broker;

/// Operations on any Kafka cluster.
pub mod ops {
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
            Growth, LatencyBench, LatencyReport, NullBroker, PartitionsBench, PartitionsReport, Percentiles,
            ProduceBench, ProduceReport, Progress, ResourceUsage, connections, consume, floor, latency, partitions,
            produce,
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
}
