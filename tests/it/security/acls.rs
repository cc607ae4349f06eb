//! Access control lists.

mod clients;
mod host_client;
mod matrix;
mod nodes;
mod probes;
mod rules;
mod under_change;

/// The config that enables ACLs.
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
