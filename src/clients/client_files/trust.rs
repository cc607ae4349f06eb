//! The settings that a file may bring into a profile only with the user's consent.

use crate::librdkafka::KINIT;
use logbus_client::Properties;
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

/// A setting that runs a program or redirects connections.
pub struct Privileged {
    /// The name of the config.
    pub key: String,
    /// What it does, as a phrase that starts with a verb.
    pub effect: &'static str,
}

/// Returns the privileged settings that are set.
pub fn privileged(properties: &Properties) -> Vec<Privileged> {
    let classify = |(key, _): (&str, &str)| {
        let &(_, effect) = PRIVILEGED.iter().find(|(end, _)| key.ends_with(end))?;
        Some(Privileged { key: key.to_owned(), effect })
    };
    let is_default = |key: &str, value: &str| value.is_empty() || key == KINIT && SYSTEM_KINIT.contains(&value);
    properties.iter().filter(|(key, value)| !is_default(key, value.trim())).filter_map(classify).collect()
}
