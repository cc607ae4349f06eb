//! The rules for moving records, which `copy`, `redrive`, `backup` and `restore` share.
//!
//! - `preflight` compares the configs of a topic and its destination, and `schemas` takes schemas along.
//!   Without a registry, `framing_sample` notices that they stay behind.
//! - `retention` counts the records that the destination would delete at once, and `cleaned` notices tombstones
//!   that the source may have removed before they were read.
//! - `hidden` says whether ACLs may hide some of the selected topics or groups.
//! - `position` says where a transfer is in a log, in a way that notices when the log has changed under it.
//! - `lasting` keeps such progress beyond the life of its group.
//! - `reader` fetches from such positions, and `writer` appends the batches in order.
//! - `offset_map` knows the new offset of each record, and `fingerprint` recognizes a record without it.

pub(crate) mod cleaned;
mod fingerprint;
mod framing_sample;
pub mod hidden;
pub mod keyed_topic;
pub mod lasting;
mod offset_map;
mod position;
pub mod preflight;
mod reader;
mod retention;
mod schemas;
mod writer;

pub use self::fingerprint::{Fingerprint, fingerprint};
pub(crate) use self::framing_sample::FramingSample;
pub use self::offset_map::{OffsetMap, Translated};
pub use self::position::{Position, TopicIdentity};
pub use self::position::{describe_truncations, find_truncations};
pub use self::reader::SourceReader;
pub use self::retention::Expiry;
pub(crate) use self::retention::SizeExpiry;
pub use self::schemas::{IdConflict, SchemaTransfer, without_schema_ids};
pub(crate) use self::schemas::{is_subject_of, looks_framed, schema_ids};
pub(crate) use self::writer::{Ack, ProducerState, QueueId, Writer, WriterOptions};

use logbus_client::ClientError;
use logbus_ops::OpsError;
use logbus_registry::RegistryError;

/// An error from an operation that involves both a cluster and its Schema Registry.
#[derive(Debug, thiserror::Error)]
pub enum TransferError {
    /// An error from a cluster or from files.
    #[error(transparent)]
    Ops(#[from] OpsError),
    /// An error from the Schema Registry.
    #[error(transparent)]
    Registry(#[from] RegistryError),
}

impl From<ClientError> for TransferError {
    fn from(error: ClientError) -> TransferError {
        TransferError::Ops(error.into())
    }
}

impl TransferError {
    /// Returns whether the error is an outage, which waiting may end.
    pub fn is_retriable(&self) -> bool {
        match self {
            TransferError::Ops(error) => error.is_retriable(),
            TransferError::Registry(error) => error.is_unavailable(),
        }
    }
}
