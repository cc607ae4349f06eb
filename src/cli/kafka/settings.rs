//! Settings, and who may do what.

pub mod acls;
pub mod client_metrics;
pub mod configs;
pub(super) mod configs_run;
pub mod delegation_tokens;
