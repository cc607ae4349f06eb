//! `logbus top`.

mod actions;
#[cfg(test)]
mod fix_tests;
pub(super) mod guide;
mod profiles;
mod records;
mod topics;
mod traffic;
mod undo;

use std::io::{ErrorKind, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args as _, FromArgMatches as _, ValueEnum};
use serde::Serialize;

use self::guide::Guide;
use super::connectors::ConnectUrl;
use super::partitions::execute;
use crate::connection::ConnectionArgs;
use crate::decoding::Decoding;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use crate::thresholds::ThresholdArgs;
use logbus_actions::partitions::ReassignmentWatcher;
use logbus_actions::{Context, with_connection_options};
use logbus_cli_common::terminal;
use logbus_client::shortfall::Partial;
use logbus_client::{ClientError, Cluster};
use logbus_connect::ConnectorRef;
use logbus_findings::{Next, Unknown};
use logbus_model::SuggestedCommand;
use logbus_ops::load::{BrokerLoads, Clients};
use logbus_ops::quorum::Quorum;
use logbus_ops::reassign::progress::PartitionProgress;
use logbus_ops::transactions::Described;
use logbus_reassignment::PlanProgress;
use logbus_records::Mask;
use logbus_settings::Color;
use logbus_tui::{self as tui, Options, Screen, TopError};
use logbus_watch::recording::{Player, Recording};
use logbus_watch::{ClusterSnapshot, ClusterSource, Document};

/// Show a live dashboard of the cluster
///
/// The dashboard shows topics, partitions at risk, and consumer groups with their lag. Press `c` for the busiest
/// clients, `m` for the records of a topic, `t` to follow it, and `a` for actions on the selected row.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    connect_url: ConnectUrl,
    #[command(flatten)]
    decoding: Decoding,
    /// Refresh interval
    #[arg(long, short, value_name = "TIME", default_value = "1s", value_parser = display::parse_duration)]
    interval: Duration,
    /// Tab to open first
    #[arg(long, short = 's', value_enum, default_value = "overview")]
    screen: Tab,
    /// Print one frame as text and exit
    #[arg(long)]
    once: bool,
    /// Output format for --once
    #[arg(short = 'o', long = "output", value_enum, value_name = "FORMAT", default_value = "table", requires = "once")]
    output: OutputFormat,
    /// Frame size for --once [default: the terminal size, or 80x24]
    #[arg(long, value_name = "WIDTHxHEIGHT", value_parser = parse_size, requires = "once")]
    size: Option<(u16, u16)>,
    /// Record the session to a new file; without a terminal, as in a service, only record
    #[arg(long, value_name = "FILE", conflicts_with = "once")]
    record: Option<PathBuf>,
    /// Replay a recording instead of connecting to a cluster
    #[arg(long, value_name = "FILE", conflicts_with = "record")]
    replay: Option<PathBuf>,
    /// Time at which to start the replay, such as 02:14, or -10m from the end [default: the start, or the end with
    /// --once]
    #[arg(long, value_name = "TIME", requires = "replay", allow_hyphen_values = true)]
    at: Option<String>,
    /// Refuse every change, on each profile that you switch to
    #[arg(long)]
    read_only: bool,
    /// Replication throttle per broker, in bytes per second, for the reassignments that top starts
    #[arg(long, value_name = "RATE", default_value = "50MB", value_parser = execute::parse_rate)]
    throttle: u64,
    /// A line to show below the dashboard
    #[arg(long, hide = true)]
    banner: Vec<String>,
    #[command(flatten)]
    thresholds: ThresholdArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// One frame as text
    Table,
    /// All tabs as one JSON document with a schema version
    Json,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Tab {
    Overview,
    Topics,
    Partitions,
    Groups,
    Brokers,
    Clients,
    Moves,
    Quorum,
    Events,
    Transactions,
}

impl From<Tab> for Screen {
    fn from(tab: Tab) -> Screen {
        match tab {
            Tab::Overview => Screen::Overview,
            Tab::Topics => Screen::Topics,
            Tab::Partitions => Screen::Partitions,
            Tab::Groups => Screen::Groups,
            Tab::Brokers | Tab::Clients => Screen::Brokers,
            Tab::Moves => Screen::Moves,
            Tab::Quorum => Screen::Quorum,
            Tab::Events => Screen::Events,
            Tab::Transactions => Screen::Transactions,
        }
    }
}

/// The `-o json` document. Data that is only polled for its own tab is null unless that tab is selected.
#[derive(Serialize)]
struct Tabs<'a> {
    #[serde(flatten)]
    picture: Document,
    moves: Option<&'a [PartitionProgress]>,
    /// The reassignment plans, of which `moves` has the running part.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    plans: &'a [PlanProgress],
    quorum: Option<&'a Quorum>,
    transactions: Option<&'a [Described]>,
    broker_load: Option<&'a Partial<BrokerLoads>>,
    clients: Option<&'a Partial<Clients>>,
    /// The last known connectors. Absent without Kafka Connect.
    #[serde(skip_serializing_if = "Option::is_none")]
    connectors: Option<Vec<ConnectorRef<'a>>>,
}

impl Tabs<'_> {
    fn new(cluster: &ClusterSnapshot) -> Tabs<'_> {
        let snapshot = &cluster.snapshot;
        Tabs {
            picture: cluster.document(),
            moves: snapshot.moves.as_ref().map(|moves| moves.partitions.as_slice()),
            plans: &cluster.plans().plans,
            quorum: snapshot.quorum.as_ref(),
            transactions: snapshot.transactions.as_deref(),
            broker_load: cluster.broker_loads().and_then(|polled| polled.as_ref().ok()),
            clients: cluster.clients().and_then(|polled| polled.as_ref().ok()),
            connectors: cluster.connectors().map(|_| cluster.all_connectors().collect()),
        }
    }
}

fn parse_size(text: &str) -> Result<(u16, u16), String> {
    let side = |n: &str| n.trim().parse::<u16>().ok().filter(|n| (1..=1000).contains(n));
    let parsed = text.split_once(['x', '×']).and_then(|(w, h)| Some((side(w)?, side(h)?)));
    parsed.ok_or_else(|| format!("`{text}` is not a size: expected two numbers up to 1000, as in 200x50"))
}

/// Runs `top` with a guide, on the cluster that the environment names.
pub(super) fn run_with_guide(guide: Arc<dyn Guide>) -> Result<Exit, CliError> {
    // With the default of a minute, nobody would wait for an open transaction to show.
    let words = ["top", "--transaction=10s"];
    let matches = Args::augment_args(clap::Command::new("top")).try_get_matches_from(words);
    let args = matches.and_then(|matches| Args::from_arg_matches(&matches));
    args.map_err(|error| CliError::usage(error.to_string()))?.run_with(Some(guide))
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        self.run_with(None)
    }

    fn run_with(self, guide: Option<Arc<dyn Guide>>) -> Result<Exit, CliError> {
        // Recording without a terminal draws nothing.
        let is_drawn = !self.once && (self.record.is_none() || std::io::stdout().is_terminal());
        if is_drawn && terminal::is_dumb() {
            let error = CliError::usage("top needs a full-screen terminal, but TERM=dumb");
            return Err(error.with_hint("use `logbus top --once` to print one frame"));
        }
        let mut options = Options {
            bootstrap: String::new(),
            interval: self.interval.max(Duration::from_millis(100)),
            screen: self.screen.into(),
            once: self.once,
            size: self.size,
            colour: tui::colour_from_env(),
            record: self.record,
            thresholds: self.thresholds.thresholds(),
        };
        let opens_clients = matches!(self.screen, Tab::Clients);
        if let Some(path) = &self.replay {
            if opens_clients {
                return Err(CliError::usage("a recording has no clients").with_hint("choose another --screen"));
            }
            return replay(path, self.at.as_deref(), self.output, options);
        }
        let (mut config, properties) = self.connect.settings()?;
        if self.read_only {
            config.guard.refuse_changes("top was started with --read-only");
        }
        options.bootstrap = config.bootstrap.join(",");
        // Use two threads, so that a slow cluster does not delay key presses.
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
        let cluster = Cluster::new(config);
        let drains = Arc::<ReassignmentWatcher>::default();
        let context = Context {
            watcher: Some(Arc::clone(&drains)),
            cluster: cluster.clone(),
            lag_policy: self.connect.lag_policy()?,
            ..self.connect.context()?
        };
        let color = Color::from_properties(&properties).map_err(CliError::usage)?;
        let profile = self.connect.effective_profile()?;
        let switch = Arc::new(profiles::ProfileSwitch::new(profile, color, options.record.is_some()));
        let mut kept =
            vec![format!("--interval={}ms", options.interval.as_millis()), format!("--throttle={}", self.throttle)];
        kept.extend(self.read_only.then(|| "--read-only".to_owned()));
        kept.extend(typed_thresholds());
        let connect = self.connect_url.clusters(&self.connect)?.map(|all| all.clients().to_vec());
        let source = if self.once { ClusterSource::for_one_frame(&cluster) } else { ClusterSource::new(&cluster) };
        let source = source.with_connect_clients(connect.unwrap_or_default());
        let mask = Mask::try_from_properties(&properties).map_err(CliError::usage)?;
        let source = source.with_decoder(self.decoding.decoder(&self.connect)?.with_mask(mask));
        let source = source.with_lag_policy(self.connect.lag_policy()?).with_thresholds(options.thresholds);
        let runner = actions::Dialogs::new(context, self.throttle, Arc::clone(&switch), source.decoder());
        let runner = runner.with_banner(self.banner).with_guide(guide);
        let result = match self.output {
            OutputFormat::Table => crate::note::with_client_warnings_deferred(|| {
                runtime.block_on(tui::run_view(source, runner, options, opens_clients))
            }),
            OutputFormat::Json => match runtime.block_on(tui::poll_view(source, options, opens_clients)) {
                Ok((snapshot, outcome)) => {
                    Output::json().show("top", &Tabs::new(&snapshot), Vec::new, |_, _| Table::new(&[]))?;
                    Ok(outcome)
                }
                Err(error) => Err(error),
            },
        };
        runtime.shutdown_background();
        if drains.is_running() {
            drains.stop();
            let resume = SuggestedCommand::new("partitions reassign resume");
            note!("The started moves go on, but no further ones start. To resume the reassignment:");
            note!("  {}", with_connection_options(&resume, &self.connect.typed_options()));
        }
        switch.restart(&kept)?;
        match result {
            Ok(outcome) => Ok(report(outcome)),
            Err(e @ TopError::Unanswered(_)) => {
                let error = CliError::failed(e.to_string()).with_exit(Exit::Unreachable);
                Err(ClientError::Unreachable { tried: Vec::new() }.hint().into_iter().fold(error, CliError::with_hint))
            }
            Err(e) => Err(top_error(&e)),
        }
    }
}

/// Returns the thresholds on the command line, as options.
fn typed_thresholds() -> Vec<String> {
    let thresholds = ThresholdArgs::augment_args(clap::Command::new("top"));
    let is_threshold = |word: &str| {
        let name = word.split('=').next().and_then(|option| option.strip_prefix("--"));
        name.is_some() && thresholds.get_arguments().any(|arg| arg.get_long() == name)
    };

    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let mut typed = Vec::new();
    while let Some(option) = words.find(|word| is_threshold(word)) {
        let value = if option.contains('=') { None } else { words.next() };
        typed.push(option);
        typed.extend(value);
    }
    typed
}

/// Prints what is wrong with a frame's cluster, and returns the exit code that `health` has for that.
fn report(tui::Outcome { failures, missing }: tui::Outcome) -> Exit {
    let print = |text: String, next: &Next| {
        let hint = if next.is_command() { format!("run `{next}` for details") } else { next.to_string() };
        CliError::failed(text).with_hint(hint).print();
    };

    // A failure that hides data is among the missing data too.
    for failure in failures.iter().filter(|failure| !failure.hides_data()) {
        print(failure.to_string(), &SuggestedCommand::new("health").into());
    }
    for Unknown { text, next, .. } in &missing {
        print(text.clone(), next);
    }

    match (failures.is_empty(), missing.is_empty()) {
        (false, _) => Exit::ConditionFails,
        (true, false) => Exit::Partly,
        (true, true) => Exit::Done,
    }
}

/// Replays a recording.
fn replay(path: &Path, at: Option<&str>, output: OutputFormat, options: Options) -> Result<Exit, CliError> {
    let recording = Recording::open(path)
        .map_err(|e| CliError::failed(e.to_string()).with_hint("create a recording with `logbus top --record FILE`"))?;
    let at = at.map(|text| tui::moment_of(&recording, text)).transpose().map_err(CliError::usage)?;
    if output == OutputFormat::Json {
        let (mut snapshot, (_, until)) = (ClusterSnapshot::default(), recording.span());
        snapshot.set_thresholds(options.thresholds);
        Player::new(recording).seek(&mut snapshot, at.unwrap_or(until)).map_err(CliError::failed)?;
        Output::json().show("top", &Tabs::new(&snapshot), Vec::new, |_, _| Table::new(&[]))?;
        return Ok(Exit::Done);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(tui::replay(recording, at, options)).map_err(|e| top_error(&e))?;
    Ok(Exit::Done)
}

fn top_error(error: &TopError) -> CliError {
    match error {
        TopError::NotATerminal => CliError::usage("top requires a terminal")
            .with_hint("use `logbus top --once` to print one frame to a pipe or file"),
        TopError::Unrecorded { source, .. } if source.kind() == ErrorKind::AlreadyExists => {
            CliError::failed(error.to_string()).with_hint("recordings are never overwritten: choose a new file name")
        }
        error => CliError::failed(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_sizes_and_rejects_out_of_range_values() {
        assert_eq!(parse_size("200x50"), Ok((200, 50)));
        for bad in ["200", "0x5", "x", "80x99999", "80x-1"] {
            assert!(parse_size(bad).is_err(), "{bad}");
        }
    }
}
