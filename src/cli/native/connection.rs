//! Connection options, and helpers that run an operation against the cluster.

use std::future::Future;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use parking_lot::Mutex;

use super::error::CliError;
use super::route::RouteOptions;
use super::{client_file, confirm, display, nearest, note, progress};
use logbus_actions::journal::Journal;
use logbus_actions::{Action, Context, Mode, Report};
use logbus_cli_common::run_future::run_future;
use logbus_client::{ClientConfig, Cluster, Guard, Properties, is_same_address, parse_bootstrap};
use logbus_client_files::Draft;
use logbus_connect::ConnectClusters;
use logbus_findings::declarations::PolicyConfig;
use logbus_machine::profiles::Profiles;
use logbus_model::{Warning, shell_quoted, shell_word};
use logbus_ops::OpsError;
use logbus_ops::cluster::Side;
use logbus_ops::evidence::{Evidence, PendingEvidence};
use logbus_registry::{self as registry, RegistryClient};
use logbus_settings::{
    BOOTSTRAP, BOOTSTRAP_VARIABLE, Inputs, Layer, PROFILE_VARIABLE, ProfileChoice, Service, ServiceInput, Settings,
    Source, belongs_to_cluster,
};

/// The options of every command that connects to a cluster.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectionArgs {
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
    /// The values of `-X`, in the commands that have it.
    #[arg(skip)]
    extra: Vec<(String, String)>,
    /// Whether the current profile's cluster has reported the servers of `--bootstrap-controller` as its own.
    #[arg(skip)]
    are_controllers_confirmed: bool,
    /// The cluster that was queried since evidence was last gathered. Clones share it.
    #[arg(skip)]
    unverified: Arc<Mutex<Option<ClientConfig>>>,
    /// The evidence that a command's queries gather on the side. Clones share it.
    #[arg(skip)]
    early_evidence: Arc<Mutex<EarlyEvidence>>,
}

/// The default for `--timeout`. An unresponsive broker uses up a second or two of it.
pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time that the brokers get to report their controllers.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

impl ConnectionArgs {
    /// Creates the options for one of several clusters.
    pub fn new(bootstrap: Option<String>, profile: Option<String>, command_config: Option<PathBuf>) -> ConnectionArgs {
        ConnectionArgs {
            bootstrap,
            profile,
            command_config,
            timeout: None,
            route: RouteOptions::default(),
            extra: Vec::new(),
            are_controllers_confirmed: false,
            unverified: Arc::default(),
            early_evidence: Arc::default(),
        }
    }

    /// Sets the options that say how the cluster is reached.
    pub(crate) fn with_route(self, route: &RouteOptions) -> ConnectionArgs {
        ConnectionArgs { route: route.clone(), ..self }
    }

    /// Adds the values of `-X`.
    pub(crate) fn set_extra(&mut self, properties: &[(String, String)]) {
        self.extra = properties.to_vec();
    }

    /// Returns the client config and the effective properties.
    pub fn settings(&self) -> Result<(ClientConfig, Properties), CliError> {
        self.settings_for(None)
    }

    /// Like [`ConnectionArgs::settings`], for other servers than the bootstrap servers.
    pub(crate) fn settings_for(&self, servers: Option<&str>) -> Result<(ClientConfig, Properties), CliError> {
        let (config, properties) = self.client_config(&self.resolve_for(servers, None)?)?;
        config.route().prepare(config.connect_timeout);
        nearest::note_cluster(&config);
        Ok((config, properties))
    }

    /// Like [`ConnectionArgs::settings`], but does not start `ssh`.
    pub(crate) fn settings_without_login(&self) -> Result<(ClientConfig, Properties), CliError> {
        self.client_config(&self.resolve()?)
    }

    fn client_config(&self, settings: &Settings) -> Result<(ClientConfig, Properties), CliError> {
        // A file may name its cluster in an unknown way, and another source must not take its place.
        let is_named = settings.servers_source == Source::CommandLine || self.profile.is_some();
        if let Some((path, file)) = self.command_config.as_ref().zip(settings.file()).filter(|_| !is_named) {
            let is_in_environment = env_var(BOOTSTRAP_VARIABLE).or_else(|| env_var(PROFILE_VARIABLE)).is_some();
            logbus_client_files::check_names_cluster(file, is_in_environment)
                .map_err(|problem| client_file::invalid(&path.display().to_string(), problem))?;
        }
        let (mut config, properties) = client_config(settings)?;
        match self.timeout {
            Some(timeout) => config.wait_for(timeout),
            None => config.set_timeout(DEFAULT_TIMEOUT),
        }
        Ok((config, properties))
    }

    /// Reads all sources of settings, and resolves them.
    pub(crate) fn resolve(&self) -> Result<Settings, CliError> {
        self.resolve_for(None, None)
    }

    /// Like [`ConnectionArgs::resolve`], for a command that contacts a service. `url` is the value of its option.
    pub(crate) fn resolve_service(&self, service: Service, url: Option<&str>) -> Result<Settings, CliError> {
        let input = ServiceInput { service, typed: url.map(str::to_owned), variable: env_var(service.variable()) };
        self.resolve_for(None, Some(input))
    }

    fn resolve_for(&self, other_servers: Option<&str>, service: Option<ServiceInput>) -> Result<Settings, CliError> {
        let inputs = Inputs {
            typed_profile: self.profile.clone(),
            profile_variable: env_var(PROFILE_VARIABLE),
            bootstrap_variable: env_var(BOOTSTRAP_VARIABLE),
            other_servers: other_servers.map(str::to_owned),
            are_other_servers_confirmed: self.are_controllers_confirmed,
            ..Inputs::default()
        };
        resolve(Inputs { layers: self.layers(&inputs)?, service, ..inputs })
    }

    /// Translates the options and the file. As in kcat, each part of a login may come from another source.
    fn layers(&self, others: &Inputs) -> Result<Vec<Layer>, CliError> {
        let mut pairs = self.extra.clone();
        let mut options = Draft::default();
        let mut file = self.command_config.as_deref().map(client_file::draft).transpose()?;
        file.iter_mut().for_each(|file| file.merge_login(&mut pairs));
        pairs.iter().for_each(|(key, value)| options.set(key, value));
        let servers = self.bootstrap.clone().or_else(|| options.servers()).or_else(|| file.as_ref()?.servers());
        let weakest = file.as_mut().unwrap_or(&mut options);
        if weakest.has_credentials() {
            let properties = servers.map(|servers| (BOOTSTRAP.to_owned(), servers)).into_iter().collect();
            let source = if self.bootstrap.is_some() { Source::CommandLine } else { Source::File(String::new()) };
            let inputs = Inputs { layers: vec![Layer { source, properties }], ..others.clone() };
            weakest.inherit_login(&inputs.resolve(load_profile)?.properties);
        }
        let mut typed = client_file::translate("-X", options)?;
        if let Some(servers) = &self.bootstrap {
            if typed.get(BOOTSTRAP).is_some_and(|other| other != servers) {
                return Err(CliError::usage(format!("-b and -X {BOOTSTRAP} differ")).with_hint("remove one of them"));
            }
            typed.set(BOOTSTRAP, servers);
        }
        self.route.apply(&mut typed)?;
        let file = self.command_config.as_deref().zip(file).map(|(path, file)| client_file::layer_of(path, file));
        Ok([Layer { source: Source::CommandLine, properties: typed }].into_iter().chain(file.transpose()?).collect())
    }

    /// Returns the effective properties.
    pub(crate) fn properties(&self) -> Result<Properties, CliError> {
        Ok(self.resolve()?.properties.resolved()?)
    }

    /// Returns the groups that the profile ignores, and its lag limits.
    pub(crate) fn lag_policy(&self) -> Result<PolicyConfig, CliError> {
        let properties = self.properties()?;
        PolicyConfig::read(|key| properties.get(key)).map_err(CliError::usage)
    }

    /// Like [`ConnectionArgs::lag_policy`], for a command that needs Connect only to recognize paused connectors.
    pub(crate) fn lag_policy_with_connect(&self) -> Result<PolicyConfig, CliError> {
        let policy = self.lag_policy()?;
        match self.connect_clusters(None, None) {
            Ok(clusters) => Ok(policy.with_connect(clusters)),
            Err(error) => {
                let fact = format!("the group of a paused connector may look stalled: {error}");
                note::warning(&Warning::observation(fact));
                Ok(policy)
            }
        }
    }

    /// Returns the Connect cluster that a name or a URL selects, or else all that are configured.
    pub fn connect_clusters(&self, name: Option<&str>, url: Option<&str>) -> Result<Option<ConnectClusters>, CliError> {
        let settings = self.resolve_connect(name, url)?;
        let url = settings.service_url.as_ref().map(|(url, _)| url.as_str());
        Ok(ConnectClusters::select(name, url, &settings.properties.resolved()?)?)
    }

    /// Like [`ConnectionArgs::resolve_service`]. The variable does not apply to a Connect cluster that is named.
    pub(crate) fn resolve_connect(&self, name: Option<&str>, url: Option<&str>) -> Result<Settings, CliError> {
        let variable = env_var(Service::Connect.variable()).filter(|_| name.is_none());
        self.resolve_for(
            None,
            Some(ServiceInput { service: Service::Connect, typed: url.map(str::to_owned), variable }),
        )
    }

    /// Returns a client for the Schema Registry, if one is configured.
    pub(crate) fn registry_client(&self, url: Option<&str>) -> Result<Option<RegistryClient>, CliError> {
        let settings = self.resolve_service(Service::Registry, url)?;
        let url = settings.service_url.as_ref().map(|(url, _)| url.as_str());
        let client = RegistryClient::from_properties(url, &settings.properties.resolved()?)?;
        Ok(client.map(|client| client.with_timeout(self.timeout())))
    }

    /// Returns the URLs of the Schema Registry from the environment or the properties.
    pub(crate) fn registry_url(&self) -> Result<Option<String>, CliError> {
        let settings = self.resolve_service(Service::Registry, None)?;
        let configured = settings.properties.resolved()?.get(registry::URL_CONFIG).map(str::to_owned);
        Ok(settings.service_url.map(|(url, _)| url).or(configured))
    }

    /// Returns whether nothing selects a cluster, so that the local broker is meant.
    pub(crate) fn is_default(&self) -> Result<bool, CliError> {
        Ok(self.command_config.is_none() && self.resolve()?.servers_source == Source::Default)
    }

    /// Returns `--timeout`, if it was given.
    pub(crate) const fn explicit_timeout(&self) -> Option<Duration> {
        self.timeout
    }

    /// Returns the timeout for the whole operation.
    pub fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(DEFAULT_TIMEOUT)
    }

    /// Returns options that select this cluster in a script, which may run with a different current profile.
    pub fn script_options(&self) -> Result<String, CliError> {
        let (config, _) = self.settings()?;
        let mut words = format!(" -b {}", shell_quoted(&config.bootstrap.join(",")));
        if let Some(name) = self.effective_profile()? {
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

    /// Returns the name of the profile that [`ConnectionArgs::settings`] uses for its own cluster.
    pub fn effective_profile(&self) -> Result<Option<String>, CliError> {
        let settings = self.resolve()?;
        Ok(settings.profile.filter(|_| !settings.is_other_cluster).map(|(name, _)| name))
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
        let mut output = None;
        self.run_beside_evidence(&cluster, pin!(async { output.insert(operation(cluster.clone()).await).is_ok() }))?;

        let Some(output) = output else { unreachable!("the operation has run to completion") };
        Ok(output?)
    }

    /// Runs an operation that returns whether it succeeded. This is not generic, so that it is compiled only once.
    fn run_beside_evidence(
        &self,
        cluster: &Cluster,
        operation: Pin<&mut dyn Future<Output = bool>>,
    ) -> Result<(), CliError> {
        let wants_evidence = matches!(*self.early_evidence.lock(), EarlyEvidence::Wanted);

        block_on(async {
            let pending = wants_evidence.then(|| PendingEvidence::start(cluster.config().clone()));
            let has_succeeded = operation.await;
            if has_succeeded && let Some(pending) = pending {
                let evidence = pending.finish().await;
                *self.early_evidence.lock() = EarlyEvidence::Gathered(evidence);
            }
        })
    }
}

impl ConnectionArgs {
    /// Returns the context of a command's actions.
    pub fn context(&self) -> Result<Context, CliError> {
        let command_options = self.typed_options();
        let journal = Journal::of_user();
        Ok(Context { command_options, journal, ..Context::new(self.cluster()?) })
    }

    /// Runs or previews an action. On a terminal, it asks before a risky change that has no consent.
    pub fn act<A: Action>(&self, action: A, mode: Mode) -> Result<(Report, A::Output), CliError> {
        confirm::act(&self.context()?, action, mode)
    }

    /// Returns the context of an action on a service. It sends nothing to brokers, so only the guards apply to it.
    pub fn service_context(&self, service: Service, settings: &Settings) -> Result<Context, CliError> {
        let mut config = ClientConfig::new(Vec::new());
        config.set_guard(Guard::from_properties(&settings.properties.resolved()?)?);
        config.guard.set_notice(settings.service_notice(service));
        Ok(Context { command_options: self.typed_options(), ..Context::new(Cluster::new(config)) })
    }

    /// Has the next query gather the evidence for [`ConnectionArgs::remaining_evidence`] on the side.
    pub(crate) fn expect_evidence(&self) {
        *self.early_evidence.lock() = EarlyEvidence::Wanted;
    }

    /// Finds out which nodes respond, unless the command has done so itself or has never contacted a broker.
    pub(crate) fn remaining_evidence(&self) -> Result<Evidence, CliError> {
        let early = std::mem::take(&mut *self.early_evidence.lock());
        let Some(config) = self.unverified.lock().take() else { return Ok(Evidence::default()) };
        match early {
            EarlyEvidence::Gathered(evidence) => Ok(evidence?),
            _ => Ok(block_on(Evidence::gather(&Cluster::new(config)))??),
        }
    }

    /// Like [`ConnectionArgs::run_with_spinner`], for an operation that gathers the evidence itself.
    pub(crate) fn run_verified<T, E, F>(
        &self,
        activity: &str,
        operation: impl FnOnce(Cluster) -> F,
    ) -> Result<T, CliError>
    where
        F: Future<Output = Result<T, E>>,
        CliError: From<E>,
    {
        *self.early_evidence.lock() = EarlyEvidence::Unwanted;
        let result = self.run_with_spinner(activity, operation);
        *self.unverified.lock() = None;
        result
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
        self.run_verified::<_, CliError, _>(activity, |cluster| async move {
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

/// The evidence that is gathered while a command's first query runs.
#[derive(Debug, Default)]
enum EarlyEvidence {
    #[default]
    Unwanted,
    Wanted,
    Gathered(Result<Evidence, OpsError>),
}

/// Resolves settings with the user's profiles, and prints the warnings.
pub(crate) fn resolve(inputs: Inputs) -> Result<Settings, CliError> {
    let settings = Inputs { stored: Profiles::stored(), ..inputs }.resolve(load_profile)?;
    settings.warnings.iter().for_each(note::warning_once);
    Ok(settings)
}

/// Loads the named profile, or else the current one.
fn load_profile(name: Option<&str>) -> Result<Option<(String, Properties)>, CliError> {
    let name = match (name, Profiles::of_user()) {
        (Some(name), _) => Some(name.to_owned()),
        (None, Ok(profiles)) => profiles.current()?,
        // Without a home directory there are no profiles, which is not an error.
        (None, _) => None,
    };
    let Some(name) = name else { return Ok(None) };
    let profile = Profiles::of_user()?.load(&name)?;
    client_file::check_names(&format!("profile {name}"), &profile)?;
    Ok(Some((name, profile.partly_resolved())))
}

/// Returns the client config for resolved settings, and their properties.
pub(crate) fn client_config(settings: &Settings) -> Result<(ClientConfig, Properties), CliError> {
    let properties = settings.properties.resolved()?;
    let Some(servers) = &settings.servers else {
        let error = CliError::failed(format!("{} has no {BOOTSTRAP}", settings.servers_source));
        return Err(error.with_hint("add them with `logbus profiles set NAME -b HOST:PORT`"));
    };
    // The servers of a file or a profile may be a placeholder.
    let is_in_properties = settings.properties.get(BOOTSTRAP) == Some(servers);
    let mut config = ClientConfig::from_properties((!is_in_properties).then_some(servers.as_str()), &properties)?;
    settings.recognize_profiles(&mut config);

    // A script's log keeps the notice, because its reader cannot see the environment.
    if !(settings.is_exported_and_unguarded() && std::io::stderr().is_terminal()) {
        config.guard.set_notice(settings.cluster_notice());
    }
    Ok((config, properties))
}

/// Returns an environment variable, unless it is unset or empty.
pub(crate) fn env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The controller addresses, for commands that can query controllers directly (KIP-919).
#[derive(Clone, Debug, Args)]
pub(crate) struct Controllers {
    /// Connect to these controllers instead of brokers, separated by commas
    #[arg(long, value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap_controller: Option<String>,
}

impl ConnectionArgs {
    /// Like [`ConnectionArgs::context`], and returns whether it connects to brokers or controllers.
    pub fn context_on(&self, controllers: &Controllers) -> Result<(Context, Side), CliError> {
        match self.cluster_or_controllers(controllers)? {
            (_, Side::Brokers) => Ok((self.context()?, Side::Brokers)),
            // The journal identifies a cluster by its brokers.
            (cluster, side) => Ok((Context::new(cluster), side)),
        }
    }

    /// Returns a cluster handle, and whether it connects to brokers or controllers.
    pub fn cluster_or_controllers(&self, controllers: &Controllers) -> Result<(Cluster, Side), CliError> {
        match &controllers.bootstrap_controller {
            None => Ok((self.cluster()?, Side::Brokers)),
            Some(list) => {
                let options =
                    ConnectionArgs { are_controllers_confirmed: self.confirm_controllers(list)?, ..self.clone() };
                Ok((Cluster::new(options.settings_for(Some(list))?.0), Side::Controllers))
            }
        }
    }

    /// Returns whether the brokers of the current profile report these controllers, which may then get its credentials.
    fn confirm_controllers(&self, list: &str) -> Result<bool, CliError> {
        let settings = self.resolve()?;
        let has_credentials =
            settings.properties.iter().any(|(key, _)| belongs_to_cluster(key) && !key.starts_with("bootstrap."));
        if !matches!(settings.profile, Some((_, ProfileChoice::Current))) || !has_credentials {
            return Ok(false);
        }
        // Controllers are often used because the brokers are down. They are then unconfirmed, which draws a warning.
        let Ok((mut config, _)) = self.settings() else { return Ok(false) };
        config.set_timeout(self.timeout().min(CONFIRMATION_TIMEOUT));
        let cluster = Cluster::new(config);
        let Ok(quorum) = block_on(logbus_ops::quorum::describe(&cluster, Side::Brokers))? else { return Ok(false) };
        let is_reported = |server: &String| {
            let mut endpoints = quorum.nodes.iter().flat_map(|node| &node.endpoints);
            endpoints.any(|endpoint| endpoint.split_once("://").is_some_and(|(_, own)| is_same_address(own, server)))
        };
        Ok(parse_bootstrap(list).is_ok_and(|servers| servers.iter().all(is_reported)))
    }
}

/// Calls `run` with a runtime whose worker thread handles the sockets, for commands that process much data.
pub(crate) fn with_io_thread<T>(run: impl FnOnce(&tokio::runtime::Handle) -> T) -> Result<T, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let result = run(runtime.handle());
    runtime.shutdown_background();
    Ok(result)
}

/// Calls [`run_future`] and converts its error for native commands.
pub(crate) fn block_on<F: Future>(future: F) -> Result<F::Output, CliError> {
    Ok(run_future(future)?)
}
