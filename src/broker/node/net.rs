//! The network layer: listeners, connections and framing. It passes each request frame to `api::pipeline` and writes the
//! responses in request order. It knows nothing about topics.

mod buffers;
mod cold_reads;
mod connection;
mod connection_rate;
mod connection_slots;
mod context;
mod failure_log;
mod frame_memory;
mod frames;
mod in_process;
mod ip_limits;
mod listener;
mod open_sockets;
mod outbox;
mod pieces;
mod read_ahead;
mod stopwatch;
mod tls;
mod transport;
mod unsent_range;

pub(crate) use context::{ConnectionLimits, ListenerLimits, NetContext};
pub use in_process::{ClientIdentity, connect as connect_in_process, connect_for, connect_remote_for};
pub(crate) use listener::Listener;
pub(crate) use tls::KernelTls;
