//! A cluster of real processes on this machine, for experiments, tests and runbooks.
//!
//! ```text
//! DIR/lock                        held while a command starts or stops nodes
//! DIR/node-1/server.properties    the node's configuration, in Kafka's format; the user may edit it
//! DIR/node-1/data/                log.dirs
//! DIR/node-1/broker.log           the process's log, appended to across restarts
//! DIR/node-1/ready                the process's stdout: the ready line
//! DIR/node-1/pid                  the process ID
//! ```
//!
//! There is no other state. `server.properties` defines a node, and `pid` identifies its running process.

mod error;
mod layout;
mod plan;
mod process;
mod status;

pub use error::LocalError;
pub use layout::{Node, format, lock, nodes, pick};
pub use plan::{Plan, create};
pub use process::{Process, Signal, Started, process_of, send, spawn, wait_for_end, wait_until_ready};
pub use status::{NodeState, NodeStatus, QuorumRole, status};
