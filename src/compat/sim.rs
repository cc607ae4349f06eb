//! A deterministic simulator that runs a whole cluster in one thread on simulated time, and a checker for client
//! histories.

pub use logbus_sim::*;

renamed!(type Broken = Violation);
