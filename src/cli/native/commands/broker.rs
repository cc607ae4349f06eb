//! `logbus broker`: runs a broker and its admin daemon in the foreground.

mod container;
pub(crate) mod log;
mod settings;
mod status_socket;

use std::io::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{oneshot, watch};

use self::container::Startup;
use self::status_socket::Status;
use crate::commands::storage::format::{cluster_id_hint, names_other_controllers};
use crate::commands::zookeeper_config::Lock;
use crate::error::{CliError, Exit};
use logbus_broker::runtime::cluster::quorum::QuorumError;
use logbus_broker::server::{Server, StartError, canonical_host_name, host_name};
use logbus_config::{BrokerConfig, Role};
use logbus_embedded_admin::{self as admin, AdminState, AllowedHosts};
use logbus_log::LogError;
use logbus_model::address;
use logbus_tasks::JoinHandle;

/// Maximum time that a shutdown waits for the admin daemon.
const ADMIN_STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Start a broker
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  logbus broker                               store data in ./logbus-data, serve 127.0.0.1:9092
  logbus broker --data-dir /var/lib/logbus --listener :9092   listen on all interfaces
  logbus broker --config server.properties    use an existing Kafka config file
  logbus broker --override log.retention.hours=24

Ctrl-C starts a controlled shutdown. `kill -9` is safe at any time: the broker recovers its logs
on the next start.")]
pub(crate) struct Broker {
    /// Kafka `server.properties` file to read; its log directories must be formatted
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Take the configuration from KAFKA_* variables, CLUSTER_ID and mounted files, as the apache/kafka image does, and
    /// format new log directories; see docs/broker/containers.md
    #[arg(long)]
    from_env: bool,
    /// Write the configuration of --from-env, including passwords, to a file for kafka-storage.sh, and exit
    #[arg(long, value_name = "FILE", requires = "from_env")]
    write_config: Option<PathBuf>,
    /// Like --write-config, without validation, because a script may still complete the file
    #[arg(long, value_name = "FILE", requires = "from_env", hide = true)]
    write_effective_config: Option<PathBuf>,
    /// Start from the file of --write-effective-config, which takes precedence over the variables
    #[arg(long, value_name = "FILE", requires = "from_env", hide = true)]
    effective_config: Option<PathBuf>,
    /// Override a config from the file; may be repeated
    #[arg(long = "override", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Log directory (`log.dirs`) [default: ./logbus-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Kafka listener (`listeners`), as HOST:PORT or NAME://HOST:PORT; omit HOST to listen on all interfaces and
    /// advertise this machine's host name [default: 127.0.0.1:9092]
    #[arg(long, value_name = "ADDRESS")]
    listener: Option<String>,
    /// Admin daemon listener (`logbus.admin.listener`), as HOST:PORT, or as NAME://HOST:PORT to use the TLS and
    /// authentication configs of that listener; `none` disables it [default: 127.0.0.1:8082]
    #[arg(long, value_name = "ADDRESS")]
    admin_listener: Option<String>,
    /// Node ID (`node.id`) [default: 1]
    #[arg(long, value_name = "ID")]
    node_id: Option<i32>,
    /// Unix socket that reports `starting`, `ready`, `degraded`, `failed` or `stopping` to health checks
    #[arg(long, value_name = "PATH")]
    status_socket: Option<PathBuf>,
    /// Format of the log on stderr
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
}

/// Format of the broker's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// One human-readable line per event
    Text,
    /// One JSON object per event
    Json,
}

impl Broker {
    /// Runs the broker until it receives SIGTERM or SIGINT.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, or if the broker cannot start or hits a fatal error.
    pub fn run(self) -> Result<Exit, CliError> {
        log::start(self.log_format);
        if let Err(error) = logbus_platform::process::raise_file_limit() {
            tracing::warn!(%error, "cannot raise the open file limit");
        }

        let startup = settings::derive(&self)?;
        if let (Some(path), Some(startup)) = (&self.write_effective_config, &startup) {
            return settings::write(path, startup.effective_config()).map(|()| Exit::Done);
        }

        let config = settings::load(&self, startup.as_ref())?;
        logbus_records::Mask::parse("logbus.admin.mask.fields", &config.admin_mask_fields().join(","))
            .map_err(CliError::failed)?;
        for (part, rules) in ["key", "value"].into_iter().zip(config.admin_formats()) {
            let invalid = |cause| CliError::failed(format!("invalid logbus.admin.{part}.formats: {cause}"));
            rules.parse::<logbus_records::FormatRules>().map_err(invalid)?;
        }
        if let (Some(path), Some(startup)) = (&self.write_config, &startup) {
            return settings::write(path, startup.effective_config()).map(|()| Exit::Done);
        }

        super::jvm_environment::warn(&config, self.from_env);
        if logbus_platform::IS_PORTABLE {
            tracing::warn!(
                "this broker is for development only, because it was built without Linux's disk and network calls; use \
                 a Linux build in production"
            );
        }
        if startup.is_none() && self.config.is_none() {
            settings::format_if_new(&config)?;
        }

        let runtime = start_runtime().map_err(|e| CliError::failed(format!("cannot start the runtime: {e}")))?;
        let outcome = runtime.block_on(serve(config, self.status_socket.as_deref(), startup));
        if outcome.is_err() {
            // Dropping the runtime would wait for workers that a failed disk blocks.
            runtime.shutdown_background();
        }
        outcome
    }
}

/// Starts the broker's runtime. It has a spare worker, which serves connections while an append blocks one on each core.
fn start_runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    if std::env::var_os("TOKIO_WORKER_THREADS").is_none() {
        builder.worker_threads(std::thread::available_parallelism().map_or(1, usize::from) + 1);
    }
    builder.enable_all().build()
}

async fn serve(config: BrokerConfig, status_path: Option<&Path>, startup: Option<Startup>) -> Result<Exit, CliError> {
    let signal_error = |e: std::io::Error| CliError::failed(format!("cannot install signal handlers: {e}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(signal_error)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signal_error)?;
    let status = watch::Sender::new(Status::Starting);
    if let Some(path) = status_path {
        status_socket::serve(path, status.subscribe())?;
    }
    let data = config.log_dirs().iter().map(|dir| dir.display().to_string()).collect::<Vec<_>>().join(",");
    // An empty host means all interfaces, as it does for `listeners`.
    let admin_listener =
        config.admin_listener().map(|(host, port)| address(if host.is_empty() { "0.0.0.0" } else { host }, port));
    if config.has_role(Role::Broker) {
        admin::check_registry_listener(&config).map_err(|(what, hint)| CliError::failed(what).with_hint(hint))?;
    }
    let names = admin_allowed_hosts(&config).await;
    // Startup may have to wait for other voters. It is safe to abort at any time, because nothing has been acknowledged
    // yet.
    let (server, mut lock) = tokio::select! {
        started = start(&config, startup.as_ref()) => started?,
        _ = terminate.recv() => return Ok(Exit::Done),
        _ = interrupt.recv() => return Ok(Exit::Done),
    };
    let (stop_admin, admin) = match admin_listener {
        // The admin daemon needs a broker, so a controller-only node does not run one.
        Some(address) if !server.addresses().is_empty() => {
            start_admin(&server, &address, names).await.map(|(stop, link)| (Some(stop), Some(link)))?
        }
        _ => (None, None),
    };
    let (what, bound) = match server.addresses() {
        [] => ("controller", server.controller_addresses()),
        kafka => ("kafka", kafka),
    };
    let mut endpoints = format!("{what} {}", bound.iter().map(|(_, at)| at.to_string()).collect::<Vec<_>>().join(","));
    // Clients connect to the advertised addresses, so show them if they differ from the bound ones.
    if bound.iter().map(|(_, at)| at.to_string()).ne(server.advertised().iter().cloned()) {
        endpoints.push_str(&format!(" advertised as {}", server.advertised().join(",")));
    }
    let admin = admin.unwrap_or_else(|| "off".to_owned());
    let ready = format!("logbus ready: node {}, {endpoints}, admin {admin}, data {data}", server.broker().id);
    let health = server.health();
    status.send_replace(Status::Running(Arc::clone(&health)));
    // Ignore write errors: the broker must keep running even if stdout is closed.
    let _ = writeln!(std::io::stdout(), "{ready}");
    if startup.is_some() {
        container::announce_ready(server.broker().id);
    }
    notify_service_manager(&[NotifyState::Ready, NotifyState::Status(&ready)]);
    let run_until_signal = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        status.send_replace(Status::Stopping);
        notify_service_manager(&[NotifyState::Stopping]);
        let saved = stop_admin.map(|AdminTask { stop, task }| {
            drop(stop);
            tokio::time::timeout(ADMIN_STOP_TIMEOUT, task)
        });
        server.stop().await;
        if let Some(saved) = saved {
            // Requests that are still open by then end with the process.
            let _ = saved.await;
        }
    };
    let lock_lost = async {
        match &mut lock {
            Some(lock) => lock.hold().await,
            None => std::future::pending().await,
        }
    };

    // A fatal error also ends a shutdown, which would otherwise wait for a hung disk.
    tokio::select! {
        () = run_until_signal => {}
        error = lock_lost => return Err(error),
        reason = health.failed() => {
            return Err(CliError::failed(format!("the broker stopped after a fatal error: {reason}")));
        }
    }
    if let Some(lock) = lock {
        lock.release().await;
    }
    Ok(Exit::Done)
}

/// Starts the node, and returns it with the lock that a file for ZooKeeper needs.
async fn start(config: &BrokerConfig, startup: Option<&Startup>) -> Result<(Server, Option<Lock>), CliError> {
    let lock = match startup {
        Some(startup) => startup.prepare(config).await?,
        None => None,
    };
    let server = match Server::start(config.clone()).await {
        Ok(server) => server,
        Err(error) => return Err(start_error(error, config).await),
    };

    if let Some(startup) = startup
        && let Err(error) = startup.replace_default_passwords(server.broker()).await
    {
        server.stop().await;
        return Err(error);
    }
    Ok((server, lock))
}

/// Sends a state change to systemd, for units with `Type=notify`. Does nothing outside systemd.
pub(crate) fn notify_service_manager(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::warn!(%error, "cannot notify the service manager");
    }
}

/// Returns the admin daemon's URL. A browser cannot open a wildcard address, so the host name replaces it.
pub(crate) fn admin_url(bound: SocketAddr, is_secured: bool) -> String {
    let scheme = if is_secured { "https" } else { "http" };
    if bound.ip().is_unspecified() {
        format!("{scheme}://{}:{}", host_name(), bound.port())
    } else {
        format!("{scheme}://{bound}")
    }
}

/// Returns the host names that the admin daemon accepts, based on the node's configuration.
async fn admin_allowed_hosts(config: &BrokerConfig) -> AllowedHosts {
    let advertised = config.advertised_listeners().iter().map(|listener| listener.host.clone());
    let bound = config.admin_listener().map(|(host, _)| host.to_owned());
    let registry = config.schema_registry_listener().and_then(|address| Some(address.rsplit_once(':')?.0.to_owned()));

    // A daemon on loopback needs no lookup, which is slow if DNS is down.
    let is_local = bound.iter().chain(&registry).all(|host| host == "localhost" || host.starts_with("127."));
    let canonical = if is_local { None } else { Some(canonical_host_name().await) };

    AllowedHosts::new(
        advertised.chain(bound).chain(registry).chain(canonical),
        config.admin_allowed_hosts().iter().cloned(),
    )
}

/// A running admin daemon. It saves its history and stops when `stop` is dropped.
struct AdminTask {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

/// Starts the admin daemon and returns its URL.
async fn start_admin(server: &Server, address: &str, names: AllowedHosts) -> Result<(AdminTask, String), CliError> {
    let bind_error = |e: std::io::Error| {
        CliError::failed(format!("cannot listen on {address} for the admin daemon: {e}")).with_hint(
            "choose another address with --admin-listener, or disable the daemon with `--admin-listener none`",
        )
    };
    let listener = TcpListener::bind(address).await.map_err(bind_error)?;
    let bound = listener.local_addr().map_err(bind_error)?;
    let registry_listener = match server.broker().config.schema_registry_listener() {
        Some(address) => Some(bind_registry(address, "logbus.schema.registry.listener").await?),
        None => None,
    };
    let state = AdminState::for_broker(Arc::clone(server.broker())).with_allowed_hosts(names);
    let url = admin_url(bound, state.is_secured());
    let state = state.with_url(&url);
    let (stop, stopped) = oneshot::channel::<()>();
    let task = logbus_tasks::spawn(async move {
        let stopped = async move {
            let _ = stopped.await;
        };
        if let Err(e) = admin::serve(listener, registry_listener, state, stopped).await {
            tracing::error!(error = %e, "the admin daemon failed");
        }
    });
    Ok((AdminTask { stop, task }, url))
}

/// Opens the listener that serves only the Schema Registry. `setting` is the option or config with its address.
pub(crate) async fn bind_registry(address: &str, setting: &str) -> Result<TcpListener, CliError> {
    let address = if address.starts_with(':') { format!("0.0.0.0{address}") } else { address.to_owned() };
    let failed = |e| {
        CliError::failed(format!("cannot listen on {address} for the Schema Registry: {e}"))
            .with_hint(format!("choose another address with {setting}"))
    };
    let listener = TcpListener::bind(&address).await.map_err(failed)?;
    tracing::info!("the Schema Registry listens on {}", listener.local_addr().map_err(failed)?);
    Ok(listener)
}

async fn start_error(error: StartError, config: &BrokerConfig) -> CliError {
    let failed = CliError::failed(error.to_string());
    match error {
        StartError::Bind { .. } => {
            failed.with_hint("choose another address with --listener, or stop the process that is using this one")
        }
        StartError::NotFormatted(_) if names_other_controllers(config) => {
            failed.with_hint(cluster_id_hint(config).await)
        }
        StartError::NotFormatted(_) => failed.with_hint(
            "format it with `logbus storage format`; `logbus broker` only formats automatically without --config",
        ),
        StartError::Quorum(QuorumError::Log(LogError::Corrupt { .. })) => failed.with_hint(
            "if other controllers have a leader, this node can copy the metadata log from them; before you remove any \
             file, read \"A corrupt metadata log\" in docs/broker/replace-a-node.md",
        ),
        _ => failed,
    }
}
