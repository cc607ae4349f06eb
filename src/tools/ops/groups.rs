//! Lists, describes and deletes groups, and reads and resets their offsets.

mod change;
mod coordinator;
mod deliveries;
mod describe;
mod evict;
mod list;
mod offset_rows;
mod offsets;
pub mod offsets_file;
pub mod origin;
pub(crate) mod position;
pub mod reset;
pub mod saved;
pub mod share;
pub mod streams;
pub mod streams_reset;
pub mod translated;
mod unavailable;
pub mod undo_file;
pub(crate) mod undoable;

pub use change::{delete, delete_offsets, may_delete, may_delete_offsets};
pub use deliveries::{Deliveries, ReportedDeliveries};
pub use describe::{DescribedGroup, Member, describe, describe_any, describe_any_type, describe_listed, describe_one};
pub(crate) use evict::{Moved, execute_evicting};
pub use list::{ListedGroup, list, list_as_reported, list_consuming, unreadable};
pub use offset_rows::OffsetRows;
pub(crate) use offsets::committed_by_listed;
pub use offsets::{GroupOffsets, describe_named_with_offsets, describe_with_offsets, listed_offsets_of};
pub use offsets::{PartitionLag, all_partition_offsets, offsets, offsets_of};
pub use unavailable::Unavailable;
