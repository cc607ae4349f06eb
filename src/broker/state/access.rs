//! ACL authorization, based on the ACL records in the cluster metadata.

mod filter;
mod hosts;
mod pattern_index;
mod policy;
mod rules;

pub use filter::AclFilter;
pub use hosts::address_text;
pub(crate) use hosts::check_host;
pub use policy::{AccessPolicy, OPEN_WITHOUT_ENTRIES, STANDARD_AUTHORIZER, SUPER_USERS};
pub use rules::{AccessRules, ResolvedPrincipal, Verdict};

/// Name of the only cluster resource (`Resource.CLUSTER_NAME`).
pub const CLUSTER: &str = "kafka-cluster";
/// Literal resource name that matches every resource.
const WILDCARD: &str = "*";
