//! The options that say how this machine reaches a cluster.

use super::error::CliError;
use logbus_client::Properties;
use logbus_model::shell_word;
use logbus_route::{ADDRESS_MAP_CONFIG, PROXY_CONFIG, SSH_CONFIG};

/// The options `--ssh`, `--proxy` and `--map-address`. Each replaces its config in a profile or a file.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct RouteOptions {
    /// Connect through this SSH host, with your own ssh and its config
    #[arg(long, value_name = "[USER@]HOST", help_heading = "Cluster")]
    ssh: Option<String>,
    /// Connect through this SOCKS proxy: socks5h://HOST:PORT
    #[arg(long, value_name = "URL", help_heading = "Cluster", conflicts_with = "ssh")]
    proxy: Option<String>,
    /// Use another address in place of an advertised one; may be repeated
    #[arg(long, value_name = "ADVERTISED=LOCAL", help_heading = "Cluster")]
    map_address: Vec<String>,
}

impl RouteOptions {
    /// Returns each option that was given, with its value.
    pub(crate) fn given(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let named = |name| move |value| (name, value);
        let tunnels = self.ssh.iter().map(named("--ssh")).chain(self.proxy.iter().map(named("--proxy")));
        tunnels.chain(self.map_address.iter().map(named("--map-address")))
    }

    /// Returns the options as words for a suggested command, each after a space.
    pub(crate) fn words(&self) -> String {
        self.given().map(|(name, value)| format!(" {name} {}", shell_word(value))).collect()
    }

    /// Sets the config of each option, and checks the resulting route.
    pub(crate) fn apply(&self, properties: &mut Properties) -> Result<(), CliError> {
        if self.proxy.as_ref().is_some_and(|url| url.contains('@')) {
            return Err(CliError::usage(
                "--proxy must not contain a password, because other users can see command lines",
            )
            .with_hint(format!("set {PROXY_CONFIG} in a profile or in the --command-config file")));
        }
        for (value, key, other) in [(&self.ssh, SSH_CONFIG, PROXY_CONFIG), (&self.proxy, PROXY_CONFIG, SSH_CONFIG)] {
            if let Some(value) = value {
                properties.set(key, value);
                properties.remove(other);
            }
        }
        if !self.map_address.is_empty() {
            properties.set(ADDRESS_MAP_CONFIG, self.map_address.join(","));
        }
        if self.given().next().is_some() {
            logbus_client::route(&properties.partly_resolved())?;
        }
        Ok(())
    }
}
