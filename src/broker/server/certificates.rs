//! What listeners speak TLS with: from the settings, and from the stores that they name. Both may change while the broker runs.

use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use arc_swap::ArcSwap;
use tokio::time::Instant;
use tracing::{info, warn};

use super::StartError;
use crate::runtime::broker::Broker;
use crate::runtime::peers::ListenersTls;
use crate::runtime::peers::listeners::{renewed, settings_of};
use crate::runtime::peers::security::Toward;
use logbus_client as client;
use logbus_config::{BrokerConfig, Listener, Role, SecurityProtocol};
use logbus_credentials::ListenerTls;
use logbus_model::Properties;
use logbus_state::metadata::ConfigKind;

/// Pause between two looks at the stores.
const LOOK_EVERY: Duration = Duration::from_secs(3);

/// A file as it was when it was read.
type Stamp = Option<(SystemTime, u64, u64)>;

/// The TLS of this node's listeners, and that of its own connections. Not to be printed: passwords are among the settings.
pub(super) struct Certificates {
    listeners: Vec<Kept>,
    ways: Vec<(Toward, client::Properties, [Stamp; 2])>,
}

/// A listener's TLS, and what it was made from.
struct Kept {
    listener: Listener,
    tls: Arc<ArcSwap<ListenerTls>>,
    settings: Properties,
    stamps: [Stamp; 2],
    /// Whether the newest settings and stores could not be used.
    is_behind: bool,
}

/// The stores that settings name, as they are now.
fn stamps<'a>(get: impl Fn(&'static str) -> Option<&'a str>) -> [Stamp; 2] {
    ["ssl.keystore.location", "ssl.truststore.location"].map(|name| {
        let file = std::fs::metadata(get(name)?).ok()?;
        Some((file.modified().ok()?, file.len(), file.ino()))
    })
}

impl Kept {
    /// Takes settings and stores as they are now, if they have changed. Connections that are open stay as they are. While
    /// clients come (`is_open`), the certificate keeps its names.
    fn look(&mut self, config: &BrokerConfig, is_open: bool) {
        let settings = settings_of(&self.listener, config);
        let stamps = stamps(|name| settings.get(name));
        if settings == self.settings && stamps == self.stamps {
            return;
        }
        let name = &self.listener.name;
        match renewed(name, &settings, config, &self.tls.load(), is_open) {
            Ok(new) => {
                info!(listener = %name, subject = %new.subject, until = %new.certificate.expiry(), "new connections get the new TLS settings");
                self.tls.store(Arc::new(new));
                self.is_behind = false;
            }
            Err(error) => {
                self.is_behind = true;
                warn!(listener = %name, %error, "the new TLS settings cannot be used, and the old ones stay in force");
            }
        }
        (self.settings, self.stamps) = (settings, stamps);
    }
}

impl Certificates {
    /// Reads what the listeners of this node's roles need, and makes the ways to other nodes.
    pub(super) fn open(config: &BrokerConfig) -> Result<Certificates, StartError> {
        let mut listeners = Vec::new();
        for listener in config.listeners().iter().chain(config.admin_own_listener()) {
            let role = if config.is_controller_listener(&listener.name) { Role::Controller } else { Role::Broker };
            let is_secured = matches!(listener.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl);
            if !is_secured || !config.has_role(role) {
                continue;
            }
            let settings = settings_of(listener, config);
            // Before they are read: what changes meanwhile is seen at the next look.
            let stamps = stamps(|name| settings.get(name));
            let tls = ListenerTls::new(&settings)
                .map_err(|error| StartError::Security(format!("listener {}: {error}", listener.name)))?;
            let tls = Arc::new(ArcSwap::from_pointee(tls));
            listeners.push(Kept { listener: listener.clone(), tls, settings, stamps, is_behind: false });
        }
        let certificates = Certificates { listeners, ways: Vec::new() };
        let mut ways = Vec::new();
        for toward in Toward::all(config) {
            let properties = toward.properties(config);
            let stamps = stamps(|name| properties.get(name));
            let own = certificates.of(&toward.listener(config)).map(|tls| tls.load_full());
            toward.secure(config, own.as_deref()).map_err(StartError::Security)?;
            ways.push((toward, properties, stamps));
        }
        Ok(Certificates { ways, ..certificates })
    }

    /// What a listener speaks TLS with; nothing where it does not.
    pub(super) fn of(&self, listener: &str) -> Option<Arc<ArcSwap<ListenerTls>>> {
        self.listeners.iter().find(|kept| kept.listener.name == listener).map(|kept| Arc::clone(&kept.tls))
    }

    /// All of them.
    pub(super) fn all(&self) -> ListenersTls {
        self.listeners.iter().map(|kept| (kept.listener.name.clone(), Arc::clone(&kept.tls))).collect()
    }

    /// Takes what has changed. Reads files.
    pub(super) fn look(&mut self, config: &BrokerConfig, is_open: bool) {
        self.listeners.iter_mut().for_each(|kept| kept.look(config, is_open));
        for (toward, before, known) in &mut self.ways {
            let properties = toward.properties(config);
            let stamps = stamps(|name| properties.get(name));
            if properties == *before && stamps == *known {
                continue;
            }
            // What the listener of that name was refused is not shown to others either.
            let listener = toward.listener(config);
            let is_behind = self.listeners.iter().any(|kept| kept.is_behind && kept.listener.name == listener);
            if !is_behind && let Err(error) = toward.renew(&properties) {
                let error = config.redact("ssl.", error);
                warn!(%error, "the new TLS settings cannot be used for connections to other {toward}, and the old ones stay in force");
            }
            (*before, *known) = (properties, stamps);
        }
    }

    /// Looks again and again, and when a setting of brokers changes.
    pub(super) async fn follow(mut self, broker: Arc<Broker>) {
        let (image, mut updates) = broker.metadata.subscribe();
        broker.metadata.wait_served(image.offset()).await;
        drop(image);
        loop {
            let config = broker.in_force.load_full();
            let looked = tokio::task::spawn_blocking(move || {
                self.look(&config, true);
                self
            });
            let Ok(certificates) = looked.await else { return };
            self = certificates;
            let next = Instant::now() + LOOK_EVERY;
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
