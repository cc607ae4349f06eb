//! The only code that deletes, truncates or sets aside a broker's records.
//!
//! Every function takes the reason, and its type decides what can happen:
//!
//! - An [`DeleteCause`] rests on committed metadata or on a synced copy. The records are deleted.
//! - A [`SetAsideCause`] is what the broker infers from its files. The records are only [set aside](set_aside).
//! - Absence and ambiguity are no reason, so the caller must leave the files alone.
//!
//! `tests/it/project/house/removal.rs` keeps the rest of the broker from removing, renaming or truncating files.

mod error;
mod files;
mod owner;
mod reason;
pub mod remote;
pub mod set_aside;
mod space;

pub use error::FileError;
pub use files::{
    delete_dir, delete_file, remove_derived, rename, replace, replace_derived, resize_derived, retire, sync_dir,
    sync_open_dir, truncate,
};
pub use owner::Owner;
pub use reason::{DeleteCause, SetAsideCause};
pub use space::DiskUsage;
