//! Test support: server processes and the clients that send requests to them.

pub mod admin_daemon;
pub mod apache_kafka;
pub mod broker;
pub mod browser;
pub mod certificates;
pub mod faults;
pub mod harness;
pub mod http;
pub mod local_cluster;
pub mod memory;
pub mod mock_connect;
pub mod mutation;
pub mod node;
pub mod node_cluster;
pub mod share_member;
pub mod skips;
pub mod slow_link;
pub mod syscall_fault;
pub mod terminal;
pub mod test_client;
pub mod tiered_broker;
pub mod tls_proxy;
