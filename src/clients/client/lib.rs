//! An async Kafka client for the tools, the TUI and inter-broker traffic. It depends on the wire protocol, not on the
//! broker.
//!
//! [`Connection`] is one socket with many requests in flight. [`Cluster`] routes requests to the right broker and
//! retries them when that can help. [`Producer`], [`Consumer`] and [`ShareConsumer`] write and read records. This crate
//! does not print. Its only background work is two tasks per connection, and the renewal of credentials and JWKS keys.

use std::future::Future;
use std::pin::Pin;

mod address;
pub mod assignor;
mod backoff;
mod capabilities;
mod cluster;
mod committed;
mod config;
mod connection;
mod consumer;
mod denials;
mod error;
mod error_kind;
mod fetch;
mod group_member;
mod guard;
mod known_configs;
mod liveness;
mod metadata;
pub mod node;
mod offsets;
mod old_formats;
mod origin;
mod outage;
mod peek;
mod producer;
mod properties;
mod read_error;
mod records;
mod routing;
pub mod scripted;
mod secret;
pub mod security;
mod share;
pub mod shortfall;
mod side_by_side;
pub mod text_file;
mod unresponsive;
mod visibility;
mod warning;

pub use address::{is_loopback, is_same_address};
pub use backoff::Backoff;
pub use cluster::{Cluster, Target};
pub use committed::{Committed, CommittedOffset};
pub use config::{
    BrokerConnector, ClientConfig, InProcess, effective as effective_properties, parse_bootstrap, set_base,
};
pub use connection::{BrokerVersions, Connection, api_versions_request};
pub use consumer::{Consumer, ConsumerConfig, GroupProtocol, PartitionRecords, Rebalance, StartAt};
pub use error::{ClientError, Result};
pub use guard::{Candidate, Guard, StoredProfile, StoredProfiles};
pub use logbus_grants::glob_matches;
pub use metadata::{Broker, Metadata, Partition, Topic, Topics};
pub use metadata::{DECLARATIONS_TOPIC, PLAN_TOPIC, PROGRESS_TOPIC, is_internal_topic};
pub use offsets::{At, FoundOffset, Isolation, OffsetAt};
pub use origin::DEFAULT_CLUSTER_ID;
pub use peek::Peeked;
pub use producer::{Delivery, Partitioner, Producer, ProducerConfig, ProducerRecord};
pub use properties::Properties;
pub use records::{AbortedTransactions, for_each_record};
pub use routing::Routed;
pub use security::Security;
pub use share::{Acknowledge, Acknowledged, ShareConfig, ShareConsumer, ShareRecord, ShareRecords};
pub use text_file::read_text;
pub use unresponsive::describe_quorum_request;
pub use {
    capabilities::Capability,
    config::route,
    connection::{SetupStep, SetupSteps},
    consumer::{ReadWarning, Stall},
    denials::Permission,
    error_kind::{ErrorKind, error_text},
    fetch::{
        FetchOptions, FetchOutcome, FetchPosition, Fetched, LastRecords, LastRecordsStart, PartitionFetch,
        PositionCheck, Validation,
    },
    guard::{before_unsupported_syntax, check_grant},
    known_configs::{is_known_config, may_be_part_of_value},
    liveness::{FailureReason, Liveness},
    read_error::{READ_HINT, fetch_error, is_leader_missing, is_unreadable_log, lookup_error},
    secret::Secret,
    side_by_side::side_by_side,
    visibility::Visibility,
    warning::set_warning_handler,
};

/// A boxed future. Its code is compiled once, whereas an `async fn` is compiled again wherever it is awaited.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A [`BoxFuture`] that stays on its thread.
pub type LocalBoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;
pub use warning::{set_notice_handler, warn_once};
