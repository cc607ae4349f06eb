//! Test support: server processes and the clients that send requests to them.

pub mod apache_kafka;
pub mod browser;
pub mod faults;
pub mod harness;
pub mod http;
pub mod local_cluster;
pub mod mutation;
pub mod node;
pub mod talk;
pub mod terminal;
pub mod tls_front;
