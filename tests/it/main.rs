//! Integration tests: one binary, with one module per subject. A test whose dependency is missing (kcat, Python
//! clients, Apache Kafka's jars) calls `skip`, which fails it in CI and in `make test-full`. `scripts/setup/test-env`
//! installs the dependencies.

// Tests may panic.
#![allow(clippy::unwrap_used)]

mod admin;
mod broker;
mod cluster;
mod kafka_tools;
mod native;
mod project;
mod security;
mod storage;
mod support;
mod tiering;
