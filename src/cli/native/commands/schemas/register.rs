//! `logbus schemas register` and `check`.

use std::path::PathBuf;

use serde_json::json;

use super::options::{FileOptions, Registry, Version, wait_for};
use crate::actions::{Actions, ensure};
use crate::connection::block_on;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_actions::Mode;
use logbus_actions::schemas::{RegisterSchema, incompatible};
use logbus_cli_common::terminal::cell;
use logbus_registry::check::rejections;

/// The options of both commands.
#[derive(Debug, clap::Args)]
struct Candidate {
    /// Subject, such as orders-value
    subject: String,
    /// Schema file, or `-` for stdin
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    options: FileOptions,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

/// Register a schema as a subject's next version
#[derive(Debug, clap::Args)]
pub(crate) struct RegisterArgs {
    /// Normalize the schema first, so that the order of its properties makes no new version
    #[arg(long)]
    normalize: bool,
    /// Check the schema without registering it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    candidate: Candidate,
}

/// Check that a schema is compatible (exit code 5 if it is not)
#[derive(Debug, clap::Args)]
#[command(disable_version_flag = true)]
pub(crate) struct CheckArgs {
    /// Check against only this version [default: those that the compatibility level requires]
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    #[command(flatten)]
    candidate: Candidate,
}

impl Candidate {
    /// Names the file in a refusal. The errors that concern the connection have a hint.
    fn explain(&self, error: CliError) -> CliError {
        if error.has_hint() { error } else { error.about(&self.file.display().to_string()) }
    }
}

impl RegisterArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let Candidate { subject, file, options, registry, output } = &self.candidate;
        let mut actions = Actions::new(output, "register", "subject", self.dry_run)?;
        let context = registry.context()?;
        let definition = options.definition(file)?;
        let file = file.display().to_string();
        let action = RegisterSchema { subject: subject.clone(), definition, file, normalize: self.normalize };
        let (report, found) = wait_for(ensure(&context, action, Mode::run_unless(self.dry_run)))
            .map_err(|error| self.candidate.explain(error))?;
        actions.report(&report)?;
        actions.all_succeeded("subject", [subject.clone()]);
        let Some(found) = found else { return actions.finish("remove --dry-run to register") };
        actions.detail("version", found.version.into());
        actions.detail("id", found.id.into());
        actions.finish("the subject has this schema")
    }
}

impl CheckArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let Candidate { subject, file, options, registry, output } = &self.candidate;
        let client = registry.client()?;
        let definition = options.read(file, &client)?;
        let against = self.version.map(|version| wait_for(client.version(subject, version.0))).transpose()?;
        let checked = wait_for(rejections(&client, subject, &definition, against.map(|found| found.version)))
            .map_err(|error| self.candidate.explain(error))?;
        let exists = checked.is_some();
        let reasons = checked.unwrap_or_default();
        let document =
            json!({"subject": subject, "exists": exists, "is_compatible": reasons.is_empty(), "messages": reasons});
        let page = |_| match (exists, reasons.is_empty()) {
            (false, _) => format!("{} is valid, and would be the first version of {}\n", file.display(), cell(subject)),
            (true, true) => format!("{} is compatible with subject {}\n", file.display(), cell(subject)),
            (true, false) => String::new(),
        };
        let table = |_, _| {
            let mut table = Table::new(&["SUBJECT", "REASON"]);
            reasons.iter().for_each(|reason| table.row([subject.clone(), reason.clone()]));
            table
        };
        output.show_pages("schema-check", &document, || vec![subject.clone()], page, table)?;
        if reasons.is_empty() {
            return Ok(Exit::Done);
        }
        let error = block_on(incompatible(&registry.context()?, subject, &file.display().to_string(), reasons))?;
        Err(CliError::from(error).with_exit(Exit::ConditionFails))
    }
}
