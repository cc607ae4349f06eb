//! SQL over topics. SQLite runs the statements, and each topic is a virtual table over fetches from any Kafka cluster.
//!
//! A statement takes this path:
//!
//! 1. `statement` classifies it, and replaces table functions such as `latest('orders')` with table names.
//! 2. `database` prepares it on a new SQLite connection, and adds each table that SQLite reports as missing. The columns
//!    come from `topic_schema`, and `snapshot` fixes the end offsets.
//! 3. `typing` adds the conversions that keep SQLite from comparing text with numbers.
//! 4. `copies` copies the topics that the plan would scan more than once into temporary tables.
//! 5. `vtab` turns conditions into `bounds`, and reads records through `cursor`, which decodes them on demand.
//!
//! `continuous` runs the same statement for each fetch response or closed window. All calls block, so they need a
//! thread outside the async runtime.

mod bounds;
mod checks;
mod cluster_tables;
mod columns;
mod continuous;
mod conversion;
mod copies;
mod cursor;
mod database;
mod error;
mod execution;
mod explain;
mod functions;
mod hidden_fields;
mod infer;
mod json;
mod memory;
mod number;
mod outline;
mod query;
mod registry_outage;
mod rows;
mod scan;
mod seen_schemas;
mod slow_functions;
mod snapshot;
mod spill;
mod statement;
mod stored_columns;
mod table;
mod table_ref;
mod tally;
mod time;
pub mod tokens;
mod topic_schema;
mod typing;
mod value_type;
mod vtab;
mod zone;

pub use columns::ColumnType;
pub use continuous::FollowOptions;
pub use error::{Result, SqlError};
pub use execution::{Control, Engine, Limits, Progress, Summary};
pub use rows::{ResultColumn, RowSink, Value, WarningSink, write_json_object};
pub use spill::can_limit_temporary_files;
pub use topic_schema::{Format, TopicSchema};
