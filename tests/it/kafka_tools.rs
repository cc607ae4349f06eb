//! Tests of the Kafka-named tools. `tests/suites/parity/compare.py` compares them with Kafka's own tools.

mod batches;
mod deletions;
mod dump_log;
mod json;
mod outages;
mod perf;
mod security;
mod servers;
mod unresponsive_broker;
