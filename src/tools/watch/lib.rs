//! Live monitoring of any Kafka cluster through its client API.
//!
//! The state is split into parts that are polled concurrently, so that an unresponsive broker delays nothing else and
//! the age of each part is known. [`source`] sends the requests through `ops`. [`ClusterSnapshot`] merges the responses and is
//! pure. `top` and the admin daemon's web UI show the same [`ClusterSnapshot`], so they describe an incident in the same words.

mod activity;
mod caveat;
mod commit_rhythm;
pub mod connect;
pub mod details;
pub mod diagnosis;
pub mod document;
pub mod events;
pub mod explanation;
pub mod findings;
mod follow;
mod followed;
mod forecasts;
pub mod format;
mod gaps;
mod group_brokers;
mod group_details;
mod group_listing;
pub mod hidden_groups;
pub mod history;
pub mod inventory;
pub mod lag;
pub mod load;
mod merge;
pub mod notices;
pub mod on_demand;
mod open_findings;
mod open_transactions;
mod overtaking;
pub mod partition;
pub mod parts;
pub mod poller;
pub mod polling;
mod polling_client;
mod positions;
pub mod recording;
pub mod redaction;
mod rewinds;
pub mod rows;
pub mod samples;
pub mod search;
pub mod snapshot;
pub mod source;
pub mod status;
mod tiers;
mod uncommitted;
pub mod verdict;
pub mod wait;
mod waiting;

pub use document::Document;
pub use snapshot::ClusterSnapshot;
pub use source::ClusterSource;
