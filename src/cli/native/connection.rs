//! Connection options, and helpers that run an operation against the cluster.

use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use parking_lot::Mutex;

use super::error::{CliError, Exit};
use super::partial_result::PartialResult;
use super::route::RouteOptions;
use super::{client_file, display, note, progress};
use logbus_actions::{Action, Context, Report, preview_or_run};
use logbus_cli_common::run_future::run_future;
use logbus_client::{ClientConfig, Cluster, Guard, Properties, parse_bootstrap};
use logbus_connect::ConnectClusters;
use logbus_lag::Policy;
use logbus_machine::profiles::Profiles;
use logbus_model::{shell_quoted, shell_word};
use logbus_ops::cluster::Side;
use logbus_ops::evidence::Evidence;
use logbus_registry::{self as registry, RegistryClient};

/// The bootstrap server to use when none is configured.
const DEFAULT_BOOTSTRAP: &str = "127.0.0.1:9092";

/// The options of every command that connects to a cluster.
#[derive(Clone, Debug, Args)]
pub struct ConnectionArgs {
    /// Bootstrap servers, separated by commas [env: LOGBUS_BOOTSTRAP_SERVER] [default: 127.0.0.1:9092]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap: Option<String>,
    /// Connection profile to use; see `logbus profiles` [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Cluster")]
    profile: Option<String>,
    /// Properties file of the Java client, librdkafka or kcat
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// Timeout for the whole operation; each slow broker gets a quarter of it [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration, help_heading = "Cluster")]
    timeout: Option<Duration>,
    #[command(flatten)]
    route: RouteOptions,
    /// The cluster that was queried since evidence was last gathered. Clones share it.
    #[arg(skip)]
    unverified: Arc<Mutex<Option<ClientConfig>>>,
}

/// The default for `--timeout`. An unresponsive broker uses up a second or two of it.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

impl ConnectionArgs {
    /// Creates the options for one of several clusters.
    pub fn new(bootstrap: Option<String>, profile: Option<String>, command_config: Option<PathBuf>) -> ConnectionArgs {
        ConnectionArgs {
            bootstrap,
            profile,
            command_config,
            timeout: None,
            route: RouteOptions::default(),
            unverified: Arc::default(),
        }
    }

    /// Sets the options that say how the cluster is reached.
    pub(crate) fn with_route(self, route: &RouteOptions) -> ConnectionArgs {
        ConnectionArgs { route: route.clone(), ..self }
    }

    /// Returns the client config and the effective properties. In order of precedence, the sources are the command
    /// line, an explicitly named profile, LOGBUS_BOOTSTRAP_SERVER and the current profile.
    pub fn settings(&self) -> Result<(ClientConfig, Properties), CliError> {
        let (config, properties) = self.settings_without_login()?;
        config.route().prepare(config.connect_timeout);
        Ok((config, properties))
    }

    /// Like [`ConnectionArgs::settings`], but does not start `ssh`.
    pub(crate) fn settings_without_login(&self) -> Result<(ClientConfig, Properties), CliError> {
        self.read_settings(self.bootstrap.is_some() || self.profile.is_some())
    }

    /// Unless the command line names the cluster, refuses a file that seems to name it in an unknown way.
    fn read_settings(&self, is_cluster_named: bool) -> Result<(ClientConfig, Properties), CliError> {
        let file = self.file_properties()?;
        if let Some(path) = self.command_config.as_ref().filter(|_| !is_cluster_named) {
            let is_in_environment = env_var("LOGBUS_BOOTSTRAP_SERVER").or_else(|| env_var("LOGBUS_PROFILE")).is_some();
            logbus_client_files::check_names_cluster(&file, is_in_environment)
                .map_err(|problem| client_file::invalid(&path.display().to_string(), problem))?;
        }
        let properties = self.properties_with(file)?;
        let known = properties.get("bootstrap.servers").map(str::to_owned);
        let list = self.bootstrap.clone().or(known).or_else(|| env_var("LOGBUS_BOOTSTRAP_SERVER"));
        let list = list.unwrap_or_else(|| DEFAULT_BOOTSTRAP.into());
        let mut config = ClientConfig::from_properties(Some(&list), &properties)?;
        match self.timeout {
            Some(timeout) => config.wait_for(timeout),
            None => config.set_timeout(DEFAULT_TIMEOUT),
        }
        Ok((config, properties))
    }

    /// Returns the properties of the options, over those of `--command-config`, over those of the profile.
    pub(crate) fn properties(&self) -> Result<Properties, CliError> {
        self.properties_with(self.file_properties()?)
    }

    /// Returns the groups that the profile ignores, and its lag limits.
    pub(crate) fn lag_policy(&self) -> Result<Policy, CliError> {
        let properties = self.properties()?;
        Policy::read(|key| properties.get(key)).map_err(CliError::usage)
    }

    fn properties_with(&self, file: Properties) -> Result<Properties, CliError> {
        let mut properties = self.over_profile(file)?;
        self.route.apply(&mut properties)?;
        Ok(properties.resolved()?)
    }

    fn over_profile(&self, file: Properties) -> Result<Properties, CliError> {
        let Some(name) = self.profile_name(&file)? else { return Ok(file) };
        let mut profile = Profiles::of_user()?.load(&name)?;
        note::warn_about_properties(&format!("profile {name}"), &profile);
        // The profile's credentials for a service are for its own servers only.
        logbus_connect::withhold_credentials(&mut profile, &file);
        if file.get(registry::URL_CONFIG).is_some_and(|url| Some(url) != profile.get(registry::URL_CONFIG)) {
            let keys: Vec<String> = profile.iter().map(|(key, _)| key.to_owned()).collect();
            keys.iter().filter(|key| registry::is_credential(key)).for_each(|key| profile.remove(key));
        }
        Ok(file.over(&profile))
    }

    /// Returns the Connect cluster that a name or a URL selects, or else all that are configured.
    pub fn connect_clusters(&self, name: Option<&str>, url: Option<&str>) -> Result<Option<ConnectClusters>, CliError> {
        let properties = self.properties()?;
        let from_env = self.url_from_env("LOGBUS_CONNECT_URL", logbus_connect::is_configured, &properties)?;
        Ok(ConnectClusters::select(name, url.or(from_env.as_deref().filter(|_| name.is_none())), &properties)?)
    }

    /// Returns a client for the Schema Registry, if one is configured.
    pub(crate) fn registry_client(&self, url: Option<&str>) -> Result<Option<RegistryClient>, CliError> {
        let properties = self.properties()?;
        let from_env = self.url_from_env(registry::URL_VARIABLE, has_registry, &properties)?;
        let client = RegistryClient::from_properties(url.or(from_env.as_deref()), &properties)?;
        Ok(client.map(|client| client.with_timeout(self.timeout())))
    }

    /// Returns the URLs of the Schema Registry from the environment or the properties.
    pub(crate) fn registry_url(&self) -> Result<Option<String>, CliError> {
        let properties = self.properties()?;
        let from_env = self.url_from_env(registry::URL_VARIABLE, has_registry, &properties)?;
        Ok(from_env.or_else(|| properties.get(registry::URL_CONFIG).map(str::to_owned)))
    }

    /// Returns a service's URL from the environment, unless the user named a profile or file that has one. This is the
    /// same order of precedence as for the bootstrap servers.
    fn url_from_env(
        &self,
        variable: &str,
        has_url: fn(&Properties) -> bool,
        properties: &Properties,
    ) -> Result<Option<String>, CliError> {
        let is_profile_named = self.profile.is_some() || env_var("LOGBUS_PROFILE").is_some();
        let is_named = is_profile_named && has_url(properties) || has_url(&self.file_properties()?);
        Ok(env_var(variable).filter(|_| !is_named))
    }

    /// Returns whether nothing selects a cluster, so that the local broker is meant.
    pub(crate) fn is_default(&self) -> Result<bool, CliError> {
        let is_named =
            self.bootstrap.is_some() || self.command_config.is_some() || env_var("LOGBUS_BOOTSTRAP_SERVER").is_some();
        Ok(!is_named && self.effective_profile()?.is_none())
    }

    /// Returns `--timeout`, if it was given.
    pub(crate) const fn explicit_timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Returns the timeout for the whole operation.
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    fn file_properties(&self) -> Result<Properties, CliError> {
        self.command_config.as_deref().map_or_else(|| Ok(Properties::default()), client_file::load)
    }

    /// Returns options that select this cluster in a script, which may run with a different current profile.
    pub fn script_options(&self) -> Result<String, CliError> {
        let (config, _) = self.settings()?;
        let mut words = format!(" -b {}", shell_quoted(&config.bootstrap.join(",")));
        if let Some(name) = self.profile_name(&self.file_properties()?)? {
            words.push_str(&format!(" -C {}", shell_quoted(&name)));
        }
        if let Some(path) = &self.command_config {
            let path = std::path::absolute(path).map_err(|e| CliError::file("find", path, &e))?;
            words.push_str(&format!(" --command-config {}", shell_quoted(&path.display().to_string())));
        }
        Ok(words + &self.route.words())
    }

    /// Returns the connection options as the user typed them, for use in a suggested command.
    pub fn typed_options(&self) -> String {
        let file = self.command_config.as_ref().map(|path| path.display().to_string());
        let options = [("-b", &self.bootstrap), ("-C", &self.profile), ("--command-config", &file)];
        let given = options.iter().filter_map(|(name, value)| Some(format!(" {name} {}", shell_word(value.as_ref()?))));
        given.collect::<String>() + &self.route.words()
    }

    /// Returns the name of the profile that [`ConnectionArgs::settings`] uses.
    pub fn effective_profile(&self) -> Result<Option<String>, CliError> {
        self.profile_name(&self.file_properties()?)
    }

    /// Returns the name of the effective profile. The current profile applies only if no cluster is given in another
    /// way, so that its credentials are never sent to a different cluster.
    fn profile_name(&self, file: &Properties) -> Result<Option<String>, CliError> {
        if let Some(name) = self.profile.clone().or_else(|| env_var("LOGBUS_PROFILE")) {
            return Ok(Some(name));
        }
        let is_named = self.bootstrap.is_some()
            || file.get("bootstrap.servers").is_some()
            || env_var("LOGBUS_BOOTSTRAP_SERVER").is_some();
        // Without a home directory there are no profiles, which is not an error.
        let (false, Ok(profiles)) = (is_named, Profiles::of_user()) else { return Ok(None) };
        Ok(profiles.current()?)
    }

    /// Returns a cluster handle that connects on first use.
    pub fn cluster(&self) -> Result<Cluster, CliError> {
        let config = self.settings()?.0;
        *self.unverified.lock() = Some(config.clone());
        Ok(Cluster::new(config))
    }

    /// Runs an operation to completion on this thread.
    pub fn run<T, E, F>(&self, operation: impl FnOnce(Cluster) -> F) -> Result<T, CliError>
    where
        F: Future<Output = Result<T, E>>,
        CliError: From<E>,
    {
        let cluster = self.cluster()?;
        Ok(block_on(operation(cluster))??)
    }
}

impl ConnectionArgs {
    /// Runs an action, or previews it in a dry run.
    pub fn act<A: Action>(&self, action: A, dry_run: bool) -> Result<(Report, A::Output), CliError> {
        let context = Context::new(self.cluster()?);
        Ok(block_on(progress::with_spinner("waiting for the cluster", preview_or_run(&context, action, dry_run)))??)
    }

    /// Returns the context of an action that sends nothing to brokers. Only the profile's restrictions apply to it.
    pub fn context_without_brokers(&self) -> Result<Context, CliError> {
        let mut config = ClientConfig::new(Vec::new());
        config.guard = Guard::from_properties(&self.properties()?)?;
        Ok(Context { command_options: self.typed_options(), ..Context::new(Cluster::new(config)) })
    }

    /// Runs a read-only command, then checks that an active controller and every expected broker respond. If one does
    /// not, the output may be incomplete: the missing nodes are reported and the exit code is not 0.
    ///
    /// Skips the check if the command gathered evidence itself, or never contacted a broker.
    pub fn verify_after(self, command: impl FnOnce() -> Result<Exit, CliError>) -> Result<Exit, CliError> {
        let exit = command()?;
        self.verify().map(|verified| exit.or(verified))
    }

    fn verify(&self) -> Result<Exit, CliError> {
        let Some(config) = self.unverified.lock().take() else { return Ok(Exit::Done) };
        let evidence = block_on(Evidence::gather(&Cluster::new(config)))??;
        Ok(PartialResult::from_evidence(&evidence).finish(true))
    }

    /// Like [`ConnectionArgs::run_with_spinner`], for output that describes the cluster's state. Also returns the evidence of
    /// which nodes responded.
    pub fn run_with_evidence<T, E, F>(
        &self,
        activity: &str,
        operation: impl FnOnce(Cluster) -> F,
    ) -> Result<(T, Evidence), CliError>
    where
        F: Future<Output = Result<T, E>>,
        CliError: From<E>,
    {
        self.run_with_spinner::<_, CliError, _>(activity, |cluster| async move {
            *self.unverified.lock() = None;
            let evidence = Evidence::gather(&cluster).await?;
            Ok((operation(cluster).await?, evidence))
        })
    }

    /// Like [`ConnectionArgs::run`], but shows `activity` next to a spinner if the operation is slow.
    pub fn run_with_spinner<T, E, F>(&self, activity: &str, operation: impl FnOnce(Cluster) -> F) -> Result<T, CliError>
    where
        F: Future<Output = Result<T, E>>,
        CliError: From<E>,
    {
        self.run(|cluster| progress::with_spinner(activity, operation(cluster)))
    }
}

fn has_registry(properties: &Properties) -> bool {
    properties.get(registry::URL_CONFIG).is_some()
}

/// Returns an environment variable, unless it is unset or empty.
fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The controller addresses, for commands that can query controllers directly (KIP-919).
#[derive(Clone, Debug, Args)]
pub struct Controllers {
    /// Connect to these controllers instead of brokers, separated by commas
    #[arg(long, value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap_controller: Option<String>,
}

impl ConnectionArgs {
    /// Returns a cluster handle, and whether it connects to brokers or controllers.
    pub fn cluster_or_controllers(&self, controllers: &Controllers) -> Result<(Cluster, Side), CliError> {
        let is_named = self.bootstrap.is_some() || self.profile.is_some() || controllers.bootstrap_controller.is_some();
        let (mut config, _) = self.read_settings(is_named)?;
        config.route().prepare(config.connect_timeout);
        match &controllers.bootstrap_controller {
            None => {
                *self.unverified.lock() = Some(config.clone());
                Ok((Cluster::new(config), Side::Brokers))
            }
            Some(list) => {
                config.bootstrap = parse_bootstrap(list)?;
                Ok((Cluster::new(config), Side::Controllers))
            }
        }
    }
}

/// Calls `run` with a runtime whose worker thread handles the sockets, for commands that process much data.
pub fn with_io_thread<T>(run: impl FnOnce(&tokio::runtime::Handle) -> T) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let result = run(runtime.handle());
    runtime.shutdown_background();
    Ok(result)
}

/// Calls [`run_future`] and converts its error for native commands.
pub fn block_on<F: Future>(future: F) -> Result<F::Output, CliError> {
    Ok(run_future(future)?)
}
