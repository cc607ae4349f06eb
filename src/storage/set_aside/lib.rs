//! What happens to records after the broker has [set them aside](logbus_removal::set_aside).
//!
//! | Module | Job |
//! |---|---|
//! | `entry` | Lists what is set aside |
//! | [`rules`] | Decides what expires, and what gives way on a filling disk. No I/O |
//! | `deletion` | Deletes it, by those rules or by order |
//! | `derived` | Removes its indexes, so that it is recovered when it is next loaded |
//! | `restore` | Puts it back, on a stopped node |

mod batches;
mod deletion;
mod derived;
mod entry;
mod error;
mod restore;
pub mod rules;

pub use deletion::{follow_log_start, free_space_at_startup, give_way, space_to_free};
pub use entry::{Entry, Segment, list, paths_in};
pub use error::Error;
pub use restore::{Restored, preview_restore, restore};

#[cfg(test)]
mod tests;
