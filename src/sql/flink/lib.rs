//! Runs SQL statements on a Flink SQL Gateway.
