//! The transaction coordinator: the machine of `state::transactions` on the partitions of `__transaction_state`, the markers
//! that it has written wherever a transaction did, and what leaders ask of it.
//!
//! The whole way: gate → `api/transactions` → `runtime/transactions` on the same engine, over `__transaction_state`. A
//! partition that a transaction is not open in has its coordinator asked before it takes the first batch
//! (`api/produce_transactions`, `runtime/transactions/vouching`); the ticket for that is worth nothing once a marker
//! was written. An end is answered when it is decided; then `runtime/transactions/ending` has a marker written into
//! each partition, for as long as it takes and under whichever coordinator leads. Offsets of a transaction wait for its
//! marker in the group's machine (`state/groups/open_transactions`).

mod codec;
mod coordinator;
mod ending;
mod markers;
mod vouching;

pub use coordinator::TransactionCoordinator;
pub use ending::end_decided;
pub use markers::write_markers;
pub use vouching::{Asker, vouch};
