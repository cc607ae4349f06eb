//! Cluster metadata: an immutable image, and the records that produce the next image.
//!
//! An image is a few reference-counted pointers. Cloning is cheap, and applying a record copies only the branch that
//! changes (`shards`). The published image, the controller's uncommitted image and a snapshot being written therefore
//! share nearly all their memory. This module does not know where records come from or where they are stored.

mod apply;
mod changes;
mod cluster;
mod demotion;
mod features;
mod image;
mod loader;
mod placement;
mod shards;
mod snapshot;
mod topics;

pub use apply::ApplyError;
pub use changes::{LocalChange, MetadataChanges};
pub use cluster::{BrokerRegistration, Endpoint};
pub use demotion::{Demotion, DemotionCause};
pub(crate) use features::METADATA_VERSION_FEATURE;
pub use features::{
    ELR_FEATURE, FeatureRange, GROUP_FEATURE, KRAFT_FEATURE, LATEST_METADATA_VERSION, SHARE_FEATURE, STREAMS_FEATURE,
    SUPPORTED_FEATURES, TRANSACTION_FEATURE, bootstrap_records, record_version, supported_feature,
};
pub use image::{ConfigKind, ConfigResource, Features, LogPosition, MetadataImage, QuotaEntity};
pub use loader::{LoadError, MetadataLoader, MetadataUpdate};
pub use snapshot::image_records;
pub use topics::{DirectoryId, ExtraReplicaLists, PartitionImage, RecoveryState, Replicas, TopicImage};
