//! Encodes and decodes the Kafka protocol: frames, headers, record batches and persisted records. This crate does no
//! I/O.
//!
//! Every message is declared once, in `messages/` or `records/`, with the macros in `schema`. `codec` has the primitive
//! types. Before it allocates, a decoder checks each length against the rest of its frame, and the total against a
//! memory budget.

pub mod api;
pub mod batch;
pub mod codec;
pub mod compression;
pub mod header;
pub mod legacy;
pub mod messages;
pub mod records;
pub mod schema;
