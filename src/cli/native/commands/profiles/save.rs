//! Completes, validates and saves a profile, for `create`, `import` and `set`.

use crate::client_file;
use crate::error::CliError;
use crate::note;
use crate::output::print_out;
use crate::route::RouteOptions;
use logbus_client::{ClientConfig, ClientError, Guard, Properties};
use logbus_client_files::{BOOTSTRAP, Draft, Privileged};
use logbus_connect::{ConnectClusters, URL_CONFIG};
use logbus_lag::Policy;
use logbus_machine::profiles::Profiles;
use logbus_model::Warning;
use logbus_records::{FORMAT_CONFIGS, FormatRules, MASK_CONFIG};
use logbus_registry::RegistryClient;
use logbus_settings::{Color, add_guards};

/// The options of `create` and `import`.
#[derive(Debug, clap::Args)]
pub(crate) struct SaveOptions {
    #[command(flatten)]
    fields: Fields,
    /// Replace an existing profile with the same name; its guards are kept
    #[arg(long)]
    force: bool,
    /// Accept settings in the file that run a program, redirect connections or read local secrets
    #[arg(long)]
    trust: bool,
}

/// The options for a profile's settings: client configs, the URLs of services, and restrictions.
#[derive(Debug, clap::Args)]
pub(crate) struct Fields {
    /// Set a client config; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<String>,
    /// URLs of Kafka Connect workers, separated by commas
    #[arg(long, value_name = "URL,…")]
    connect_url: Option<String>,
    /// Add a named Connect cluster with the URLs of its workers; may be repeated
    #[arg(long, value_name = "NAME=URL,…", value_parser = crate::commands::configs::parse_pair)]
    connect_cluster: Vec<(String, String)>,
    /// URLs of the Schema Registry, separated by commas
    #[arg(long, value_name = "URL,…")]
    schema_registry: Option<String>,
    /// Hide these fields of records in `top` and the web console, such as card.number or '*password*'
    #[arg(long, value_name = "FIELD,…", value_delimiter = ',')]
    mask: Vec<String>,
    /// Formats of keys by topic pattern, such as 'counts-*=long'; `logbus consume --help` lists the formats
    #[arg(long, value_name = "TOPIC=FORMAT,…", value_delimiter = ',')]
    key_format: Vec<String>,
    /// Formats of values by topic pattern, such as events=msgpack
    #[arg(long, value_name = "TOPIC=FORMAT,…", value_delimiter = ',')]
    value_format: Vec<String>,
    /// Report no problems of the groups that match these globs, such as 'console-consumer-*'
    #[arg(long, value_name = "GLOB,…", value_delimiter = ',')]
    ignore_groups: Vec<String>,
    /// Groups that should always be running, such as 'billing-*'
    #[arg(long, value_name = "GLOB,…", value_delimiter = ',')]
    service_groups: Vec<String>,
    /// Groups that need not be running, however long their runs are, such as 'nightly-*'
    #[arg(long, value_name = "GLOB,…", value_delimiter = ',')]
    job_groups: Vec<String>,
    /// How long a group's records may wait, such as 10m or 'billing-*=1m' [default: 15m]
    #[arg(long, value_name = "[GLOB=]TIME,…", value_delimiter = ',')]
    max_lag_time: Vec<String>,
    /// Color that marks the profile in `top` and the web console: red, yellow, green, cyan, blue or magenta
    #[arg(long, value_name = "COLOR")]
    color: Option<Color>,
    /// Reject all commands that change the cluster
    #[arg(long)]
    read_only: bool,
    /// Protect topics and groups that match this glob, such as 'prod-*', from deletion, trimming, offset resets and
    /// config changes that can lose records
    #[arg(long, value_name = "GLOB", value_parser = parse_glob)]
    protect: Vec<String>,
    #[command(flatten)]
    route: RouteOptions,
}

impl SaveOptions {
    /// Returns the options that make sense for only one cluster, and whether each was given.
    pub(super) fn for_one_cluster(&self) -> [(&'static str, bool); 4] {
        let Fields { settings, connect_url, connect_cluster, schema_registry, .. } = &self.fields;
        [
            ("--set", !settings.is_empty()),
            ("--connect-url", connect_url.is_some()),
            ("--connect-cluster", !connect_cluster.is_empty()),
            ("--schema-registry", schema_registry.is_some()),
        ]
    }

    /// Adds the options to the settings that were read from `source`, validates the result, and saves the profile.
    pub(super) fn save(&self, name: &str, source: &str, draft: Draft, bootstrap: Option<&str>) -> Result<(), CliError> {
        let mut privileged = draft.privileged();
        let mut typed = self.fields.typed(bootstrap)?;
        let mut properties = self.fields.translate(draft, source, bootstrap)?;
        self.fields.route.apply(&mut typed)?;
        // A setting that an option has replaced or removed is no longer the file's.
        privileged.retain(|setting| typed.get(&setting.key).is_none() && properties.get(&setting.key).is_some());
        if !self.trust && !privileged.is_empty() {
            return Err(untrusted(source, &privileged));
        }
        self.fields.apply(&mut properties)?;
        let profiles = Profiles::of_user()?;
        // A profile that cannot be read has to be replaceable.
        let old = profiles.load(name).unwrap_or_default();
        let kept = add_guards(&mut properties, &old);
        validate(&properties)?;
        profiles.save(name, &properties, self.force)?;
        if !kept.is_empty() {
            note!("note: kept {} of the old profile; to lift a guard, delete the profile first", kept.join(" and "));
        }
        // No client file has these, so a new file does not bring them back.
        let is_own =
            |key: &str| key.starts_with("logbus.") && key != Guard::PROFILE || key == logbus_registry::URL_CONFIG;
        let dropped =
            Vec::from_iter(old.iter().map(|(key, _)| key).filter(|key| is_own(key) && properties.get(key).is_none()));
        if !dropped.is_empty() {
            note::warning(&Warning::effect(format!("profile {name} no longer has {}", dropped.join(", "))));
            note!("hint: `logbus profiles set {name}` adds settings, and changes one without losing the others");
        }
        print_out(&format!("saved profile {name}\n"))?;
        Ok(())
    }
}

impl Fields {
    /// Returns the settings of `source`, with those of the options.
    pub(super) fn add_to(&self, draft: Draft, source: &str, bootstrap: Option<&str>) -> Result<Properties, CliError> {
        let mut properties = self.translate(draft, source, bootstrap)?;
        self.apply(&mut properties)?;
        Ok(properties)
    }

    fn typed(&self, bootstrap: Option<&str>) -> Result<Properties, CliError> {
        let mut typed = Properties::default();
        for setting in &self.settings {
            let (key, value) = setting
                .split_once('=')
                .ok_or_else(|| CliError::usage(format!("invalid --set {setting}: expected KEY=VALUE")))?;
            typed.set(key, value);
        }
        bootstrap.into_iter().for_each(|servers| typed.set(BOOTSTRAP, servers));
        Ok(typed)
    }

    /// Adds the client configs and the route.
    fn translate(&self, mut draft: Draft, source: &str, bootstrap: Option<&str>) -> Result<Properties, CliError> {
        self.typed(bootstrap)?.iter().for_each(|(key, value)| draft.set(key, value));
        let mut properties = client_file::translate(source, draft)?;
        self.route.apply(&mut properties)?;
        logbus_client_files::make_stores_absolute(&mut properties);
        Ok(properties)
    }

    /// Adds the services and the restrictions.
    fn apply(&self, properties: &mut Properties) -> Result<(), CliError> {
        if let Some(url) = &self.connect_url {
            properties.set(URL_CONFIG, url);
        }
        for (key, items) in [
            (Policy::IGNORE_CONFIG, &self.ignore_groups),
            (Policy::SERVICES_CONFIG, &self.service_groups),
            (Policy::JOBS_CONFIG, &self.job_groups),
            (Policy::MAX_TIME_CONFIG, &self.max_lag_time),
        ] {
            if !items.is_empty() {
                properties.set(key, items.join(","));
            }
        }
        Policy::read(|key| properties.get(key)).map_err(CliError::usage)?;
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
            RegistryClient::from_properties(None, &properties.resolved()?)?;
        }
        for (config, rules) in FORMAT_CONFIGS.into_iter().zip([&self.key_format, &self.value_format]) {
            if !rules.is_empty() {
                properties.set(config, rules.join(","));
            }
        }
        if let Some(color) = self.color {
            properties.set(Color::CONFIG, color.name());
        }
        let read_only = if self.read_only { "true" } else { "" }.to_owned();
        let guards = [
            (Guard::READ_ONLY, read_only),
            (Guard::PROTECT, self.protect.join(",")),
            (MASK_CONFIG, self.mask.join(",")),
        ];
        add_guards(properties, &guards.into_iter().map(|(key, value)| (key.to_owned(), value)).collect());
        Ok(())
    }
}

fn parse_glob(glob: &str) -> Result<String, String> {
    match logbus_client::before_unsupported_syntax(glob) {
        _ if glob.trim().is_empty() => Err("the glob is empty".to_owned()),
        Some(start) => Err(format!("a glob can have only * and ?, as in '{start}*'")),
        None if glob.contains(['[', '{']) => Err("a glob can have only * and ?".to_owned()),
        None => Ok(glob.to_owned()),
    }
}

/// Reports an invalid configuration now, instead of when the profile is first used.
pub(super) fn validate(properties: &Properties) -> Result<(), CliError> {
    if properties.get(BOOTSTRAP).is_none() {
        let hint = format!("add -b HOST:PORT, or set {BOOTSTRAP} or the brokers in the file");
        return Err(CliError::from(ClientError::Config("no bootstrap server is specified".into())).with_hint(hint));
    }
    ClientConfig::from_properties(None, properties)?;
    ConnectClusters::from_properties(properties)?;
    logbus_records::Mask::try_from_properties(properties).map_err(CliError::usage)?;
    FormatRules::both_from_properties(properties).map_err(CliError::usage)?;
    Color::from_properties(properties).map_err(CliError::usage)?;
    Ok(())
}

fn untrusted(source: &str, settings: &[Privileged]) -> CliError {
    // A command line or a proxy's URL may contain a secret, so the values are not shown.
    let describe = |setting: &Privileged| format!("{} {}", setting.key, setting.effect);
    CliError::failed(format!("{source} has settings that run a program, redirect connections or read local secrets"))
        .with_details(settings.iter().map(describe).collect())
        .with_hint("review them in the file, and add --trust to accept them")
}
