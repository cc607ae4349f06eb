//! The tools under Kafka's names; `scripts/parity` has them beside Kafka's own.

mod dump_log;
mod json;
mod perf;
mod security;
mod servers;
mod silence;
