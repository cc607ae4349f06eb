//! The transaction coordinator: the `state::transactions` state machine on the partitions of `__transaction_state`, the
//! writing of transaction markers, and verification requests from partition leaders.
//!
//! A request passes from the request pipeline through `api/transactions` to `runtime/transactions`, which uses the same
//! engine as the group coordinator. Before a partition accepts the first batch of a transaction, its leader verifies
//! the transaction with the coordinator (`api/produce_transactions`, `runtime/transactions/verification`). Writing a
//! marker invalidates that verification.
//!
//! The response to EndTxn is sent once the decision is committed. Then `runtime/transactions/completion` writes a
//! marker to each partition, retrying for as long as it takes and across coordinator changes. Transactional offsets
//! wait for the marker in the group's state machine (`state/groups/open_transactions`).

mod codec;
mod completion;
mod coordinator;
mod markers;
mod verification;

pub(crate) use completion::end_decided;
pub use coordinator::TransactionCoordinator;
pub(crate) use markers::write_markers;
pub(crate) use verification::{TransactionalProducer, verify_transaction};
