//! `logbus brokers restart`.

use std::time::{Duration, Instant};

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_cli_common::terminal::line_for_err;
use logbus_model::plural;
use logbus_runbooks::hook::Hook;
use logbus_runbooks::restart::{self, Cause, Event, Failure, Options, Report, Start, State, Step};

/// Restart brokers safely, one at a time
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// IDs of brokers or dedicated controllers
    #[arg(value_name = "ID", required_unless_present = "all", conflicts_with = "all")]
    brokers: Vec<i32>,
    /// Restart all brokers, and then all dedicated controllers
    #[arg(long)]
    all: bool,
    /// Shell command that restarts one broker; it gets $ID, $HOST and $PORT
    #[arg(long, value_name = "COMMAND", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    with: String,
    /// Restart the brokers; without this flag, only show the plan
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the plan (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Limit for each step of a broker's restart; --timeout limits only single requests here
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = display::parse_duration)]
    step_timeout: Duration,
    /// Accept outages that waiting cannot avoid, as for partitions with one replica
    #[arg(long)]
    allow_downtime: bool,
    /// Continue an unfinished restart
    #[arg(long, group = "unfinished")]
    resume: bool,
    /// Like --resume, but run the command again for the unfinished broker
    #[arg(long, group = "unfinished")]
    retry: bool,
    /// Discard an unfinished restart, and begin a new one
    #[arg(long, group = "unfinished")]
    start_over: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl From<Failure> for CliError {
    fn from(failure: Failure) -> CliError {
        let error = match failure.error {
            Some(error) => CliError::from(*error),
            None => CliError::failed(failure.message).with_details(failure.details),
        };
        let error = if failure.cause == Cause::Blocked { error.with_exit(Exit::ConditionFails) } else { error };
        match failure.hint {
            Some(hint) => error.with_hint(hint),
            None => error,
        }
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&(), |_, _| table(&Report::default()))?;
        let starts = [(self.resume, Start::Resume), (self.retry, Start::Retry), (self.start_over, Start::Over)];
        let options = Options {
            allow_downtime: self.allow_downtime,
            progress_dir: Some(logbus_ops::undo::dir()),
            start: starts.into_iter().find_map(|(is_set, start)| is_set.then_some(start)).unwrap_or(Start::New),
            ..Options::new(self.brokers.clone(), Hook::new(&self.with), self.step_timeout)
        };
        crate::change::note_run(!self.execute);
        let report = if self.execute {
            let started = Instant::now();
            let mut show = |id: i32, event: &Event| {
                let seconds = started.elapsed().as_secs();
                note!("{:>2}:{:02}  broker {id}: {}", seconds / 60, seconds % 60, line_for_err(&event.to_string()));
            };
            let interrupt = Interrupt::listen()?;
            let stop = async move { _ = interrupt.wait().await };
            self.connect.run(|cluster| async move { restart::run(&cluster, &options, &mut show, stop).await })?
        } else {
            let preview = |cluster| async move { restart::preview(&cluster, &options).await };
            self.connect.run_with_spinner("checking the brokers", preview)?
        };
        let names = || report.brokers.iter().map(|step| step.id.to_string()).collect();
        self.output.show("broker-restart", &report, names, |_, _| table(&report))?;
        note::warnings(&report.warnings);
        check(&report)?;
        if self.output.is_table() {
            let brokers = plural(report.brokers.len(), "broker");
            let preview = "Nothing was changed: add --execute to restart the brokers in this order.\n";
            print_out(&if self.execute { format!("Restarted {brokers}.\n") } else { preview.to_owned() })?;
        }
        Ok(Exit::Done)
    }
}

/// Returns the error of a run that did not do everything, with the way to continue.
fn check(report: &Report) -> Result<(), CliError> {
    let Some(mut failure) = report.failure.clone() else {
        if report.executed && report.brokers.iter().any(|step| step.leaders_restored.is_none()) {
            let error = CliError::failed("the brokers were restarted, but their leaders were not restored");
            let hint = "run `logbus partitions elect --all`, which needs Alter on the cluster";
            return Err(error.with_exit(Exit::Partly).with_hint(hint));
        }
        return Ok(());
    };
    if !report.executed || !report.has_started() {
        if failure.cause == Cause::Interrupted {
            failure.hint = Some("nothing was changed".to_owned());
        }
        return Err(failure.into());
    }
    let next = match failure.cause {
        Cause::HookFailed => "continue with --retry",
        Cause::NotRestarted | Cause::NotRecovered | Cause::OtherBroker => {
            "continue with --resume to wait longer, or with --retry to run the command again"
        }
        _ => "continue with --resume",
    };
    failure.hint = Some(failure.hint.map_or_else(|| next.to_owned(), |hint| format!("{hint}; then {next}")));
    let had_no_effect = matches!(failure.cause, Cause::HookFailed | Cause::NotRestarted)
        && report.brokers.iter().all(|step| step.proof.is_none());
    Err(CliError::from(failure).with_exit(if had_no_effect { Exit::Failed } else { Exit::Partly }))
}

fn table(report: &Report) -> Table {
    let mut table = Table::new(&[">BROKER", "HOST", "STATE", "NOTE"]);
    for step in &report.brokers {
        let state = match step.state {
            State::Restarted => "restarted",
            State::Unfinished => "unfinished",
            State::Pending if report.executed => "not restarted",
            State::Pending if step.blockers.is_empty() => "ready",
            State::Pending => "blocked",
        };
        table.row([step.id.to_string(), step.host.clone(), state.to_owned(), remark(step, report.executed)]);
    }
    table
}

fn remark(step: &Step, executed: bool) -> String {
    match (step.proof, step.leaders_restored, step.blockers.first()) {
        (Some(proof), Some(leaders @ 1..), _) => format!("{proof}, {} restored", plural(leaders, "leader")),
        (Some(proof), ..) => proof.to_string(),
        _ if executed => String::new(),
        (.., Some(blocker)) => blocker.clone(),
        _ if step.down => "down, so it goes first".to_owned(),
        _ if step.active_controller => "active controller, so it goes last".to_owned(),
        _ => String::new(),
    }
}
