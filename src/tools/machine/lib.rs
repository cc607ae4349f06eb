//! State and processes on the user's machine: local clusters, local brokers, links for the Kafka-named tools, and
//! profiles.

pub mod links;
pub mod local_brokers;
pub mod local_cluster;
pub mod profiles;
