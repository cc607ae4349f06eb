//! The metadata quorum, the controller, and this broker's links to it and to other brokers.

pub(crate) mod config_rules;
pub(crate) mod config_warnings;
pub mod controller;
pub mod controller_link;
pub(crate) mod default_replication;
pub mod lifecycle;
pub mod metadata;
pub mod peers;
pub mod quorum;
