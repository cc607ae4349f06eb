//! Access control lists.

mod clients;
mod line;
mod matrix;
mod nodes;
mod probes;
mod rules;
mod under_change;

/// The setting that turns them on.
const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
