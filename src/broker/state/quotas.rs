//! Client quotas: whom one holds (`limits`), what was used of it lately and how long that is too much (`window`,
//! `accounts`), and the one that the controller keeps for changes (`mutations`, over `bucket`).

mod accounts;
mod bucket;
mod limits;
mod mutations;
mod window;

pub use accounts::{Accounts, Reading};
pub use limits::{Holder, Limits};
pub use mutations::{Asker, MutationQuotas};
pub use window::{Span, Window};

/// What a quota of users and clients counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// Bytes of produce requests.
    Produce,
    /// Bytes of records in answers to fetches.
    Fetch,
    /// Time that the broker works on requests, in percent of one core.
    Request,
    /// Partitions that are created or deleted.
    Mutations,
}

impl Resource {
    /// All of them.
    pub const ALL: [Resource; 4] = [Resource::Produce, Resource::Fetch, Resource::Request, Resource::Mutations];

    /// The name of its quota.
    pub const fn key(self) -> &'static str {
        match self {
            Resource::Produce => "producer_byte_rate",
            Resource::Fetch => "consumer_byte_rate",
            Resource::Request => "request_percentage",
            Resource::Mutations => "controller_mutation_rate",
        }
    }

    /// Its name in metrics (`QuotaType`).
    pub const fn name(self) -> &'static str {
        match self {
            Resource::Produce => "Produce",
            Resource::Fetch => "Fetch",
            Resource::Request => "Request",
            Resource::Mutations => "ControllerMutation",
        }
    }
}
