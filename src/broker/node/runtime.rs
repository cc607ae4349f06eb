//! Tasks, timers and file I/O that drive the state machines: partitions and their logs, this broker's replicas, the
//! controller and the coordinators. The protocol rules are in `state`.

pub mod broker;
pub mod cluster;
pub mod coordinators;
pub mod monitoring;
pub mod partitions;
pub mod security;
pub mod storage;
pub mod support;
#[cfg(test)]
mod tests;
