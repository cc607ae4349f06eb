//! `logbus sql`.

mod flink;
mod row_format;
mod shell;

use std::io::{self, IsTerminal as _, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use self::row_format::{RowFormat, check_output, rows};
use crate::connection::{ConnectionArgs, with_io_thread};
use crate::decoding::{Decoding, print_warnings};
use crate::error::{CliError, Exit, closed_output};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::{display, note};
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::{ProducerConfig, text_file};
use logbus_model::{format, plural};
use logbus_sql::tokens::split_script;
use logbus_sql::{Control, Engine, FollowOptions, SqlError, Summary};

/// Query topics and cluster state with SQL
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus sql 'SELECT key, count(*) FROM clicks GROUP BY 1 ORDER BY 2 DESC'
  logbus sql \"SELECT * FROM orders WHERE timestamp > ago('5m')\" -o json
  logbus sql 'SELECT group_id, sum(lag) FROM groups() GROUP BY 1'
  logbus sql 'DESCRIBE orders'

The dialect is SQLite's. A topic is a table with the columns partition, offset,
timestamp, key, value and headers, and one for each field of its values.
latest('topic') has the last value of each key, and tumble('topic', '1m') adds
window_start and window_end. See docs/tools/sql.md.")]
pub(crate) struct Args {
    /// Statements, separated by semicolons [default: open a shell, or read stdin]
    #[arg(value_name = "SQL")]
    sql: Option<String>,
    /// Run the statements in this file, or `-` for stdin
    #[arg(short, long, value_name = "FILE", conflicts_with = "sql")]
    file: Option<PathBuf>,
    /// Skip unavailable partitions and exit with code 4, instead of failing
    #[arg(long, conflicts_with_all = ["follow", "name"])]
    allow_partial: bool,
    /// Print results as records arrive, until Ctrl-C
    #[arg(long, help_heading = "Continuous queries")]
    follow: bool,
    /// With --follow, start at the oldest records
    #[arg(long, requires = "follow", help_heading = "Continuous queries")]
    from_beginning: bool,
    /// Run an INSERT exactly once under this name, and resume where it stopped
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new(), help_heading = "Continuous queries")]
    name: Option<String>,
    /// With --name, start a query without offsets although its target has records
    #[arg(long, requires = "name", help_heading = "Continuous queries")]
    append: bool,
    /// Time after which a partition without new records no longer keeps windows open
    #[arg(long, value_name = "DURATION", default_value = "10s", value_parser = display::parse_duration, help_heading = "Continuous queries")]
    idle_timeout: Duration,
    #[command(flatten)]
    decoding: Decoding,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    format: RowFormat,
    #[command(flatten)]
    flink: flink::FlinkOptions,
}

impl Args {
    pub fn run(self) -> Result<Exit, CliError> {
        if self.flink.is_selected() {
            return with_io_thread(|runtime| flink::run(&self, runtime))?;
        }
        let script = self.script()?;
        with_io_thread(|runtime| {
            let session = Session { args: &self, engine: self.engine(runtime)? };
            match script {
                Some(script) => session.run_script(&script, &Interrupt::listen()?),
                None => shell::run(&session),
            }
        })?
    }

    fn engine(&self, runtime: &tokio::runtime::Handle) -> Result<Engine, CliError> {
        let _context = runtime.enter();
        Ok(Engine {
            cluster: self.connect.cluster()?,
            decoder: Arc::new(self.decoding.decoder(&self.connect)?),
            registry: self.decoding.registry(&self.connect)?,
            runtime: runtime.clone(),
            allow_partial: self.allow_partial,
            time_zone: None,
            limits: None,
        })
    }

    /// Returns the statements to run, or `None` for the shell.
    fn script(&self) -> Result<Option<String>, CliError> {
        match (&self.sql, &self.file) {
            (Some(sql), _) => Ok(Some(sql.clone())),
            (None, Some(path)) if path != Path::new("-") => {
                text_file::read_text(path).map(Some).map_err(|error| CliError::file("read", path, &error))
            }
            (None, None) if io::stdin().is_terminal() => Ok(None),
            (None, _) => {
                let mut bytes = Vec::new();
                io::stdin().read_to_end(&mut bytes)?;
                Ok(Some(text_file::decoded(bytes)?))
            }
        }
    }
}

/// The engine and the options for all statements of a command.
struct Session<'a> {
    args: &'a Args,
    engine: Engine,
}

/// The end of a statement.
struct Ended {
    exit: Exit,
    /// Whether a signal or a closed output ends the script too.
    is_last: bool,
}

impl Session<'_> {
    /// Runs statements in order, and stops at the first error.
    fn run_script(&self, script: &str, interrupt: &Interrupt) -> Result<Exit, CliError> {
        let statements = split_script(script);
        if statements.is_empty() || statements.len() > 1 && self.is_continuous() {
            let message = format!("expected one statement, found {}", statements.len());
            return Err(CliError::usage(message).with_hint("a continuous query needs a command of its own"));
        }
        let mut exit = Exit::Done;
        for range in &statements {
            let line = script[..range.start].matches('\n').count() + 1;
            let locate =
                |error: CliError| if statements.len() > 1 { error.about(&format!("line {line}")) } else { error };
            let ended = self.run_statement(&script[range.clone()], interrupt).map_err(locate)?;

            exit = exit.or(ended.exit);
            if ended.is_last {
                break;
            }
        }
        Ok(exit)
    }

    fn is_continuous(&self) -> bool {
        self.args.follow || self.args.name.is_some()
    }

    fn run_statement(&self, statement: &str, interrupt: &Interrupt) -> Result<Ended, CliError> {
        let options = self.is_continuous().then(|| self.follow_options()).transpose()?;
        let control = Arc::new(Control::cancelled_by(interrupt.flag()));
        let mut printer = self.args.format.printer();
        printer.show_progress(&self.engine.runtime, &control);
        let result = match &options {
            Some(options) => self.engine.follow(statement, options, &control, &mut printer),
            None => self.engine.run(statement, &control, &mut printer),
        };

        let warned = std::mem::take(&mut printer.warned);
        let printed = printer.finish(result.is_ok());
        let count = printed.rows;
        print_warnings(&self.engine.decoder);

        let mut summary = match result {
            // A signal is the normal end of a continuous query.
            Err(SqlError::Cancelled) if self.is_continuous() => Summary::default(),
            Err(SqlError::Cancelled) => {
                check_output(printed)?;
                let scanned = plural(format::grouped(control.progress().records), "record");
                CliError::failed(format!("the query was interrupted after {}, from {scanned}", rows(count))).print();
                return Ok(Ended { exit: Exit::Partly, is_last: true });
            }
            result => result?,
        };
        let is_read = check_output(printed)?;

        summary.warnings.retain(|warning| !warned.contains(warning));
        let exit = self.report(&summary)?;
        let exit = if is_read || self.is_continuous() { exit } else { exit.or(closed_output()) };
        Ok(Ended { exit, is_last: !is_read })
    }

    fn follow_options(&self) -> Result<FollowOptions, CliError> {
        let Args { name, from_beginning, append, idle_timeout, connect, .. } = self.args;
        let producer = ProducerConfig::from_properties(&connect.settings()?.1)?;
        Ok(FollowOptions {
            name: name.clone(),
            from_beginning: *from_beginning,
            appends: *append,
            idle_timeout: *idle_timeout,
            producer,
        })
    }

    /// Prints the warnings and figures of a statement, and returns its exit code.
    fn report(&self, summary: &Summary) -> Result<Exit, CliError> {
        note::warnings(&summary.warnings);
        let scanned = format!(
            "scanned {} ({}) in {:.1}s",
            plural(format::grouped(summary.scanned_records), "record"),
            format::size(summary.scanned_bytes),
            summary.took_ms as f64 / 1000.0
        );
        if self.args.name.is_some() {
            note!("{scanned}, and wrote {}; the same command resumes", plural(format::grouped(summary.rows), "record"));
        } else if self.args.format.is_table() && summary.scanned_records > 0 {
            note!("{scanned}");
        }
        let mut reporter = Reporter::new(&Output::default());
        reporter.add_all("the result is partial:", &summary.shortfalls);
        reporter.finish()
    }
}

impl From<SqlError> for CliError {
    fn from(error: SqlError) -> CliError {
        let message = error.to_string();
        let hint = error.hint();
        let converted = match error {
            SqlError::Cluster(error) => return error.into(),
            SqlError::Registry(error) => return error.into(),
            SqlError::Unavailable(_) => CliError::failed(message)
                .with_exit(Exit::Unreachable)
                .with_hint("`logbus health` shows the cause; --allow-partial runs a query on the rest"),
            _ => CliError::failed(message),
        };
        hint.into_iter().fold(converted, CliError::with_hint)
    }
}
