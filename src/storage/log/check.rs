//! Finds the damage in a replica's files, without a broker and in bounded memory. It changes no file.
//!
//! | Module | Job |
//! |---|---|
//! | `replica`, `log_dir` | List the files, and read what the checkpoints say about them |
//! | `reader`, `resync` | Read a segment by the broker's rule (`validity`), and find the next valid batch after damage |
//! | `gaps` | Decide whether offsets that no segment has are lost. No I/O |
//! | `indexes`, `transactions`, `state_files` | Compare the other files with the batches |
//! | `report` | Run all of these over a replica |

mod gaps;
mod indexes;
mod log_dir;
mod problem;
mod reader;
mod replica;
mod report;
mod resync;
mod state_files;
mod transactions;

pub use log_dir::LogDir;
pub use problem::{LostOffsets, Problem, ProblemKind, Unverified};
pub use reader::{Halt, Item, SegmentCheck, ValidBatch, Visitor, read_segment};
pub use replica::{Replica, SegmentFile};
pub use report::{Observer, Report};
