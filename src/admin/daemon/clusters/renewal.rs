//! Follows the files that a cluster's credentials come from, so that rotating a secret needs no restart.

use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::ManagedCluster;
use crate::file_version::FileVersion;
use logbus_client::Properties;
use logbus_model::SortRows as _;

/// Time between two readings of the files.
const INTERVAL: Duration = Duration::from_secs(2);

/// Reads a cluster's properties from their files again.
pub type ReadProperties = Arc<dyn Fn() -> Result<Properties, String> + Send + Sync>;

/// Returns whether a property is a credential or a trusted certificate. The others apply only at startup.
fn is_renewed(key: &str) -> bool {
    ["sasl.", "ssl.", "auth."].iter().any(|part| key.contains(part))
        || key.starts_with("logbus.connect.") && !key.ends_with(".url")
}

/// Returns the properties in use, with the credentials of a new reading.
fn with_credentials(current: &Properties, read: &Properties) -> Properties {
    let kept = current.iter().filter(|(key, _)| !is_renewed(key));
    kept.chain(read.iter().filter(|(key, _)| is_renewed(key))).map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

/// Returns the properties that say where the credentials are sent.
fn destinations(properties: &Properties) -> Vec<(&str, &str)> {
    let is_destination = |key: &str| key.ends_with("url") || ["bootstrap.servers", "security.protocol"].contains(&key);
    let mut found: Vec<_> = properties.iter().filter(|(key, _)| is_destination(key)).collect();
    found.sort_rows();
    found
}

fn store_versions(properties: &Properties) -> Vec<FileVersion> {
    let stores = properties.iter().filter(|(key, _)| key.ends_with("store.location"));
    stores.map(|(_, path)| FileVersion::of(Path::new(path))).collect()
}

/// Renews the credentials of a cluster until it is dropped.
pub(super) async fn follow(cluster: Weak<ManagedCluster>, read: ReadProperties) {
    let Some(mut stores) = cluster.upgrade().map(|cluster| store_versions(&cluster.properties())) else { return };
    let mut first = None;
    let mut last_error = None;
    loop {
        let read = Arc::clone(&read);
        let Ok(result) = logbus_tasks::spawn_blocking(move || read()).await else { return };
        let Some(cluster) = cluster.upgrade() else { return };
        let name = &cluster.config.name;
        let current = cluster.properties();
        let renewed = result.and_then(|read| {
            // Credentials for another cluster must never reach this one.
            if destinations(first.get_or_insert_with(|| read.clone())) != destinations(&read) {
                return Err("an address or the security protocol has changed too, which needs a restart".to_owned());
            }
            let properties = with_credentials(&current, &read);
            let versions = store_versions(&properties);
            if properties != with_credentials(&current, &current) || versions != stores {
                cluster.renew(properties).map_err(|error| error.to_string())?;
                stores = versions;
                tracing::info!("reloaded the credentials of cluster {name}");
            }
            Ok(())
        });
        if let Err(error) = &renewed
            && last_error.as_ref() != Some(error)
        {
            tracing::warn!("cannot reload the credentials of cluster {name}: {error}; the previous ones stay in use");
        }
        last_error = renewed.err();
        drop(cluster);
        tokio::time::sleep(INTERVAL).await;
    }
}

impl ManagedCluster {
    /// Uses these properties for new connections.
    fn renew(&self, properties: Properties) -> Result<(), Box<dyn std::error::Error>> {
        let security = &self.config.client.config().security;
        security.tls.iter().try_for_each(|tls| tls.renew(&properties))?;
        security.sasl.iter().try_for_each(|sasl| sasl.renew(&properties))?;
        self.own.monitor.connect.iter().flatten().try_for_each(|clusters| clusters.renew(&properties))?;
        *self.external_registry.write() = super::registry_client(&properties);
        *self.properties.write() = properties;
        Ok(())
    }
}
