//! Client quotas: quota lookup (`limits`), usage tracking and throttle times (`window`, `accounts`), and the controller
//! mutation quota (`mutations`, built on `bucket`).

mod accounts;
mod bucket;
mod limits;
mod mutations;
mod window;

pub use accounts::{Accounts, Reading};
pub use limits::{Limits, QuotaKey};
pub use mutations::{MutationQuotas, QuotaClient};
pub use window::{Span, Window};

/// The resource that a client quota limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Bytes of produce requests.
    Produce,
    /// Bytes of records in fetch responses.
    Fetch,
    /// Request processing time, in percent of one core.
    Request,
    /// Partitions that are created or deleted.
    Mutations,
}

impl Resource {
    /// All quota types.
    pub const ALL: [Resource; 4] = [Resource::Produce, Resource::Fetch, Resource::Request, Resource::Mutations];

    /// Returns the quota's config key.
    pub const fn key(self) -> &'static str {
        match self {
            Resource::Produce => "producer_byte_rate",
            Resource::Fetch => "consumer_byte_rate",
            Resource::Request => "request_percentage",
            Resource::Mutations => "controller_mutation_rate",
        }
    }

    /// Returns the name used in metrics (`QuotaType`).
    pub const fn name(self) -> &'static str {
        match self {
            Resource::Produce => "Produce",
            Resource::Fetch => "Fetch",
            Resource::Request => "Request",
            Resource::Mutations => "ControllerMutation",
        }
    }
}
