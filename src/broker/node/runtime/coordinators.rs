//! The coordinators of groups, share groups and transactions, and their internal topics.

pub mod coordinator;
pub mod groups;
pub mod internal_topics;
pub mod producer_ids;
pub mod share_fetch;
pub(crate) mod share_state;
pub mod transactions;
