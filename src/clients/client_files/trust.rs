//! The settings that a file may bring into a profile only with the user's consent.

use crate::librdkafka::KINIT;
use logbus_client::Properties;
use logbus_config::has_placeholder;
use logbus_route::{ADDRESS_MAP_CONFIG, PROXY_CONFIG, SSH_CONFIG};

/// The ends of their names, which may have the prefix of a service, and their effects.
const PRIVILEGED: [(&str, &str); 5] = [
    ("logbus.oauth.token.command", "runs a command or a script to get tokens"),
    (KINIT, "runs a program to renew Kerberos tickets"),
    (SSH_CONFIG, "runs ssh"),
    (PROXY_CONFIG, "sends connections through a proxy"),
    (ADDRESS_MAP_CONFIG, "sends connections to other addresses"),
];

/// The values of `sasl.kerberos.kinit.cmd` that name the system's own program.
const SYSTEM_KINIT: [&str; 2] = ["/usr/bin/kinit", "kinit"];

/// A setting that runs a program, redirects connections or reads local secrets.
pub struct Privileged {
    /// The name of the config.
    pub key: String,
    /// What it does, as a phrase that starts with a verb.
    pub effect: &'static str,
}

/// Returns the privileged settings that are set.
pub(crate) fn privileged(properties: &Properties) -> Vec<Privileged> {
    let classify = |(key, value): (&str, &str)| {
        let effect = match PRIVILEGED.iter().find(|(end, _)| key.ends_with(end)) {
            Some(&(_, effect)) => effect,
            None if has_placeholder(value) => "sends a local file or variable to the cluster",
            None if names_token_file(key, value) => "sends a local file to the cluster as a token",
            None => return None,
        };
        Some(Privileged { key: key.to_owned(), effect })
    };
    let is_default = |key: &str, value: &str| value.is_empty() || key == KINIT && SYSTEM_KINIT.contains(&value);
    properties.iter().filter(|(key, value)| !is_default(key, value.trim())).filter_map(classify).collect()
}

/// Strimzi's handler takes the path from the login module.
fn names_token_file(key: &str, value: &str) -> bool {
    key.ends_with("endpoint.url") && value.trim().to_ascii_lowercase().starts_with("file:")
        || key.ends_with("jaas.config")
            && ["token.location", "assertion.location"].iter().any(|name| value.contains(name))
}
