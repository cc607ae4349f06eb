//! Selects clients.

use super::{Client, ClientKind};
use logbus_client::glob_matches;

/// The conditions that a client must meet. The default selects every client, but no replication.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// A glob for the client ID.
    pub client_id: Option<String>,
    /// A glob for the user, with or without `User:`.
    pub user: Option<String>,
    /// A glob for the IP address.
    pub address: Option<String>,
    /// A glob for a topic that the client uses.
    pub topic: Option<String>,
    /// The only broker whose traffic counts.
    pub broker: Option<i32>,
    /// Whether to select the connections between brokers instead of clients.
    pub replication: bool,
}

impl Filter {
    /// Returns whether a client meets the conditions other than the topic.
    pub(super) fn matches_identity(&self, client: &Client) -> bool {
        let matches = |glob: &Option<String>, text: Option<&str>| {
            glob.as_ref().is_none_or(|glob| text.is_some_and(|text| glob_matches(glob, text)))
        };
        (client.kind == ClientKind::Replication) == self.replication
            && matches(&self.client_id, client.client_id.as_deref())
            && matches(&self.address, client.address.as_deref())
            && (matches(&self.user, client.user()) || matches(&self.user, client.principal.as_deref()))
            && self.broker.is_none_or(|broker| client.brokers.contains(&broker))
    }

    pub(super) fn matches_topic(&self, client: &Client) -> bool {
        self.topic.as_ref().is_none_or(|topic| client.topics.iter().any(|used| glob_matches(topic, &used.name)))
    }
}
