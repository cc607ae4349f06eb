//! The second cluster of a command, and the credentials, the route and the guards that it gets.

use std::path::Path;

use crate::connection::{self, ConnectionArgs, block_on};
use crate::error::CliError;
use crate::note;
use logbus_client::{ClientConfig, ClientError, Cluster, Guard, Properties, Topics};
use logbus_model::Warning;
use logbus_settings::{Inputs, Source};

/// The options that name it.
pub(super) struct OtherCluster<'a> {
    /// The first word of their names, as in `--to-profile`.
    pub(super) prefix: &'static str,
    pub(super) servers: Option<&'a String>,
    pub(super) profile: Option<&'a String>,
    pub(super) command_config: Option<&'a Path>,
}

impl OtherCluster<'_> {
    /// Returns the cluster and its properties. Without an option, it is the command's first one, which has these settings.
    pub(super) fn connect(
        &self,
        first: &ConnectionArgs,
        source: &ClientConfig,
        properties: &Properties,
    ) -> Result<(Cluster, Properties), CliError> {
        let prefix = self.prefix;
        let is_named = self.profile.is_some() || self.command_config.is_some();
        let (mut config, own) = match self.servers {
            _ if is_named => {
                let (mut config, own) = self.named()?;
                // A file must not lift the guards that the source's profile has on the same cluster.
                let is_guarded = source.guard.has_own_restrictions();
                if self.profile.is_none() && is_guarded && may_be_same_cluster(source, &config)? {
                    let mut guards = own.clone();
                    logbus_settings::add_guards(&mut guards, properties);
                    config.set_guard(Guard::from_properties(&guards.resolved()?)?);
                }
                (config, own)
            }
            None => (source.clone(), properties.clone()),
            Some(list) => {
                let (mut config, _) = first.settings_for(Some(list))?;
                if config.route().is_tunneled() {
                    let route = config.route();
                    note::warning(&Warning::observation(format!(
                        "{list} is reached through {route} too; --{prefix}-profile can give it its own route"
                    )));
                }
                // A profile's restrictions apply to its own cluster, through any of its brokers, but not to other
                // clusters.
                if config.guard.has_own_restrictions() && !may_be_same_cluster(source, &config)? {
                    config.guard = config.guard.without_profile();
                }
                (config, Properties::default())
            }
        };
        config.set_timeout(first.timeout());
        config.route().prepare(config.connect_timeout);
        Ok((Cluster::new(config), own))
    }

    fn named(&self) -> Result<(ClientConfig, Properties), CliError> {
        let settings = connection::resolve(Inputs {
            layers: Vec::from_iter(crate::client_file::layer(self.command_config)?),
            typed_profile: self.profile.cloned(),
            ignores_current_profile: true,
            other_servers: self.servers.cloned(),
            ..Inputs::default()
        })?;
        if settings.servers_source == Source::Default {
            return Err(CliError::usage(format!(
                "the other cluster has no bootstrap.servers: set it in --{0}-command-config, or add --{0}-bootstrap-server",
                self.prefix
            )));
        }
        connection::client_config(&settings)
    }
}

/// Returns whether two configs have an address or the cluster ID in common, which is enough to keep a guard.
fn may_be_same_cluster(one: &ClientConfig, other: &ClientConfig) -> Result<bool, CliError> {
    if one.route() == other.route() && other.bootstrap.iter().any(|address| one.bootstrap.contains(address)) {
        return Ok(true);
    }
    let id = async |config: &ClientConfig| {
        Cluster::new(config.clone()).metadata(Topics::None).await.map(|metadata| metadata.cluster_id)
    };
    let (one, other) = block_on(async { Ok::<_, ClientError>((id(one).await?, id(other).await?)) })??;
    Ok(one.is_some() && one == other)
}
