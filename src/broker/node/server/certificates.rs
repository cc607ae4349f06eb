//! The TLS state of listeners, built from the config and its keystores and truststores. Both are reloaded while the
//! broker runs.

use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use tokio::time::Instant;
use tracing::{info, warn};

use super::StartError;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::peers::ListenersTls;
use crate::runtime::cluster::peers::listeners::{renewed, settings_of};
use crate::runtime::cluster::peers::security::{Outbound, PeerKind};
use logbus_client as client;
use logbus_config::{BrokerConfig, Listener, Role, SecurityProtocol};
use logbus_credentials::ListenerTls;
use logbus_model::Properties;
use logbus_state::metadata::ConfigKind;

/// Interval between checks of the keystores and truststores for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// A file's modification time, size and inode when it was read.
type FileStamp = Option<(SystemTime, u64, u64)>;

/// The TLS state of this node's listeners and outgoing connections. It must not be printed, because the settings
/// include passwords.
pub(super) struct Certificates {
    listeners: Vec<ListenerState>,
    outgoing: Vec<(PeerKind, Outbound, client::Properties, [FileStamp; 2])>,
}

/// A listener's TLS state, and the settings and files that it was built from.
struct ListenerState {
    listener: Listener,
    tls: Arc<ArcSwap<ListenerTls>>,
    settings: Properties,
    stamps: [FileStamp; 2],
    /// Whether the latest settings or stores failed to load.
    reload_failed: bool,
}

/// Returns the current stamps of the configured keystore and truststore.
fn stamps<'a>(get: impl Fn(&'static str) -> Option<&'a str>) -> [FileStamp; 2] {
    ["ssl.keystore.location", "ssl.truststore.location"].map(|name| {
        let file = std::fs::metadata(get(name)?).ok()?;
        Some((file.modified().ok()?, file.len(), file.ino()))
    })
}

impl ListenerState {
    /// Reloads the settings and stores if they have changed. Existing connections are not affected. While the listener
    /// accepts clients (`is_open`), the certificate's DN and SANs may change only if the config allows it.
    fn reload_if_changed(&mut self, config: &BrokerConfig, is_open: bool) {
        let settings = settings_of(&self.listener, config);
        let stamps = stamps(|name| settings.get(name));
        if settings == self.settings && stamps == self.stamps {
            return;
        }
        let name = &self.listener.name;
        match renewed(name, &settings, config, &self.tls.load(), is_open) {
            Ok(new) => {
                info!(listener = %name, subject = %new.subject, until = %new.certificate.expiry(), "reloaded the TLS config; new connections will use it");
                self.tls.store(Arc::new(new));
                self.reload_failed = false;
            }
            Err(error) => {
                self.reload_failed = true;
                warn!(listener = %name, %error, "failed to reload the TLS config; keeping the previous one");
            }
        }
        (self.settings, self.stamps) = (settings, stamps);
    }
}

impl Certificates {
    /// Loads the TLS state of the listeners for this node's roles, and sets up connections to other nodes.
    pub(super) fn open(config: &BrokerConfig) -> Result<Certificates, StartError> {
        let mut listeners = Vec::new();
        for listener in config.listeners().iter().chain(config.admin_own_listener()) {
            let role = if config.is_controller_listener(&listener.name) { Role::Controller } else { Role::Broker };
            let is_secured = matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
            if !is_secured || !config.has_role(role) {
                continue;
            }
            let settings = settings_of(listener, config);
            // Stamp the files before reading them, so that the next check detects a change in between.
            let stamps = stamps(|name| settings.get(name));
            let tls = ListenerTls::new(&settings)
                .map_err(|error| StartError::Security(format!("listener {}: {error}", listener.name)))?;
            let tls = Arc::new(ArcSwap::from_pointee(tls));
            listeners.push(ListenerState { listener: listener.clone(), tls, settings, stamps, reload_failed: false });
        }
        let certificates = Certificates { listeners, outgoing: Vec::new() };
        let mut outgoing = Vec::new();
        for peer_kind in PeerKind::all(config) {
            let properties = peer_kind.properties(config);
            let stamps = stamps(|name| properties.get(name));
            let own = certificates.for_listener(&peer_kind.listener(config)).map(|tls| tls.load_full());
            let outbound = Outbound::new(peer_kind, config, own.as_deref()).map_err(StartError::Security)?;
            outgoing.push((peer_kind, outbound, properties, stamps));
        }
        Ok(Certificates { outgoing, ..certificates })
    }

    /// Returns the TLS state of a listener, or `None` if it does not use TLS.
    pub(super) fn for_listener(&self, listener: &str) -> Option<Arc<ArcSwap<ListenerTls>>> {
        self.listeners.iter().find(|state| state.listener.name == listener).map(|state| Arc::clone(&state.tls))
    }

    /// Returns the settings for connections to `kind`. A node that is only a controller never connects to brokers.
    pub(super) fn outbound(&self, kind: PeerKind) -> Outbound {
        self.outgoing
            .iter()
            .find(|(other, ..)| *other == kind)
            .map(|(_, outbound, ..)| outbound.clone())
            .unwrap_or_default()
    }

    /// Returns the TLS state of all listeners.
    pub(super) fn all(&self) -> ListenersTls {
        self.listeners.iter().map(|state| (state.listener.name.clone(), Arc::clone(&state.tls))).collect()
    }

    /// Reloads whatever has changed. Reads files.
    pub(super) fn reload_if_changed(&mut self, config: &BrokerConfig, is_open: bool) {
        self.listeners.iter_mut().for_each(|state| state.reload_if_changed(config, is_open));
        for (peer_kind, outbound, before, known) in &mut self.outgoing {
            let properties = peer_kind.properties(config);
            let stamps = stamps(|name| properties.get(name));
            if properties == *before && stamps == *known {
                continue;
            }
            // Stores that were rejected for the listener are not used for outgoing connections either.
            let listener = peer_kind.listener(config);
            let is_behind = self.listeners.iter().any(|state| state.reload_failed && state.listener.name == listener);
            if !is_behind && let Err(error) = outbound.reload(&properties) {
                let error = config.redact("ssl.", error);
                warn!(%error, "failed to reload the TLS config for connections to other {peer_kind}; keeping the previous one");
            }
            (*before, *known) = (properties, stamps);
        }
    }

    /// Checks for changes periodically, and whenever a broker config changes.
    pub(super) async fn watch(mut self, broker: Arc<Broker>) {
        let (image, mut updates) = broker.metadata.subscribe();
        broker.metadata.wait_served(image.offset()).await;
        drop(image);
        loop {
            let config = broker.in_force.load_full();
            let reloaded = logbus_tasks::spawn_blocking(move || {
                self.reload_if_changed(&config, true);
                self
            });
            let Ok(certificates) = reloaded.await else { return };
            self = certificates;
            let next = Instant::now() + POLL_INTERVAL;
            loop {
                tokio::select! {
                    () = tokio::time::sleep_until(next) => break,
                    update = updates.recv() => {
                        let Some(update) = update else { return };
                        if update.changes.configs.iter().any(|resource| resource.kind == ConfigKind::Broker) {
                            broker.metadata.wait_served(update.new.offset()).await;
                            break;
                        }
                    }
                }
            }
        }
    }
}
