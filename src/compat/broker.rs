//! The broker: its tasks and files (`runtime`), request handlers (`api`) and sockets (`net`). `server` starts one.

pub mod api;
pub mod runtime;

pub use logbus_broker::{Broker, format, server};

#[deprecated(note = "use `logbus::state`")]
pub mod state {
    pub use crate::compat::state::*;
}

/// The listeners and their connections.
pub mod net {
    pub use logbus_broker::net::*;

    renamed!(type Asker = ClientIdentity);

    renamed!(
        async fn reach_for(broker: &std::sync::Arc<logbus_broker::Broker>, caller: &ClientIdentity, address: &str)
            -> Result<tokio::io::DuplexStream, logbus_client::ClientError> = connect_remote_for
    );
}
