//! Runs SQL statements on a Flink SQL Gateway, with a generated table for each topic that they name.
//!
//! A statement takes this path:
//!
//! 1. `script` finds the names of its tables, and the target of an `INSERT`.
//! 2. `source` defines a table for each name that is a topic, with the columns from `value` and the options from
//!    `connection`. `sink` defines the target of an `INSERT` from the columns of its query.
//! 3. `session` submits the definitions and the statement through `gateway`, and `output` passes on the rows.
//!
//! All calls block, so they need a thread outside the async runtime.

mod avro;
mod catalog;
mod connection;
mod error;
mod gateway;
mod jobs;
mod output;
mod results;
mod script;
mod session;
mod sink;
mod source;
mod table;
mod value;

pub use catalog::{Catalog, Definitions};
pub use connection::Connection;
pub use error::{FlinkError, Result};
pub use gateway::Gateway;
pub use jobs::JobId;
pub use script::{Script, Statement};
pub use session::{Outcome, Session};
pub use source::ScanOptions;
