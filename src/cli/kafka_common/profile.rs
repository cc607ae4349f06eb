//! Applies the profile of `LOGBUS_PROFILE` to the tools, which have no option for it, and the guards of the other profiles.

use std::convert::Infallible;
use std::io;
use std::sync::OnceLock;

use crate::grammar::usage::log4j;
use logbus_client::{ClientConfig, ClientError, Properties, StoredProfiles};
use logbus_settings::{BOOTSTRAP, Inputs, Layer, Service, ServiceInput, Source, belongs_to_cluster};

static PROFILE: OnceLock<(String, Properties)> = OnceLock::new();
static STORED: OnceLock<StoredProfiles> = OnceLock::new();

/// Sets the user's profiles, whose guards follow their clusters.
pub fn set_stored(profiles: StoredProfiles) {
    let _ = STORED.set(profiles);
}

/// Selects the profile for this process.
pub fn select(name: String, properties: Properties) {
    // Producers and consumers resolve their placeholders with the profile's config providers.
    let general = properties.iter().filter(|(key, _)| !belongs_to_cluster(key));
    logbus_client::set_base(general.map(|(key, value)| (key.to_owned(), value.to_owned())).collect());
    let _ = PROFILE.set((name, properties.partly_resolved()));
}

fn resolve(list: Option<&str>, properties: &Properties, service: Option<ServiceInput>) -> logbus_settings::Settings {
    let mut properties = properties.clone();
    list.into_iter().for_each(|list| properties.set(BOOTSTRAP, list));
    let layers = vec![Layer { source: Source::CommandLine, properties }];
    let profile_variable = PROFILE.get().map(|(name, _)| name.clone());
    let stored = STORED.get().cloned().unwrap_or_default();
    let inputs = Inputs { layers, profile_variable, service, stored, ..Inputs::default() };
    let Ok(settings) = inputs.resolve(|_| Ok::<_, Infallible>(PROFILE.get().cloned()));
    settings
}

/// Returns the properties of the registry that belongs to the servers in `list`, and the URLs that replace their own.
pub fn registry_properties(list: Option<&str>, own: &Properties) -> Result<(Properties, Option<String>), ClientError> {
    let variable = std::env::var(Service::Registry.variable()).ok().filter(|url| !url.is_empty());
    let settings = resolve(list, own, Some(ServiceInput { service: Service::Registry, typed: None, variable }));
    Ok((settings.properties.resolved()?, settings.service_url.map(|(url, _)| url)))
}

/// Builds a client config from a bootstrap server list, a tool's properties and the profile.
pub fn client_config(list: Option<&str>, own: &Properties) -> Result<ClientConfig, ClientError> {
    static WARNED: OnceLock<()> = OnceLock::new();
    let settings = resolve(list, own, None);
    for warning in settings.warnings.iter().filter(|_| WARNED.get().is_none()) {
        // Continue even if stderr is closed.
        let _ = log4j("WARN", warning, &mut io::stderr());
    }
    if !settings.warnings.is_empty() {
        let _ = WARNED.set(());
    }

    let mut config = ClientConfig::from_properties(list, &settings.properties)?;
    settings.recognize_profiles(&mut config);
    Ok(config)
}
