//! An observer's connections: to the leader, or to all controllers while it searches for one.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures_util::future::select_ok;

use crate::runtime::cluster::peers::channel::Channel;
use crate::runtime::cluster::peers::connector::Connector;
use logbus_client::Connection;

/// How long a connection is kept to a controller that knows no leader. That is enough for an election. After it, the
/// address may lead to another controller, as that of a load balancer does.
const MAX_LEADERLESS: Duration = Duration::from_secs(3);

pub(super) struct ControllerChannels {
    connector: Connector,
    /// The bootstrap servers, in the order of their next turns. Never empty.
    bootstrap: Vec<String>,
    controllers: HashMap<String, Controller>,
}

struct Controller {
    channel: Channel,
    leaderless_since: Option<Instant>,
}

impl ControllerChannels {
    pub(super) fn new(connector: Connector, bootstrap: Vec<String>) -> ControllerChannels {
        ControllerChannels { connector, bootstrap, controllers: HashMap::new() }
    }

    /// Returns a connection to the leader, or else to the next bootstrap server that has one. Returns `None` if there is
    /// none within `timeout`. The attempts continue then, and the channels log why they fail.
    pub(super) async fn connect(&mut self, leader: Option<&str>, timeout: Duration) -> Option<Connection> {
        let addresses = match leader {
            Some(leader) => {
                self.controllers.retain(|address, _| address == leader || self.bootstrap.contains(address));
                for controller in self.controllers.values_mut() {
                    controller.leaderless_since = None;
                }
                vec![leader.to_owned()]
            }
            None => {
                self.bootstrap.rotate_left(1);
                self.bootstrap.clone()
            }
        };
        for address in &addresses {
            let create = || Controller { channel: Channel::new(&self.connector, address), leaderless_since: None };
            self.controllers.entry(address.clone()).or_insert_with(create);
        }

        let attempts = addresses.iter().map(|address| Box::pin(self.controllers[address].channel.connection()));
        let (connection, _others) = tokio::time::timeout(timeout, select_ok(attempts)).await.ok()?.ok()?;
        Some(connection)
    }

    /// Records that the controller at the other end knows no leader.
    pub(super) fn on_no_leader(&mut self, connection: &Connection) {
        let Some(controller) = self.controllers.get_mut(connection.address()) else { return };
        if controller.leaderless_since.get_or_insert_with(Instant::now).elapsed() >= MAX_LEADERLESS {
            self.controllers.remove(connection.address());
        }
    }
}
