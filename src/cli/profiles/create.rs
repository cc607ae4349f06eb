//! `logbus profiles create`.

use std::path::PathBuf;

use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_client::{ClientConfig, Guard, Properties};
use logbus_connect::{ConnectClusters, URL_CONFIG};
use logbus_machine::profiles::Profiles;
use logbus_records::{FORMAT_CONFIGS, FormatRules};
use logbus_registry::RegistryClient;

/// Create a connection profile
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Profile name
    #[arg(value_name = "NAME")]
    name: String,
    /// Bootstrap servers, as HOST:PORT[,HOST:PORT…]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…")]
    bootstrap: Option<String>,
    /// Java client properties file to copy into the profile
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    /// Set a Java client config; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    #[command(flatten)]
    limits: SaveOptions,
}

/// Options shared by `create` and `import`: the URLs of services, the profile's restrictions, and `--force`.
#[derive(Debug, clap::Args)]
pub struct SaveOptions {
    /// URLs of Kafka Connect workers, separated by commas
    #[arg(long, value_name = "URL,…")]
    connect_url: Option<String>,
    /// Add a named Connect cluster with the URLs of its workers; may be repeated
    #[arg(long, value_name = "NAME=URL,…", value_parser = crate::configs::parse_pair)]
    connect_cluster: Vec<(String, String)>,
    /// URLs of the Schema Registry, separated by commas
    #[arg(long, value_name = "URL,…")]
    schema_registry: Option<String>,
    /// Hide these fields of records in the web console, such as card.number or '*password*'
    #[arg(long, value_name = "FIELD,…", value_delimiter = ',')]
    mask: Vec<String>,
    /// Formats of keys by topic pattern, such as 'counts-*=long'; `logbus consume --help` lists the formats
    #[arg(long, value_name = "TOPIC=FORMAT,…", value_delimiter = ',')]
    key_format: Vec<String>,
    /// Formats of values by topic pattern, such as events=msgpack
    #[arg(long, value_name = "TOPIC=FORMAT,…", value_delimiter = ',')]
    value_format: Vec<String>,
    /// Reject all commands that change the cluster
    #[arg(long)]
    read_only: bool,
    /// Protect topics and groups that match this glob, such as 'prod-*', from deletion, trimming, offset resets and
    /// config changes that can lose records
    #[arg(long, value_name = "GLOB")]
    protect: Vec<String>,
    /// Replace an existing profile with the same name
    #[arg(long)]
    force: bool,
}

impl SaveOptions {
    /// Adds the restrictions to `properties`, validates them, and saves the profile.
    pub(super) fn save(&self, name: &str, mut properties: Properties) -> Result<Exit, CliError> {
        if let Some(url) = &self.connect_url {
            properties.set(URL_CONFIG, url);
        }
        let mut names = Vec::from_iter(self.connect_url.as_ref().map(|_| logbus_connect::DEFAULT_NAME));
        for (name, url) in &self.connect_cluster {
            logbus_connect::check_name(name)?;
            if names.contains(&name.as_str()) {
                return Err(CliError::usage(format!("two Connect clusters are named {name}")).with_hint("rename one"));
            }
            names.push(name);
            properties.set(logbus_connect::url_config(name), url);
        }
        if let Some(url) = &self.schema_registry {
            properties.set(logbus_registry::URL_CONFIG, url);
            RegistryClient::from_properties(None, &properties)?;
        }
        if !self.mask.is_empty() {
            properties.set(logbus_records::MASK_CONFIG, self.mask.join(","));
        }
        for (config, rules) in FORMAT_CONFIGS.into_iter().zip([&self.key_format, &self.value_format]) {
            if !rules.is_empty() {
                properties.set(config, rules.join(","));
            }
        }
        if self.read_only {
            properties.set(Guard::READ_ONLY, "true");
        }
        if !self.protect.is_empty() {
            properties.set(Guard::PROTECT, self.protect.join(","));
        }
        // Report an invalid configuration now, instead of when the profile is first used.
        ClientConfig::from_properties(None, &properties)?;
        ConnectClusters::from_properties(&properties)?;
        logbus_records::Mask::try_from_properties(&properties).map_err(CliError::usage)?;
        FormatRules::both_from_properties(&properties).map_err(CliError::usage)?;
        Profiles::of_user()?.save(name, &properties, self.force)?;
        print_out(&format!("saved profile {name}\n"))?;
        Ok(Exit::Done)
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut properties = match &self.command_config {
            Some(path) => Properties::load(path).map_err(|error| CliError::file("read", path, &error))?,
            None => Properties::default(),
        };
        for setting in &self.settings {
            let (key, value) = setting
                .split_once('=')
                .ok_or_else(|| CliError::usage(format!("invalid --set {setting}: expected KEY=VALUE")))?;
            properties.set(key, value);
        }
        if let Some(bootstrap) = &self.bootstrap {
            properties.set("bootstrap.servers", bootstrap);
        }
        self.limits.save(&self.name, properties)
    }
}
