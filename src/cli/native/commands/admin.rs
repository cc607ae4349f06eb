//! `logbus admin`: runs the admin daemon for any number of clusters in the foreground.

mod access;
mod alerts;
pub(super) mod clusters;
mod create_mcp_token;
mod explain;
mod queries;

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use sd_notify::NotifyState;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use self::access::AccessArgs;
use self::alerts::AlertArgs;
use self::clusters::ClusterArgs;
use self::queries::QueryArgs;
use super::broker::{LogFormat, admin_url, bind_registry, log, notify_service_manager};
use crate::error::{CliError, Exit};
use crate::thresholds::ThresholdArgs;
use logbus_admin::access::{AuditFile, AuditSink};
use logbus_admin::metrics::exporters::{KAFKA_EXPORTER, KMINION};
use logbus_admin::{AllowedHosts, Daemon, DaemonConfig, McpTools, PublicUrl};
use logbus_config_file::authenticator::{authenticator, session_lifetime};
use logbus_config_file::exposure::Exposure;
use logbus_config_file::file::{Config, TlsSection};
use logbus_config_file::listen::{DEFAULT_LISTEN, Listen, tls_provider};

/// Serve the web console, REST API and metrics for any cluster
#[derive(Debug, clap::Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "\
Examples:
  logbus admin                        serve http://127.0.0.1:8082 for the current cluster
  logbus admin -C main -C backup      one daemon for two profiles
  logbus admin --config admin.yaml    with OIDC and roles; see docs/admin/access.md
  logbus admin --listen :8082 --password-file users.htpasswd   read-only for a team"
)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// YAML file with clusters, authentication and roles; options override it
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory that keeps the history and the alerts across restarts [default: ~/.local/state/logbus/admin]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Exporters whose metric names /metrics also serves, or none [default: kafka_exporter,kminion]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    exporters: Option<Vec<String>>,
    /// Format of the log on stderr
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: LogFormat,
    #[command(flatten)]
    clusters: ClusterArgs,
    #[command(flatten)]
    thresholds: ThresholdArgs,
    /// Address to listen on; other machines need an access option [default: 127.0.0.1:8082]
    #[arg(long, value_name = "HOST:PORT", help_heading = "HTTP")]
    listen: Option<String>,
    /// An additional address that serves only the Schema Registry, such as 127.0.0.1:8081
    #[arg(long, value_name = "HOST:PORT", help_heading = "HTTP")]
    schema_registry_listen: Option<String>,
    /// Serve HTTPS with this PEM certificate chain, which is reloaded when it changes
    #[arg(long, value_name = "FILE", help_heading = "HTTP")]
    tls_certificate: Option<PathBuf>,
    /// PEM private key [default: the certificate's file]
    #[arg(long, value_name = "FILE", requires = "tls_certificate", help_heading = "HTTP")]
    tls_key: Option<PathBuf>,
    /// URL under which users reach the daemon through a reverse proxy
    #[arg(long, value_name = "URL", help_heading = "HTTP")]
    external_url: Option<String>,
    /// Serve everything below this path, such as /kafka [default: the path of --external-url]
    #[arg(long, value_name = "PATH", help_heading = "HTTP")]
    path_prefix: Option<String>,
    /// Further host names that requests may use; * matches any text
    #[arg(long, value_name = "HOST,…", value_delimiter = ',', help_heading = "HTTP")]
    allowed_hosts: Option<Vec<String>>,
    /// Serve read-only diagnosis tools to AI assistants at /mcp
    #[arg(long, help_heading = "HTTP")]
    mcp: bool,
    /// Like --mcp, and also offer the tools that read records and run SQL
    #[arg(long, help_heading = "HTTP")]
    mcp_records: bool,
    #[command(flatten)]
    access: AccessArgs,
    /// Append a JSON line for every change, denial and sign-in to this file [default: the log]
    #[arg(long, value_name = "FILE", help_heading = "Access")]
    audit_file: Option<PathBuf>,
    #[command(flatten)]
    alerts: AlertArgs,
    #[command(flatten)]
    queries: QueryArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    Explain(explain::Args),
    CreateMcpToken(create_mcp_token::Args),
}

impl Args {
    /// Runs the daemon until it receives SIGTERM or SIGINT.
    pub fn run(self) -> Result<Exit, CliError> {
        match self.command {
            Some(Command::Explain(args)) => return args.run(),
            Some(Command::CreateMcpToken(args)) => return args.run(),
            None => {}
        }
        log::start(self.log_format);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .map_err(|e| CliError::failed(format!("cannot start the runtime: {e}")))?;
        let (listen, registry, config) = self.configure()?;
        runtime.block_on(serve(&listen, registry, config))
    }

    /// Combines the options with the config file. This contacts neither a cluster nor the identity provider.
    fn configure(self) -> Result<(Listen, Option<Listen>, DaemonConfig), CliError> {
        let file = self.config.as_deref().map(Config::load).transpose()?.unwrap_or_default();
        let listen = Listen::resolve(self.listen.or(file.listen).as_deref().unwrap_or(DEFAULT_LISTEN))?;
        let external_url = self.external_url.or(file.external_url);
        let prefix = self.path_prefix.or(file.path_prefix);
        let public_url = PublicUrl::new(external_url.as_deref(), prefix.as_deref()).map_err(CliError::usage)?;
        let exporters = exporters(self.exporters.or(file.exporters))?;
        let queries = self.queries.resolve(file.queries)?;
        let mcp = mcp_tools(self.mcp, self.mcp_records).or(mcp_tools(file.mcp, file.mcp_records));
        let tls = self.tls_certificate.map(|certificate| TlsSection {
            certificate: Some(certificate),
            key: self.tls_key,
            ..TlsSection::default()
        });
        let tls = tls.or(file.tls).map(tls_provider).transpose()?;
        let mut clusters = self.clusters.resolve(file.clusters)?;
        clusters.iter_mut().for_each(|cluster| cluster.thresholds = self.thresholds.thresholds());
        let registry =
            self.schema_registry_listen.or(file.schema_registry_listen).as_deref().map(Listen::resolve).transpose()?;
        if registry.is_some() && !clusters.iter().any(|cluster| cluster.serves_registry) {
            return Err(CliError::usage("the Schema Registry has an address, but no cluster serves it")
                .with_hint("add --serve-schema-registry"));
        }
        // The access rules apply to both listeners, so they must suit the more exposed one.
        let exposed = registry.as_ref().filter(|_| listen.is_loopback()).unwrap_or(&listen);
        let exposure = Exposure { listen: exposed, has_tls: tls.is_some(), public_url: &public_url };
        let access = self.access.apply_to(file.access);
        let session_lifetime = session_lifetime(&access)?;
        let authenticator = authenticator(access, &clusters, &exposure)?;
        let audit = self.audit_file.or(file.audit_file).map(audit_file).transpose()?;
        clusters::keep_history(&mut clusters, self.data_dir.or(file.data_dir))?;
        self.alerts.apply(file.alerts, &mut clusters)?;
        let mut allowed_hosts = self.allowed_hosts.unwrap_or(file.allowed_hosts);
        allowed_hosts.extend(registry.as_ref().map(|listen| listen.host.clone()));
        let config = DaemonConfig {
            clusters,
            authenticator: Some(authenticator),
            session_lifetime,
            audit,
            tls,
            allowed_hosts: AllowedHosts::standalone(&listen.host, &public_url, allowed_hosts),
            public_url,
            exporters,
            node_metrics: None,
            queries,
            mcp,
        };
        Ok((listen, registry, config))
    }
}

fn mcp_tools(is_enabled: bool, has_records: bool) -> Option<McpTools> {
    if has_records { Some(McpTools::WithRecords) } else { is_enabled.then_some(McpTools::Diagnosis) }
}

fn exporters(chosen: Option<Vec<String>>) -> Result<Vec<String>, CliError> {
    let known = [KAFKA_EXPORTER, KMINION];
    let Some(chosen) = chosen else { return Ok(known.map(str::to_owned).into()) };
    if chosen == ["none"] {
        return Ok(Vec::new());
    }
    match chosen.iter().find(|name| !known.contains(&name.as_str())) {
        Some(name) => Err(CliError::usage(format!("unknown exporter `{name}`"))
            .with_hint(format!("choose from {}, or only `none`", known.join(" and ")))),
        None => Ok(chosen),
    }
}

fn audit_file(path: PathBuf) -> Result<Arc<dyn AuditSink>, CliError> {
    Ok(Arc::new(AuditFile::open(&path).map_err(|e| CliError::file("write to", &path, &e))?))
}

async fn serve(listen: &Listen, registry: Option<Listen>, mut config: DaemonConfig) -> Result<Exit, CliError> {
    let signal_error = |e: std::io::Error| CliError::failed(format!("cannot install signal handlers: {e}"));
    let mut terminate = signal(SignalKind::terminate()).map_err(signal_error)?;
    let mut interrupt = signal(SignalKind::interrupt()).map_err(signal_error)?;
    let bind_error = |e: std::io::Error| {
        CliError::failed(format!("cannot listen on {}: {e}", listen.text))
            .with_hint("choose another address with --listen")
    };
    let listener = TcpListener::bind(listen.addresses.as_slice()).await.map_err(bind_error)?;
    let registry = match registry.and_then(|listen| listen.addresses.first().map(ToString::to_string)) {
        Some(address) => Some(bind_registry(&address, "--schema-registry-listen").await?),
        None => None,
    };
    let url = admin_url(listener.local_addr().map_err(bind_error)?, config.tls.is_some());
    config.set_listener_url(&url);
    let ready = format!("logbus admin ready: {url}{}", config.public_url.prefix());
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
    let served = Daemon::new(config).serve(listener, registry, shutdown).await;
    served.map(|()| Exit::Done).map_err(|e| CliError::failed(format!("the admin daemon failed: {e}")))
}
