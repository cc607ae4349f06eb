//! `logbus sql --flink`, and the other options for Flink.

use std::time::Duration;

use clap::builder::NonEmptyStringValueParser;
use tokio::runtime::Handle;

use super::Args;
use super::row_format::{check_output, rows};
use crate::error::{CliError, Exit, closed_output};
use crate::output::print_out;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_flink::{Catalog, Connection, FlinkError, Gateway, JobId, Outcome, ScanOptions, Script, Session, Statement};
use logbus_machine::profiles::is_secret;
use logbus_model::SuggestedCommand;
use logbus_sql::Engine;

/// The options for Flink.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Flink")]
#[command(group = clap::ArgGroup::new("on_flink").conflicts_with_all(["name", "allow_partial"]).multiple(true))]
pub(crate) struct FlinkOptions {
    /// Run the statements, in Flink's dialect, on this Flink SQL Gateway
    #[arg(long = "flink", value_name = "URL", group = "on_flink")]
    url: Option<String>,
    /// Only print the Flink tables for the topics in the statements
    #[arg(long = "flink-ddl", group = "on_flink")]
    ddl: bool,
    /// With --flink-ddl, print passwords, keys and tokens
    #[arg(long, requires = "ddl")]
    show_secrets: bool,
    /// Stop at the end offsets, and print or write only final results
    #[arg(long = "flink-batch", requires = "on_flink", conflicts_with = "follow")]
    batch: bool,
    /// Time by which records may be out of order
    #[arg(long = "flink-watermark-delay", value_name = "DURATION", default_value = "5s", requires = "on_flink", value_parser = display::parse_duration)]
    watermark_delay: Duration,
    /// Bootstrap servers as Flink reaches them [default: the same]
    #[arg(long = "flink-bootstrap-server", value_name = "HOST:PORT,…", requires = "on_flink", value_parser = NonEmptyStringValueParser::new())]
    flink_bootstrap: Option<String>,
    /// Schema Registry as Flink reaches it [default: the same]
    #[arg(long = "flink-schema-registry", value_name = "URL", requires = "on_flink", value_parser = NonEmptyStringValueParser::new())]
    flink_registry: Option<String>,
    /// List the jobs of the Flink cluster
    #[arg(long = "flink-jobs", requires = "url", conflicts_with_all = ["sql", "file", "ddl", "cancel"])]
    jobs: bool,
    /// Cancel a job, without a savepoint
    #[arg(long = "flink-cancel", value_name = "JOB_ID", requires = "url", conflicts_with_all = ["sql", "file", "ddl"])]
    cancel: Option<JobId>,
}

impl FlinkOptions {
    pub const fn is_selected(&self) -> bool {
        self.url.is_some() || self.ddl
    }
}

pub(crate) fn run(args: &Args, runtime: &Handle) -> Result<Exit, CliError> {
    let options = &args.flink;
    let engine = args.engine(runtime)?;
    let Some(url) = options.url.as_ref().filter(|_| !options.ddl) else { return print_ddl(args, &engine) };
    let gateway = Gateway::new(url, runtime, args.connect.timeout())?;
    if options.jobs || options.cancel.is_some() {
        return manage_jobs(args, &engine, &gateway);
    }
    let text = script_text(args)?;
    let catalog = catalog(args, &engine)?;
    let script = parse(&text)?;
    script.check(&args.connect.settings()?.0.guard)?;

    let interrupt = Interrupt::listen()?;
    let mut session = Session::open(&gateway, &catalog, interrupt.flag())?;
    for (index, statement) in script.statements.iter().enumerate() {
        let mut printer = args.format.printer();
        let result = session.run(statement, &mut printer);
        let printed = printer.finish(result.is_ok());

        // Ctrl-C is the normal end of a streaming query.
        let is_last = index + 1 == script.statements.len();
        let is_open_ended = !options.batch && statement.is_read_only() && is_last;
        match result {
            Ok(outcome) => report(&outcome, &gateway, options),
            Err(FlinkError::Interrupted) if is_open_ended => {}
            Err(FlinkError::Interrupted) if statement.is_read_only() => {
                let message = format!("the query was interrupted after {}", rows(printed.rows));
                return Err(CliError::failed(message).with_exit(Exit::Partly));
            }
            Err(error) if script.statements.len() == 1 => return Err(failure(error, statement, &gateway)),
            Err(error) => {
                return Err(failure(error, statement, &gateway).about(&format!("statement at line {}", statement.line)));
            }
        }

        let is_read = check_output(printed)?;
        if !is_read && is_last && !is_open_ended {
            return Ok(closed_output());
        }
        if !is_read && !is_last {
            let message = format!("the output was closed, so the script ended at line {}", statement.line);
            return Err(CliError::failed(message).with_exit(Exit::Partly));
        }
    }
    Ok(Exit::Done)
}

fn script_text(args: &Args) -> Result<String, CliError> {
    args.script()?
        .ok_or_else(|| CliError::usage("there is no shell for Flink").with_hint("pass statements, or -f FILE"))
}

fn parse(text: &str) -> Result<Script<'_>, CliError> {
    let script = Script::parse(text)?;
    if script.statements.is_empty() { Err(CliError::usage("expected a statement, found none")) } else { Ok(script) }
}

fn scan_options(args: &Args) -> ScanOptions {
    ScanOptions {
        is_batch: args.flink.batch,
        from_beginning: !args.follow || args.from_beginning,
        watermark_delay: args.flink.watermark_delay,
        idle_timeout: args.idle_timeout,
    }
}

fn catalog<'a>(args: &Args, engine: &'a Engine) -> Result<Catalog<'a>, CliError> {
    let (config, properties) = args.connect.settings()?;
    let bootstrap = args.flink.flink_bootstrap.clone().unwrap_or_else(|| config.bootstrap.join(","));
    let mut connection = Connection::new(&bootstrap, &properties, is_secret)?;
    if let Some(url) = args.decoding.registry_url(&args.connect)? {
        let flink_url = args.flink.flink_registry.as_ref().unwrap_or(&url);
        connection = connection.with_registry(&url, flink_url, &properties, is_secret);
    }
    Ok(Catalog { engine, connection, scan: scan_options(args) })
}

fn print_ddl(args: &Args, engine: &Engine) -> Result<Exit, CliError> {
    let text = script_text(args)?;
    let catalog = catalog(args, engine)?;
    let definitions = catalog.definitions(&parse(&text)?, args.flink.show_secrets)?;
    if definitions.statements.is_empty() {
        return Err(CliError::failed("the statements name no topic of this cluster")
            .with_hint("names are case-sensitive, and need backticks if they have . or -"));
    }
    note::warnings(&definitions.warnings);
    print_out(&format!("{};\n", definitions.statements.join(";\n\n")))?;
    if catalog.connection.has_secrets() && !args.flink.show_secrets {
        note!("hint: secrets are hidden; --show-secrets prints them");
    }
    Ok(Exit::Done)
}

fn manage_jobs(args: &Args, engine: &Engine, gateway: &Gateway) -> Result<Exit, CliError> {
    if args.flink.cancel.is_some() {
        args.connect.settings()?.0.guard.check_change("cancelling a Flink job")?;
    }
    let catalog = Catalog { engine, connection: Connection::default(), scan: scan_options(args) };
    let interrupt = Interrupt::listen()?;
    let session = Session::open(gateway, &catalog, interrupt.flag())?;
    if let Some(job) = &args.flink.cancel {
        session.cancel_job(job)?;
        note!("Cancelled job {job}");
    } else {
        let mut printer = args.format.printer();
        let result = session.list_jobs(&mut printer);
        check_output(printer.finish(result.is_ok()))?;
        result?;
    }
    Ok(Exit::Done)
}

fn on_gateway(gateway: &Gateway) -> SuggestedCommand {
    SuggestedCommand::new("sql").option("--flink", gateway.url())
}

fn report(outcome: &Outcome, gateway: &Gateway, options: &FlinkOptions) {
    if outcome.is_upsert {
        note!("The result is updated by key: the last record of a key is its current row.");
    }
    if let Some(job) = outcome.job.as_ref().filter(|_| !options.batch) {
        note!(
            "Submitted the job, which runs until it fails or you cancel it:\n  {}",
            on_gateway(gateway).option("--flink-cancel", job)
        );
    }
}

fn failure(error: FlinkError, statement: &Statement<'_>, gateway: &Gateway) -> CliError {
    let may_run =
        !statement.is_read_only() && matches!(error, FlinkError::Interrupted | FlinkError::Unreachable { .. });
    let hint =
        may_run.then(|| format!("its job may be running; check with {}", on_gateway(gateway).flag("--flink-jobs")));
    hint.into_iter().fold(error.into(), CliError::with_hint)
}

impl From<FlinkError> for CliError {
    fn from(error: FlinkError) -> CliError {
        let failed = CliError::failed(error.to_string());
        let hint = error.hint();
        let converted = match error {
            FlinkError::Sql(error) => return error.into(),
            FlinkError::Rejected { details, .. } => failed.with_details(details),
            FlinkError::Unreachable { .. } => failed.with_exit(Exit::Unreachable),
            _ => failed,
        };
        hint.into_iter().fold(converted, CliError::with_hint)
    }
}
