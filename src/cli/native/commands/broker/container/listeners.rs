//! Reads the listeners of a configuration that is not validated yet.

use logbus_config::SecurityProtocol;
use logbus_model::Properties;

/// A listener's name, in upper case, and its protocol.
pub(super) struct NamedListener {
    pub(super) name: String,
    pub(super) protocol: SecurityProtocol,
}

impl NamedListener {
    pub(super) fn has_tls(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::Ssl | SecurityProtocol::SaslSsl)
    }

    pub(super) fn has_sasl(&self) -> bool {
        matches!(self.protocol, SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl)
    }

    /// Returns the name that a setting has for this listener.
    pub(super) fn setting(&self, name: &str) -> String {
        format!("listener.name.{}.{name}", self.name).to_ascii_lowercase()
    }
}

/// Returns the entries of a list setting.
pub(super) fn entries<'a>(properties: &'a Properties, setting: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    properties.get(setting).unwrap_or_default().split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Returns the listeners that the node binds, and the controller listeners that it connects to. Validation reports
/// those that are left out because they have no protocol.
pub(super) fn of(properties: &Properties) -> Vec<NamedListener> {
    let bound = entries(properties, "listeners").filter_map(|listener| Some(listener.split_once("://")?.0));

    let mut listeners: Vec<NamedListener> = Vec::new();
    for name in bound.chain(entries(properties, "controller.listener.names")) {
        let name = name.to_ascii_uppercase();
        let mapped = entries(properties, "listener.security.protocol.map")
            .filter_map(|entry| entry.split_once(':'))
            .find(|(mapped, _)| mapped.trim().eq_ignore_ascii_case(&name));
        let protocol = SecurityProtocol::from_name(mapped.map_or(name.as_str(), |(_, protocol)| protocol.trim()));
        if let Some(protocol) = protocol
            && listeners.iter().all(|known| known.name != name)
        {
            listeners.push(NamedListener { name, protocol });
        }
    }
    listeners
}

/// Returns the setting that was meant if a variable spelled a listener's underscore or a mechanism's dash as `_`.
///
/// Bitnami's image does this for `SASL_SSL` and `SASL_PLAINTEXT`. The others ignore such a variable, even if it is the
/// one that requires client certificates.
pub(super) fn intended_setting(setting: &str, listeners: &[NamedListener]) -> Option<String> {
    let rest = setting.strip_prefix("listener.name.")?;
    let rest = rest.replace("scram.sha.", "scram-sha-");
    let with_dots = rest.replace('_', ".");

    let matches = listeners.iter().filter(|listener| {
        let prefix = format!("{}.", listener.name.to_ascii_lowercase().replace('_', "."));
        with_dots.starts_with(&prefix)
    });
    let listener = matches.max_by_key(|listener| listener.name.len())?;
    let intended = listener.setting(rest.get(listener.name.len() + 1..)?);

    // `listener.name.a.ssl.client.auth` belongs to the listener A, even if there is one named A_SSL.
    let has_effect = |name: &str| logbus_config::effect::in_file(name, "").is_none();
    (intended != setting && has_effect(&intended)).then_some(intended)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listeners() -> Vec<NamedListener> {
        of(&Properties::parse_str(
            "listeners=SASL_SSL://:1,a://:2,A_SSL://:3,UNMAPPED://:4\ncontroller.listener.names=C\n\
             listener.security.protocol.map=A:SSL, A_SSL:SSL,C:SASL_PLAINTEXT,UNUSED:SSL",
        ))
    }

    #[test]
    fn a_protocol_comes_from_the_map_or_from_the_name() {
        let found: Vec<_> = listeners().iter().map(|l| format!("{}:{}", l.name, l.protocol.name())).collect();
        assert_eq!(found, ["SASL_SSL:SASL_SSL", "A:SSL", "A_SSL:SSL", "C:SASL_PLAINTEXT"]);
    }

    #[test]
    fn single_underscores_reach_the_listener_and_mechanism_that_they_name() {
        let intended = |setting: &str| intended_setting(&format!("listener.name.{setting}"), &listeners());
        assert_eq!(intended("a.ssl.ssl.client.auth").unwrap(), "listener.name.a_ssl.ssl.client.auth");
        assert_eq!(
            intended("sasl.ssl.scram.sha.512.sasl.jaas.config").unwrap(),
            "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config"
        );
        assert_eq!(intended("a.ssl.client.auth"), None);
        assert_eq!(intended("sasl_ssl.ssl.client.auth"), None);
    }
}
