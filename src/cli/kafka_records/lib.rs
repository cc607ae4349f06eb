//! The Kafka-named tools that loop over records. They are a crate of their own because the other tools are compiled
//! without optimization. `kafka_tools` has their `TOOL` constants.

pub mod console;
pub mod dump_log;
pub mod perf;
pub mod verifiable;
mod waiting;
