//! What happens to records after the broker has [set them aside](logbus_removal::set_aside).

mod entry;
mod error;

pub use entry::{Entry, Segment, list, paths_in};
pub use error::Error;
