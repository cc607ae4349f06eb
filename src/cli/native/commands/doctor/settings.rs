//! Describes the resolved settings and their sources, without secrets.

use serde::Serialize;

use logbus_client::{ClientConfig, Guard};
use logbus_route::{ADDRESS_MAP_CONFIG, PROXY_CONFIG, SSH_CONFIG};
use logbus_settings::{Service, Settings, Source};

/// One part of the settings.
#[derive(Serialize)]
pub(super) struct Setting {
    /// `cluster`, `route`, `protocol`, `identity`, `registry`, `Connect` or `guard`.
    setting: &'static str,
    value: String,
    source: String,
}

impl Setting {
    pub(super) fn line(&self) -> String {
        format!("{:<4}  {:<16}  {}, from {}\n", "", self.setting, self.value, self.source)
    }
}

pub(super) fn describe(settings: &Settings, services: &[(Service, Settings)], config: &ClientConfig) -> Vec<Setting> {
    let mut all = Vec::new();
    let mut add = |setting, value: String, source: &Source| {
        all.push(Setting { setting, value, source: source.to_string() });
    };
    let get = |key| settings.properties.get(key).filter(|value| !value.is_empty());
    add("cluster", config.bootstrap.join(","), &settings.servers_source);
    let tunnel = if get(SSH_CONFIG).is_some() { SSH_CONFIG } else { PROXY_CONFIG };
    add("route", config.route().to_string(), settings.source_of(tunnel));
    if let Some(map) = get(ADDRESS_MAP_CONFIG) {
        add("route", format!("maps {map}"), settings.source_of(ADDRESS_MAP_CONFIG));
    }
    add("protocol", config.security.protocol().to_owned(), settings.source_of("security.protocol"));
    if let Some(sasl) = &config.security.sasl {
        let key = if get("sasl.jaas.config").is_some() { "sasl.jaas.config" } else { "sasl.mechanism" };
        add("identity", sasl.describe(), settings.source_of(key));
    }
    let certificates = ["ssl.keystore.location", "ssl.keystore.certificate.chain"].into_iter();
    for key in certificates.filter(|key| config.security.tls.is_some() && get(key).is_some()) {
        let subject = config.security.tls.as_ref().and_then(|tls| tls.own_subject());
        let principal = subject.map(|subject| format!("User:{subject}, ")).unwrap_or_default();
        add("identity", format!("{principal}the client certificate of {key}"), settings.source_of(key));
    }
    for (service, settings) in services {
        for (address, source) in settings.service_addresses(*service) {
            add(service.noun(), address, &source);
        }
    }
    for (key, value, source) in settings.guards() {
        let text = match key {
            Guard::READ_ONLY => "read-only".to_owned(),
            Guard::PROTECT => format!("protects {value}"),
            _ => format!("masks {value}"),
        };
        add("guard", text, source);
    }
    all
}
