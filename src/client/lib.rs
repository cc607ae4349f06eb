//! An async Kafka client, for the tools, the TUI and brokers among themselves. Knows the wire, not the broker.
//!
//! [`Connection`] is one socket with many requests in flight; [`Cluster`] finds the broker that a request belongs to and
//! tries again where trying again can help; [`Producer`], [`Consumer`] and [`ShareConsumer`] move records. Nothing here prints, and
//! nothing spawns more than the two tasks of a connection, but for the renewal of a token and of a provider's keys.

use std::future::Future;
use std::pin::Pin;

pub mod assignor;
mod backoff;
mod cluster;
mod committed;
mod config;
mod connection;
mod consumer;
mod error;
mod group_member;
mod guard;
mod known;
mod metadata;
mod offsets;
mod outage;
mod peek;
mod producer;
mod properties;
mod records;
mod routing;
pub mod scripted;
pub mod security;
mod share;
mod silence;
pub mod text_file;

pub use backoff::Backoff;
pub use cluster::{Cluster, Target};
pub use committed::{Committed, CommittedOffset};
pub use config::{ClientConfig, InProcess, Reach, parse_bootstrap, set_base};
pub use connection::{BrokerVersions, Connection};
pub use consumer::{Consumer, ConsumerConfig, GroupProtocol, PartitionRecords, Rebalance, StartAt};
pub use error::{ClientError, Result};
pub use guard::{Guard, glob_matches};
pub use metadata::{Broker, Metadata, Partition, Topic, Topics};
pub use offsets::{At, FoundOffset, Isolation, OffsetAt};
pub use peek::Peeked;
pub use producer::{Delivery, Producer, ProducerConfig, ProducerRecord};
pub use properties::Properties;
pub use records::{AbortedTransactions, for_each_record};
pub use routing::Routed;
pub use security::Security;
pub use share::{Acknowledge, Acknowledged, ShareConfig, ShareConsumer, ShareRecord, ShareRecords};
pub use silence::who_leads;
pub use text_file::read_text;

/// Work whose code is there once: what an `async fn` does is compiled again wherever it is awaited.
pub type Work<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;
