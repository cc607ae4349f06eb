//! The daemon's clusters, from the command line or the config file.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use crate::connection::{ConnectionArgs, DEFAULT_TIMEOUT};
use crate::error::CliError;
use crate::route::RouteOptions;
use logbus_admin::metrics::ProbeConfig;
use logbus_admin::{ClusterConfig, Polling};
use logbus_client::{ClientConfig, Cluster, Guard, Properties};
use logbus_config_file::file::ClusterSection;
use logbus_config_file::secret::Secret;
use logbus_connect::{ConnectClusters, DEFAULT_NAME};
use logbus_findings::declarations::PolicyConfig;
use logbus_lag::Policy;
use logbus_machine::profiles::is_secret;
use logbus_model::CollectRows as _;
use logbus_registry::{self as registry, RegistryClient};
use logbus_settings::{Inputs, Layer, Settings, Source};

/// Maximum length of a cluster's name, which is part of a file name.
const MAX_NAME_LEN: usize = 200;

/// The options that select clusters.
#[derive(Debug, clap::Args)]
pub(super) struct ClusterArgs {
    /// Bootstrap servers, separated by commas [env: LOGBUS_BOOTSTRAP_SERVER] [default: 127.0.0.1:9092]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap: Option<String>,
    /// Connection profile to use; repeat it for several clusters [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Cluster")]
    profile: Vec<String>,
    /// Client properties file, in Kafka's format
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// Name of the cluster in the console and in metrics [default: the profile, or the first bootstrap server]
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    name: Option<String>,
    /// URL of the cluster's Kafka Connect REST API
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    connect_url: Option<String>,
    /// URL of the cluster's Schema Registry, with which records are decoded [env: LOGBUS_SCHEMA_REGISTRY]
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    schema_registry: Option<String>,
    /// Serve a Schema Registry, which is stored in the cluster's topic _schemas
    #[arg(long, help_heading = "Cluster", conflicts_with = "schema_registry")]
    serve_schema_registry: bool,
    /// Measure produce-to-consume latency on every broker; this creates the topic logbus-probe
    #[arg(long, help_heading = "Cluster")]
    probe: bool,
    #[command(flatten)]
    route: RouteOptions,
}

impl ClusterArgs {
    /// Returns the clusters of the config file, or else those of the options.
    pub(super) fn resolve(self, sections: Vec<ClusterSection>) -> Result<Vec<ClusterConfig>, CliError> {
        let mut clusters: Vec<ClusterConfig> = match (self.profile.as_slice(), self.option_for_one_cluster()) {
            ([], None) if !sections.is_empty() => sections.into_iter().map(from_section).collect::<Result<_, _>>()?,
            (_, option) if !sections.is_empty() => {
                let option = option.unwrap_or("--profile");
                return Err(CliError::usage(format!("{option} cannot be used with a config file that lists clusters"))
                    .with_hint("add the cluster or its setting to the file"));
            }
            ([], _) => vec![self.cluster(None)?],
            ([_, _, ..], Some(option)) => {
                return Err(CliError::usage(format!("{option} cannot be used with several profiles"))
                    .with_hint("put the setting into the profile, or list the clusters in a file for --config"));
            }
            (profiles, _) => profiles.iter().map(|name| self.cluster(Some(name))).collect::<Result<_, _>>()?,
        };
        check_names(&clusters)?;
        if clusters.iter().filter(|cluster| cluster.serves_registry).count() > 1 {
            return Err(CliError::usage("only one cluster can have serve_schema_registry")
                .with_hint("run one daemon for each registry"));
        }
        for cluster in clusters.iter_mut().filter(|_| self.probe) {
            cluster.probe.get_or_insert_default();
        }
        Ok(clusters)
    }

    /// Returns an option that was given, and that applies to only one cluster.
    fn option_for_one_cluster(&self) -> Option<&'static str> {
        let options = [
            ("--bootstrap-server", self.bootstrap.is_some()),
            ("--command-config", self.command_config.is_some()),
            ("--name", self.name.is_some()),
            ("--connect-url", self.connect_url.is_some()),
            ("--schema-registry", self.schema_registry.is_some()),
            ("--serve-schema-registry", self.serve_schema_registry),
        ];
        options
            .into_iter()
            .find(|(_, is_given)| *is_given)
            .map(|(option, _)| option)
            .or_else(|| Some(self.route.given().next()?.0))
    }

    fn cluster(&self, profile: Option<&String>) -> Result<ClusterConfig, CliError> {
        let connect = ConnectionArgs::new(self.bootstrap.clone(), profile.cloned(), self.command_config.clone())
            .with_route(&self.route);
        let (client, mut properties) = connect.settings()?;
        set_connect_urls(&mut properties, self.connect_url.clone(), [])?;
        let from_env = std::env::var(registry::URL_VARIABLE)
            .ok()
            .filter(|_| self.profile.len() <= 1 && properties.get(registry::URL_CONFIG).is_none());
        let registry_url = self.schema_registry.clone().or(from_env);
        set_registry_url(&mut properties, registry_url.as_deref(), self.serve_schema_registry)?;
        let profile = connect.effective_profile()?;
        let default_name = || url_safe(profile.as_ref().or(client.bootstrap.first()).map_or("", String::as_str));
        let name = self.name.clone().unwrap_or_else(default_name);
        // The console's users copy these options into shells with another environment and current profile.
        let bootstrap = self.bootstrap.clone().or_else(|| profile.is_none().then(|| client.bootstrap.join(",")));
        let options = ConnectionArgs::new(bootstrap, profile, self.command_config.clone()).with_route(&self.route);
        Ok(ClusterConfig {
            serves_registry: self.serve_schema_registry,
            read_properties: Some(Arc::new(move || connect.properties().map_err(|error| error.to_string()))),
            ..cluster_config(name, client, properties, &options, registry_url.is_some())?
        })
    }
}

/// The options that select one cluster, without those that write to it.
#[derive(Debug, clap::Args)]
pub(crate) struct ReadOnlyClusterArgs {
    /// Bootstrap servers, separated by commas [env: LOGBUS_BOOTSTRAP_SERVER] [default: 127.0.0.1:9092]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap: Option<String>,
    /// Connection profile to use [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Cluster")]
    profile: Option<String>,
    /// Client properties file, in Kafka's format
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// URL of the cluster's Kafka Connect REST API
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    connect_url: Option<String>,
    /// URL of the cluster's Schema Registry, with which records are decoded [env: LOGBUS_SCHEMA_REGISTRY]
    #[arg(long, value_name = "URL", help_heading = "Cluster")]
    schema_registry: Option<String>,
    #[command(flatten)]
    route: RouteOptions,
}

impl ReadOnlyClusterArgs {
    /// Returns a cluster that is polled only on demand, and whose clients refuse every change for this reason.
    pub(crate) fn resolve(self, refusal: &str) -> Result<ClusterConfig, CliError> {
        let args = ClusterArgs {
            bootstrap: self.bootstrap,
            profile: self.profile.into_iter().collect(),
            command_config: self.command_config,
            name: None,
            connect_url: self.connect_url,
            schema_registry: self.schema_registry,
            serve_schema_registry: false,
            probe: false,
            route: self.route,
        };
        let mut cluster = args.cluster(args.profile.first())?;

        let mut client = cluster.client.config().clone();
        client.guard.refuse_changes(refusal);
        cluster.client = Cluster::new(client);
        cluster.properties.set(Guard::REFUSAL, refusal);
        cluster.polling = Polling::OnDemand;
        Ok(cluster)
    }
}

/// The places that the properties of a cluster in the config file come from, the strongest first.
struct PropertySources {
    subject: String,
    servers: Option<String>,
    listed: BTreeMap<String, Secret>,
    command_config: Option<PathBuf>,
    profile: Option<String>,
}

impl PropertySources {
    fn read(&self) -> Result<Properties, CliError> {
        Ok(self.resolve()?.properties.resolved()?)
    }

    fn resolve(&self) -> Result<Settings, CliError> {
        let mut properties = Properties::default();
        for (key, value) in self.listed.clone() {
            let text = if is_secret(&key) { value.read(&key)? } else { value.read_any(&key)? };
            properties.set(key, text);
        }
        crate::client_file::check_names(&self.subject, &properties)?;
        let listed = Layer { source: Source::CommandLine, properties };
        crate::connection::resolve(Inputs {
            layers: [listed].into_iter().chain(crate::client_file::layer(self.command_config.as_deref())?).collect(),
            typed_profile: self.profile.clone(),
            ignores_current_profile: true,
            other_servers: self.servers.clone(),
            ..Inputs::default()
        })
    }
}

/// Builds a cluster of the config file. The environment's profile and bootstrap servers do not apply to it, so that
/// their credentials are never sent to another cluster.
fn from_section(section: ClusterSection) -> Result<ClusterConfig, CliError> {
    let subject = format!("cluster {}", section.name);
    let build = || {
        let listed = section.bootstrap_servers.map(|servers| servers.0.join(","));
        let sources = PropertySources {
            subject: subject.clone(),
            servers: listed.clone(),
            listed: section.properties,
            command_config: section.command_config.clone(),
            profile: section.profile.clone(),
        };
        let names_registry = section.schema_registry.is_some() || sources.listed.contains_key(registry::URL_CONFIG);
        let settings = sources.resolve()?;
        let mut properties = settings.properties.resolved()?;
        for (key, items) in [
            (Policy::IGNORE_CONFIG, section.ignore_groups),
            (Policy::SERVICES_CONFIG, section.service_groups),
            (Policy::JOBS_CONFIG, section.job_groups),
            (Policy::MAX_TIME_CONFIG, section.max_lag_time),
        ] {
            items.into_iter().for_each(|items| properties.set(key, items.join(",")));
        }
        let named = section.connect_clusters.into_iter().map(|(name, urls)| (name, urls.0.join(",")));
        set_connect_urls(&mut properties, section.connect_url, named)?;
        set_registry_url(&mut properties, section.schema_registry.as_deref(), section.serve_schema_registry)?;
        let bootstrap = listed.as_deref().or(properties.get("bootstrap.servers")).ok_or_else(|| {
            CliError::usage("no bootstrap servers are configured").with_hint("add `bootstrap_servers` or `profile`")
        })?;
        let mut client = ClientConfig::from_properties(Some(bootstrap), &properties)?;
        client.set_timeout(DEFAULT_TIMEOUT);
        settings.recognize_profiles(&mut client);

        // A suggested command must not reach the profile's own cluster instead of this one.
        let overrides_profile = listed.is_some() || sources.listed.contains_key("bootstrap.servers");
        let bootstrap = (overrides_profile || section.profile.is_none()).then(|| bootstrap.to_owned());
        let options = ConnectionArgs::new(bootstrap, section.profile, section.command_config);
        let probe = section.probe.then(ProbeConfig::default);
        Ok(ClusterConfig {
            probe,
            read_properties: Some(Arc::new(move || sources.read().map_err(|error| error.to_string()))),
            serves_registry: section.serve_schema_registry,
            ..cluster_config(section.name, client, properties, &options, names_registry)?
        })
    };
    build().map_err(|error: CliError| error.about(&subject))
}

/// Checks the Connect configs, and replaces their URLs. Credentials for one Connect cluster are not sent to another.
fn set_connect_urls(
    properties: &mut Properties,
    default: Option<String>,
    named: impl IntoIterator<Item = (String, String)>,
) -> Result<(), CliError> {
    let mut urls = named.into_iter().to_map();
    if default.is_some_and(|url| urls.insert(DEFAULT_NAME.to_owned(), url).is_some()) {
        return Err(CliError::usage(format!("two Connect clusters are named {DEFAULT_NAME}"))
            .with_hint("remove connect_url, which has that name, or rename the entry in connect_clusters"));
    }
    for (name, url) in urls {
        logbus_connect::check_name(&name)?;
        let config = logbus_connect::url_config(&name);
        let has_credentials = properties.iter().any(|(key, _)| logbus_connect::is_credential_of(&name, key));
        let differs = |previous: &str| url.trim_end_matches('/') != previous.trim_end_matches('/');
        if has_credentials && properties.get(&config).is_some_and(differs) {
            return Err(CliError::usage(format!("the Connect URL differs from {config}, which has credentials"))
                .with_hint(format!("change {config} instead, if the credentials are also meant for the new URL")));
        }
        properties.set(config, url);
    }
    ConnectClusters::from_properties(properties).map(drop).map_err(|error| CliError::usage(error.to_string()))
}

/// Checks the registry configs, and replaces their URL. A daemon that serves the registry does not call itself.
fn set_registry_url(properties: &mut Properties, url: Option<&str>, is_served: bool) -> Result<(), CliError> {
    if is_served {
        properties.remove(registry::URL_CONFIG);
        return Ok(());
    }
    if let Some(url) = url.filter(|url| Some(*url) != properties.get(registry::URL_CONFIG)) {
        if properties.get(registry::URL_CONFIG).is_some()
            && properties.iter().any(|(key, _)| registry::is_credential(key))
        {
            return Err(CliError::usage(
                "the Schema Registry URL differs from schema.registry.url, which has credentials",
            )
            .with_hint("change schema.registry.url instead, if the credentials are also meant for the new URL"));
        }
        properties.set(registry::URL_CONFIG, url);
    }
    RegistryClient::from_properties(None, properties).map(drop).map_err(|error| CliError::usage(error.to_string()))
}

/// `names_registry` is true if the registry's URL does not come from the profile or the file in `options`.
fn cluster_config(
    name: String,
    mut client: ClientConfig,
    properties: Properties,
    options: &ConnectionArgs,
    names_registry: bool,
) -> Result<ClusterConfig, CliError> {
    logbus_records::Mask::try_from_properties(&properties).map_err(CliError::usage)?;
    logbus_settings::Color::from_properties(&properties).map_err(CliError::usage)?;
    logbus_records::FormatRules::both_from_properties(&properties).map_err(CliError::usage)?;
    let registry_url = properties.get(registry::URL_CONFIG).filter(|_| names_registry).map(str::to_owned);
    client.security.sasl = client.security.sasl.map(|sasl| Arc::new(sasl.renewable()));
    let mut config = ClusterConfig {
        lag_policy: PolicyConfig::read(|key| properties.get(key)).map_err(CliError::usage)?,
        properties,
        command_options: options.typed_options(),
        polling: Polling::Continuous,
        ..ClusterConfig::new(name, Cluster::new(client.impatient()))
    };
    if let Some(url) = registry_url {
        config.suggest_registry(&url);
    }
    Ok(config)
}

fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Derives a name from an address: `[::1]:9092` becomes `1-9092`.
fn url_safe(text: &str) -> String {
    let words: Vec<&str> = text.split(|c| !is_name_char(c)).filter(|word| !word.is_empty()).collect();
    words.join("-").chars().take(MAX_NAME_LEN).collect()
}

fn check_names(clusters: &[ClusterConfig]) -> Result<(), CliError> {
    for (index, ClusterConfig { name, .. }) in clusters.iter().enumerate() {
        if !name.chars().all(is_name_char) || name.chars().all(|c| c == '.') || name.len() > MAX_NAME_LEN {
            return Err(CliError::usage(format!("the cluster name `{name}` is invalid"))
                .with_hint(format!("use up to {MAX_NAME_LEN} letters, digits, `.`, `_` and `-`")));
        }
        if clusters[..index].iter().any(|earlier| earlier.name == *name) {
            return Err(CliError::usage(format!("two clusters are named {name}")).with_hint("remove or rename one"));
        }
    }
    Ok(())
}

/// Creates the data directory, and gives each cluster a history file in it. The default directory is optional, so that
/// the daemon also starts on a read-only file system.
pub(super) fn keep_history(clusters: &mut [ClusterConfig], chosen: Option<PathBuf>) -> Result<(), CliError> {
    let create = |dir: PathBuf| match std::fs::create_dir_all(&dir) {
        Ok(()) => Ok(dir),
        Err(error) => Err((dir, error)),
    };
    let warn = |cause: &str| tracing::warn!("the history is lost at a restart, because {cause}; set --data-dir");
    let dir = match (chosen, default_data_dir()) {
        (Some(dir), _) => Some(create(dir).map_err(|(dir, error)| CliError::file("create", &dir, &error))?),
        (None, Some(dir)) => {
            create(dir).map_err(|(dir, error)| warn(&format!("{} cannot be created: {error}", dir.display()))).ok()
        }
        (None, None) => {
            warn("neither XDG_STATE_HOME nor HOME is set");
            None
        }
    };
    for cluster in clusters {
        cluster.history_file = dir.as_ref().map(|dir| dir.join(format!("{}.history", cluster.name)));
    }
    Ok(())
}

fn default_data_dir() -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    Some(state.join("logbus/admin"))
}
