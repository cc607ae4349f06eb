//! A cluster as it is seen from outside, live: what every broker and group tells, in parts that are asked for side by side,
//! so that who does not answer holds up nobody, and what is old is known to be. [`Picture`] takes the answers in and is pure;
//! [`looks`] asks for them through `ops`, of any Kafka cluster. `top` and the admin daemon's page show the same picture, and
//! so tell of an incident in the same words.

mod activity;
pub mod details;
pub mod document;
pub mod events;
pub mod findings;
pub mod format;
pub mod history;
pub mod looks;
mod merge;
pub mod on_demand;
mod open_transactions;
pub mod partition;
pub mod parts;
pub mod picture;
pub mod recording;
pub mod rows;
pub mod samples;
pub mod source;
pub mod verdict;

pub use document::Document;
pub use picture::Picture;
pub use source::ClusterSource;
