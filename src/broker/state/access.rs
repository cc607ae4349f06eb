//! Who may do what: entries of access control lists as the metadata has them, and what they come to.

mod by_name;
mod filter;
mod hosts;
mod policy;
mod rules;

pub use filter::AclFilter;
pub use hosts::{Hosts, address_text, check_host};
pub use policy::{AccessPolicy, OPEN_WITHOUT_ENTRIES, STANDARD_AUTHORIZER, SUPER_USERS};
pub use rules::{AccessRules, Verdict, Whose};

/// The one resource of the kind cluster (`Resource.CLUSTER_NAME`).
pub const CLUSTER: &str = "kafka-cluster";
/// A literal name that stands for all.
pub const WILDCARD: &str = "*";
