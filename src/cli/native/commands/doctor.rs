//! `logbus doctor`.

mod node;
mod settings;

use std::path::PathBuf;
use std::time::Duration;

use crate::connection::{ConnectionArgs, block_on};
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_client::ClientConfig;
use logbus_ops::doctor::{Checkup, Health, Report, Step, check, node as nodes};
use logbus_settings::Service;

/// Timeout for each step.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// Diagnose connection and configuration problems
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Also try to read a record from this topic
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Also try to write a record to the topic
    #[arg(long, requires = "topic")]
    write: bool,
    /// Also check that a consumer is authorized to join this group
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Check a node's connections to the controllers and other brokers, using its server.properties
    #[arg(long, value_name = "FILE", conflicts_with_all = ["topic", "group", "bootstrap", "profile", "command_config", "ssh", "proxy", "map_address"])]
    node: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    connect: ConnectionArgs,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let (mut config, resolved) = match &self.node {
            Some(_) => (ClientConfig::new(Vec::new()).impatient(), None),
            None => (self.connect.settings()?.0, Some(self.connect.resolve()?)),
        };
        let mut settings = Vec::new();
        if let Some(resolved) = &resolved {
            let resolve = |service| Ok::<_, CliError>((service, self.connect.resolve_service(service, None)?));
            settings =
                settings::describe(resolved, &[resolve(Service::Registry)?, resolve(Service::Connect)?], &config);
        }
        let step = STEP_TIMEOUT.min(self.connect.timeout());
        if resolved.is_none_or(|resolved| resolved.properties.get("socket.connection.setup.timeout.ms").is_none()) {
            config.connect_timeout = config.connect_timeout.min(step);
        }
        config.guard.set_notice(None);
        config.request_timeout = config.request_timeout.min(step);
        let is_table = self.output.is_table() && !self.output.is_arranged();
        let mut written = Ok(());
        if is_table {
            print_out(&settings.iter().map(settings::Setting::line).collect::<String>())?;
        }
        let mut show = |step: &Step| {
            if is_table && written.is_ok() {
                written = print_out(&line(step));
            }
        };
        let report = match &self.node {
            Some(path) => {
                let links = node::peer_links(&node::read(path)?, &config)?;
                block_on(nodes::check(&links, &mut show))?
            }
            None => {
                let checkup = Checkup { topic: self.topic, write: self.write, group: self.group };
                block_on(check(&config, &checkup, &mut show))?
            }
        };
        written?;
        if !is_table {
            let failed = || report.steps.iter().filter(|step| step.health == Health::Failed);
            let names = || failed().map(|step| step.step.to_owned()).collect();
            self.output.show("checkup", &Shown { report: &report, settings }, names, |_, _| table(&report.steps))?;
        }
        verdict(&report)
    }
}

#[derive(serde::Serialize)]
struct Shown<'a> {
    #[serde(flatten)]
    report: &'a Report,
    settings: Vec<settings::Setting>,
}

fn verdict(report: &Report) -> Result<Exit, CliError> {
    let Some(failure) = report.failure() else {
        if report.reached {
            return Ok(Exit::Done);
        }
        // A single node that is not running: its configuration is valid so far, but nothing could be verified.
        let error =
            CliError::failed("no node responded: the configuration is readable, but no connection could be checked");
        return Err(error.with_exit(Exit::Unreachable).with_hint("start the node and try again"));
    };
    let is_connected = matches!(failure.step, "tls" | "sasl");
    let exit = if report.reached || is_connected { Exit::ConditionFails } else { Exit::Unreachable };
    let text = match failure.step {
        "advertised" if failure.is_reachable() => format!("{} is {}", failure.subject, failure.detail),
        "advertised" => format!("{} is unreachable: {}", failure.subject, failure.detail),
        _ => failure.detail.clone(),
    };
    let hint = failure.hint.clone().unwrap_or_else(|| "see the broker's log for details".to_owned());
    Err(CliError::failed(text).with_exit(exit).with_hint(hint))
}

fn table(steps: &[Step]) -> Table {
    let mut table = Table::new(&["STATE", "STEP", "SUBJECT", "DETAIL"]);
    for step in steps {
        table.row([health_label(step.health), step.step, &step.subject, &step.detail].map(str::to_owned));
    }
    table
}

const fn health_label(health: Health) -> &'static str {
    match health {
        Health::Ok => "ok",
        Health::Warning => "WARN",
        Health::Failed => "FAIL",
    }
}

fn line(step: &Step) -> String {
    let health = health_label(step.health);
    let mut line = format!("{health:<4}  {:<16}  {}  {}\n", step.step, step.subject, step.detail);
    // A failure's hint is printed with the error instead.
    if let (Health::Warning, Some(hint)) = (step.health, &step.hint) {
        line.push_str(&format!("      {:<16}  {hint}\n", ""));
    }
    line
}
