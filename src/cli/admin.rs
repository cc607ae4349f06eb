//! `logbus admin`: runs the admin daemon for any number of clusters in the foreground.

mod actions;

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

pub(crate) use actions::ConsoleActions;

use super::broker::{LogFormat, admin_url, log, notify_service_manager};
use super::connect::Connect;
use super::error::{CliError, Exit};
use logbus_admin::{AllowedHosts, ClusterConfig, Daemon, DaemonConfig, Polling};
use logbus_client::Cluster;

/// Serve the web console, REST API and metrics for any cluster
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus admin -b localhost:9092             serve http://127.0.0.1:8082
  logbus admin -C prod -C staging            one daemon for two profiles")]
pub struct Args {
    /// Bootstrap servers, separated by commas [env: LOGBUS_BOOTSTRAP_SERVER] [default: 127.0.0.1:9092]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…", help_heading = "Cluster")]
    bootstrap: Option<String>,
    /// Connection profile to use; repeat it for several clusters [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Cluster")]
    profile: Vec<String>,
    /// Client properties file, in Kafka's format
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// Address to listen on
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:8082")]
    listen: String,
    /// Directory that keeps the history across restarts
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Format of the log on stderr
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
}

impl Args {
    /// Runs the daemon until it receives SIGTERM or SIGINT.
    pub fn run(self) -> Result<Exit, CliError> {
        log::start(self.log_format);
        let profiles = if self.profile.is_empty() { vec![None] } else { self.profile.iter().map(Some).collect() };
        let config = DaemonConfig {
            clusters: profiles.into_iter().map(|profile| self.cluster(profile)).collect::<Result<_, _>>()?,
            allowed_hosts: AllowedHosts::new([], []),
            actions: Some(Arc::new(ConsoleActions::default())),
            ..DaemonConfig::default()
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .map_err(|e| CliError::failed(format!("cannot start the runtime: {e}")))?;
        runtime.block_on(serve(&self.listen, config))
    }

    fn cluster(&self, profile: Option<&String>) -> Result<ClusterConfig, CliError> {
        let connect = Connect::new(self.bootstrap.clone(), profile.cloned(), self.command_config.clone());
        let (client, properties) = connect.settings()?;
        let name = profile.map_or("default", String::as_str);
        Ok(ClusterConfig {
            properties,
            command_options: connect.typed_options(),
            polling: Polling::Continuous,
            history_file: self.data_dir.as_ref().map(|dir| dir.join(format!("{name}.history"))),
            ..ClusterConfig::new(name, Cluster::new(client.impatient()))
        })
    }
}

async fn serve(address: &str, config: DaemonConfig) -> Result<Exit, CliError> {
    let signal_error = |e: std::io::Error| CliError::failed(format!("cannot install signal handlers: {e}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(signal_error)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signal_error)?;
    let bind_error = |e: std::io::Error| {
        CliError::failed(format!("cannot listen on {address}: {e}")).with_hint("choose another address with --listen")
    };
    let listener = TcpListener::bind(address).await.map_err(bind_error)?;
    let url = admin_url(listener.local_addr().map_err(bind_error)?, config.tls.is_some());
    let ready = format!("logbus admin ready: {url}");
    // Ignore write errors: the daemon must keep running even if stdout is closed.
    let _ = writeln!(std::io::stdout(), "{ready}");
    notify_service_manager(&[NotifyState::Ready, NotifyState::Status(&ready)]);
    let shutdown = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        notify_service_manager(&[NotifyState::Stopping]);
    };
    let served = Daemon::new(config).serve(listener, shutdown).await;
    served.map(|()| Exit::Done).map_err(|e| CliError::failed(format!("the admin daemon failed: {e}")))
}
