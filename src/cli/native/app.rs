//! The top-level command definition and the entry point.
//!
//! Shell completions and man pages are generated from this definition.

use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

use clap::{ArgMatches, Args as _, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use super::commands::{
    acls, backup, bench, broker, brokers, clients, cluster, complete, configs, connectors, consume, copy, demo, docs,
    doctor, dump_log, explain, features, groups, health, isr, lag, links, manifest, metadata, metrics, migrate,
    offsets, partitions, produce, producers, profiles, quorum, quotas, report, runbook, schemas, sim, sql, storage,
    tokens, top, topics, transactions, undo, users, wait,
};
use super::error::{CliError, Exit};
use super::usage::{self, Parsed};
use super::{change, examples, kafka, nearest, overview, watch};
use logbus_cli_common::run_future::with_one_runtime;
use logbus_platform::permissions::{Readers, set_readers};

const WELCOME: &str = "\
logbus: a Kafka-compatible broker and the operator's toolbox, in one binary

  logbus demo                            try it on three temporary brokers
  logbus broker                          start a broker on 127.0.0.1:9092
  logbus topics create clicks            create a topic
  logbus produce clicks < events.jsonl   produce one record per line
  logbus consume clicks --from-beginning read the records
  logbus lag                             show consumer lag

`logbus --help` lists every command, `logbus COMMAND --help` explains one.
";

/// A Kafka-compatible broker, admin daemon and toolbox for any Kafka cluster
#[derive(Debug, Parser)]
#[command(name = "logbus", version, propagate_version = true, max_term_width = 110)]
#[command(subcommand_required = false, arg_required_else_help = false)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Try logbus on three temporary brokers with live traffic
    Demo(demo::Args),
    /// Start a broker
    Broker(broker::Broker),
    /// Serve the web console, REST API and metrics for any cluster
    Admin(super::commands::admin::Args),
    /// Serve diagnosis tools to an AI assistant (MCP over stdio)
    Mcp(super::commands::mcp::Args),
    /// Describe a cluster, or run a local multi-node cluster
    #[command(subcommand)]
    Cluster(cluster::Verb),
    /// Manage topics
    #[command(subcommand, alias = "topic")]
    Topics(topics::Verb),
    /// Produce records from the lines of stdin or a file
    Produce(produce::Args),
    /// Consume records from topics
    Consume(consume::Args),
    /// Copy records to another topic or cluster
    Copy(copy::CopyArgs),
    /// Send dead-letter records back to their original topics
    Redrive(copy::RedriveArgs),
    /// Fence a standby after a disaster, and show what is missing
    Failover(copy::FailoverArgs),
    /// Append what a standby had not copied before a failover
    Recover(copy::RecoverArgs),
    /// Empty the topics that have moved, to copy them back
    Failback(copy::FailbackArgs),
    /// Query topics and cluster state with SQL
    Sql(Box<sql::Args>),
    /// Back up and restore topics, group offsets, ACLs and schemas
    #[command(subcommand)]
    Backup(backup::Verb),
    /// Manage consumer groups and their offsets
    #[command(subcommand, alias = "group")]
    Groups(groups::Verb),
    /// Show consumer lag and the estimated time to catch up
    Lag(lag::Args),
    /// Manage the schemas of a Schema Registry
    #[command(subcommand)]
    Schemas(schemas::Verb),
    /// Manage Kafka Connect connectors
    #[command(subcommand)]
    Connect(connectors::Verb),
    /// Export the cluster's resources as a manifest
    Export(manifest::ExportArgs),
    /// Compare the cluster with a manifest; exit code 5 if they differ
    Plan(manifest::PlanArgs),
    /// Apply a manifest to the cluster
    Apply(manifest::ApplyArgs),
    /// List the recent changes to a cluster, and revert one
    Undo(undo::Args),
    /// Check cluster health; exit code 5 if a check fails
    Health(health::Args),
    /// Wait for a condition; exit code 5 on timeout
    Wait(wait::Args),
    /// Diagnose and fix common incidents
    Runbook(runbook::Args),
    /// Show a live dashboard of the cluster
    Top(top::Args),
    /// Look up partition offsets
    #[command(subcommand)]
    Offsets(offsets::Verb),
    /// Manage topic, broker, logger, group and client metrics configs
    #[command(subcommand)]
    Configs(configs::Verb),
    /// Manage user, client and IP quotas
    #[command(subcommand)]
    Quotas(quotas::Verb),
    /// Manage SCRAM credentials
    #[command(subcommand)]
    Users(users::Verb),
    /// Inspect, drain, rebalance and throttle brokers
    #[command(subcommand)]
    Brokers(brokers::Verb),
    /// Find the clients that cause the load
    #[command(subcommand)]
    Clients(clients::Verb),
    /// Show broker metrics and client metrics subscriptions
    #[command(subcommand)]
    Metrics(metrics::Verb),
    /// Manage ACLs
    #[command(subcommand)]
    Acls(acls::Verb),
    /// Manage delegation tokens
    #[command(subcommand)]
    Tokens(tokens::Verb),
    /// Reassign partitions and elect leaders
    #[command(subcommand)]
    Partitions(partitions::Verb),
    /// Inspect transactions, find hanging ones and abort them
    #[command(subcommand)]
    Transactions(transactions::Verb),
    /// Explain a stalled group, an open transaction or throttling
    #[command(subcommand)]
    Explain(explain::Verb),
    /// Show the active producers of partitions
    #[command(subcommand)]
    Producers(producers::Verb),
    /// Report unused topics and groups, and capacity needs
    #[command(subcommand)]
    Report(report::Verb),
    /// Show out-of-sync replicas, their lag and the cause
    Isr(isr::Args),
    /// Describe the metadata quorum, and add or remove voters
    #[command(subcommand)]
    Quorum(quorum::Verb),
    /// Describe, upgrade and downgrade feature versions
    #[command(subcommand)]
    Features(features::Verb),
    /// Diagnose connection and configuration problems
    Doctor(doctor::Args),
    /// Manage connection profiles
    #[command(subcommand)]
    Profiles(profiles::Verb),
    /// Manage symlinks named after Kafka's tools
    #[command(subcommand)]
    Links(links::Verb),
    /// Dump log segments, indexes, snapshots and checkpoints offline
    DumpLog(dump_log::DumpLog),
    /// Plan a migration from or to Apache Kafka
    #[command(subcommand)]
    Migrate(migrate::Verb),
    /// Browse a metadata log offline
    #[command(subcommand)]
    Metadata(metadata::Verb),
    /// Format and inspect data directories
    #[command(subcommand)]
    Storage(storage::Verb),
    /// Measure throughput and latency
    #[command(subcommand)]
    Bench(bench::Verb),
    /// Run a deterministic cluster simulation with fault injection
    #[command(hide = true)]
    Sim(sim::Args),
    /// Print a shell completion script
    Completions(docs::CompletionsArgs),
    /// Print or write man pages
    Man(docs::ManArgs),
}

impl Command {
    /// Returns who may read the files that the command creates.
    const fn readers(&self) -> Readers {
        match self {
            Command::Broker(_)
            | Command::Cluster(cluster::Verb::Start(_))
            | Command::Storage(storage::Verb::Format(_)) => Readers::Group,
            // An offline repair gives its files the owner and mode of the broker's, also when root runs it.
            Command::DumpLog(_) | Command::Storage(storage::Verb::SetAside(_)) => Readers::UsersChoice,
            Command::Links(_) | Command::Man(_) => Readers::UsersChoice,
            _ => Readers::Owner,
        }
    }

    fn run(self) -> Result<Exit, CliError> {
        set_readers(self.readers());
        match self {
            Command::Demo(args) => args.run(),
            Command::Broker(broker) => broker.run(),
            Command::Admin(args) => args.run(),
            Command::Mcp(args) => args.run(),
            Command::Cluster(verb) => verb.run(),
            Command::Topics(verb) => verb.run(),
            Command::Produce(args) => args.run(),
            Command::Consume(args) => args.run(),
            Command::Copy(args) => with_one_runtime(|| args.run())?,
            Command::Redrive(args) => with_one_runtime(|| args.run())?,
            Command::Failover(args) => args.run(),
            Command::Recover(args) => with_one_runtime(|| args.run())?,
            Command::Failback(args) => args.run(),
            Command::Sql(args) => args.run(),
            Command::Backup(verb) => verb.run(),
            Command::Groups(verb) => verb.run(),
            Command::Lag(args) => args.run(),
            Command::Schemas(verb) => verb.run(),
            Command::Connect(verb) => verb.run(),
            Command::Export(args) => args.run(),
            Command::Plan(args) => args.run(),
            Command::Apply(args) => with_one_runtime(|| args.run())?,
            Command::Undo(args) => with_one_runtime(|| args.run())?,
            Command::Health(args) => args.run(),
            Command::Wait(args) => args.run(),
            Command::Runbook(args) => args.run(),
            Command::Top(args) => args.run(),
            Command::Offsets(verb) => verb.run(),
            Command::Configs(verb) => verb.run(),
            Command::Quotas(verb) => verb.run(),
            Command::Users(verb) => verb.run(),
            Command::Brokers(verb) => verb.run(),
            Command::Clients(verb) => verb.run(),
            Command::Metrics(verb) => verb.run(),
            Command::Acls(verb) => verb.run(),
            Command::Tokens(verb) => verb.run(),
            Command::Partitions(verb) => verb.run(),
            Command::Transactions(verb) => verb.run(),
            Command::Explain(verb) => verb.run(),
            Command::Producers(verb) => verb.run(),
            Command::Report(verb) => verb.run(),
            Command::Isr(args) => args.run(),
            Command::Quorum(verb) => verb.run(),
            Command::Features(verb) => with_one_runtime(|| verb.run())?,
            Command::Doctor(args) => args.run(),
            Command::Profiles(verb) => verb.run(),
            Command::Links(verb) => verb.run(),
            Command::DumpLog(dump) => dump.run(),
            Command::Metadata(verb) => verb.run(),
            Command::Migrate(verb) => verb.run(),
            Command::Storage(verb) => verb.run(),
            Command::Bench(verb) => verb.run(),
            Command::Sim(args) => args.run(),
            Command::Completions(args) => args.run(),
            Command::Man(args) => args.run(),
        }
    }
}

/// Returns the full command definition, for completions and man pages.
pub fn command() -> clap::Command {
    overview::with_grouped_commands(examples::add_to(change::accept_safety_options(Cli::command())))
}

/// Runs the command line and returns the exit code. The program name or the first argument may name a Kafka tool.
pub fn main(args: impl IntoIterator<Item = OsString>) -> ExitCode {
    set_readers(Readers::Owner);

    let mut args: Vec<OsString> = args.into_iter().collect();
    args.iter_mut().skip(1).take(1).filter(|word| *word == "version").for_each(|word| *word = "--version".into());
    // A tool may connect to a thousand brokers. If it runs out of files after all, that error names the cause.
    let _ = logbus_platform::process::raise_file_limit();
    logbus_client::set_warning_handler(super::note::warn_from_client);
    logbus_client::set_notice_handler(super::note::name_cluster);
    // Kafka's tools have their own option syntax, so dispatch to them before clap parses anything.
    for at in 0..2 {
        if let Some(name) = args.get(at).and_then(|arg| arg.to_str()).filter(|name| kafka::is_tool(name)) {
            return kafka::run(name, args[at + 1..].to_vec());
        }
    }
    if args.get(1).is_some_and(|word| word == complete::NAME) {
        return complete::run(&args[2..]);
    }
    if let Some(broker) = parse_broker(&args) {
        return Command::Broker(broker).run().map_or_else(|e| usage::report("logbus broker", e), ExitCode::from);
    }
    let mut definition = command();
    let Parsed { matches, path } = match usage::parse(&mut definition, &args) {
        Ok(parsed) => parsed,
        Err(exit) => return exit,
    };
    if let Err(e) = usage::check_names(&definition, &matches) {
        return usage::report(&path, e);
    }
    let cli = match Cli::from_arg_matches(&matches) {
        Ok(cli) => cli,
        Err(e) => return usage::report(&path, CliError::usage(e.kind().to_string())),
    };
    super::follow_up::remember(definition, &matches);
    change::track(&matches);
    let Some(command) = cli.command else {
        print!("{WELCOME}");
        return ExitCode::SUCCESS;
    };
    if let Some(period) = watch_interval(&matches) {
        let title: Vec<_> = args.iter().skip(1).map(|word| word.to_string_lossy()).collect();
        let mut next = Some(command);
        return watch::repeat(period, &format!("logbus {}", title.join(" ")), || match next.take() {
            Some(command) => command.run().map_err(|e| e.or_help_of(&path)),
            // The arguments parsed once, so they parse again.
            None => match Cli::from_arg_matches(&matches).ok().and_then(|cli| cli.command) {
                Some(command) => command.run(),
                None => Ok(Exit::Done),
            },
        });
    }
    let exit = match command.run() {
        Ok(exit) => exit.into(),
        Err(e) => usage::report(&path, e),
    };
    if exit != ExitCode::SUCCESS {
        nearest::suggest(&self::command(), &matches);
    }
    exit
}

/// Parses a valid `logbus broker` command line without defining the other commands, which would stay in the
/// broker's memory.
fn parse_broker(args: &[OsString]) -> Option<broker::Broker> {
    let args = args.get(1..).filter(|args| args.first().is_some_and(|word| word == "broker"))?;
    let matches = broker::Broker::augment_args(clap::Command::new("broker")).try_get_matches_from(args).ok()?;
    broker::Broker::from_arg_matches(&matches).ok()
}

/// Returns the `--watch` interval, at any subcommand level.
fn watch_interval(matches: &ArgMatches) -> Option<Duration> {
    let own = matches.try_get_one::<Duration>(watch::OPTION).ok().flatten().copied();
    own.or_else(|| watch_interval(matches.subcommand()?.1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_definition_is_consistent() {
        command().debug_assert();
    }

    #[test]
    fn the_first_screen_shows_six_commands() {
        assert_eq!(WELCOME.lines().filter(|line| line.starts_with("  logbus ")).count(), 6);
    }
}
