//! A deterministic simulator that runs a whole cluster in one thread on simulated time, and a checker for client
//! histories.
//!
//! - `history` records client operations, in the same format for simulated and real clients. `check` searches it for
//!   anomalies.
//! - `run` runs one seed from its first event to its verdict. `world` has the event queue and the processes, `nemesis`
//!   injects faults, `operator` sends admin requests, and `invariants` checks internal state throughout the run.
//! - `controller` and `broker` drive the pure state machines of the crate `state` as the runtime does, on simulated logs
//!   (`log`), network, disks and clocks. `client` has the producers and consumers.
//! - `remote` has the bucket and the metadata topic of tiered storage.
//! - `scale` measures the controller with thousands of brokers.
//!
//! The controller's decisions, the metadata images, the partition and replication state machines, the idempotent
//! producer rules and the plans of tiered storage are the real code. The quorum (see `raft`), files, sockets and the
//! code that connects them are simulated, and are covered by tests with real processes instead.
//!
//! This crate never reads a clock, a socket or an external source of randomness, so a seed replays exactly.

mod broker;
mod bug;
pub mod check;
mod client;
mod context;
mod controller;
mod delays;
pub mod history;
mod invariants;
mod log;
mod machine;
mod message;
mod nemesis;
mod network;
mod operator;
mod plan;
mod queue;
mod raft;
mod remote;
mod rng;
mod run;
pub mod scale;
#[cfg(test)]
mod tests;
mod time;
mod world;

pub use invariants::Violation;
pub use nemesis::Fault;
pub use run::{Options, SeedReport, run_seed};
