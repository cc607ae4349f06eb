//! Tools for configs, ACLs, client metrics and delegation tokens.

pub mod acls;
pub mod client_metrics;
pub mod configs;
pub(super) mod configs_run;
pub mod delegation_tokens;
