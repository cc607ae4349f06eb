//! The objects of a remote segment, in the layout of Aiven's tiered storage plug-in for Apache Kafka.
//!
//! A segment is three objects, written in this order: `.log`, `.indexes` and `.rsm-manifest`. The manifest is deleted
//! first, so a segment that has one is complete. logbus writes them without compression or encryption. It also reads
//! the plug-in's compressed segments, and follows the locations in its custom metadata.
//!
//! A broker uses a [`SegmentStore`], which checks each manifest against the segment's metadata. Tools without that
//! metadata use [`list_segments`] and [`SegmentObjects::open_by_name`]. Nothing here parses batches or indexes.

mod chunks;
mod config;
mod error;
mod indexes;
mod keys;
mod listing;
mod manifest;
mod reader;
mod store;
mod upload;

#[cfg(test)]
mod tests;

pub use config::{MetadataTopicConfig, NoStorage, StorageConfig, StorageSetup};
pub use error::ObjectError;
pub use indexes::{IndexKind, Indexes};
pub use keys::{ObjectKind, SegmentName};
pub use listing::{ListedSegment, ListedState, list_segments};
pub use manifest::Description;
pub use reader::SegmentObjects;
pub use store::{PartitionObjects, SegmentStore};
pub use upload::SegmentUpload;
