//! The client for polls and scrapes, which read records to find their age.

use logbus_client::{ClientConfig, Cluster};

/// logbus brokers do not count the fetches of this client ID as consumer traffic.
const MONITORING_CLIENT_ID: &str = "logbus-monitoring";

/// Returns the client that monitors for `client`. A configured `client.id` is kept, because a quota may depend on it.
pub(super) fn of(client: &Cluster) -> Cluster {
    let config = client.config();
    if config.client_id != ClientConfig::new(Vec::new()).client_id {
        return client.clone();
    }
    Cluster::new(ClientConfig { client_id: MONITORING_CLIENT_ID.to_owned(), ..config.clone() })
}
