//! `logbus schemas register` and `check`.

use std::path::PathBuf;

use serde_json::json;

use super::options::{FileOptions, Registry, Version, wait_for};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_model::SuggestedCommand;
use logbus_registry::{Definition, RegisterOptions, RegistryClient, RegistryError, Setting};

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
pub struct RegisterArgs {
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
pub struct CheckArgs {
    /// Check against only this version [default: those that the compatibility level requires]
    #[arg(long, value_name = "VERSION")]
    version: Option<Version>,
    #[command(flatten)]
    candidate: Candidate,
}

/// Returns the reasons among a registry's messages. Confluent's format wraps them, and appends the whole old schema.
pub(crate) fn reasons(messages: &[String]) -> Vec<String> {
    let is_context = |message: &str| {
        ["{oldSchema", "{validateFields", "{compatibility"].iter().any(|start| message.starts_with(start))
    };
    let reason = |message: &String| {
        let description =
            message.split_once("description:").map(|(_, rest)| rest.split(", additionalInfo:").next().unwrap_or(rest));
        description
            .map_or(message.as_str(), |text| text.trim_start_matches(['\'', '"']).trim_end_matches(['}', '\'', '"']))
            .to_owned()
    };
    messages.iter().filter(|message| !is_context(message)).map(reason).collect()
}

impl Candidate {
    /// Returns the reasons why the subject would reject the schema, or `None` if the subject does not exist.
    fn check(
        &self,
        client: &RegistryClient,
        definition: &Definition,
        against: Option<i32>,
    ) -> Result<Option<Vec<String>>, CliError> {
        let verdict = wait_for(client.check(&self.subject, definition, against))?;
        if verdict.is_none() {
            wait_for(client.check_first_version(&self.subject, definition)).map_err(|error| {
                let error = error.about(&self.file.display().to_string());
                if error.has_hint() || !error.lines().iter().any(|line| line.contains("add a reference")) {
                    error
                } else {
                    error.with_hint("for a type from another subject, add --reference NAME=SUBJECT")
                }
            })?;
        }
        Ok(verdict.map(|verdict| match reasons(&verdict.messages) {
            _ if verdict.is_compatible => Vec::new(),
            reasons if reasons.is_empty() => vec!["the registry gave no reason".to_owned()],
            reasons => reasons,
        }))
    }

    fn incompatible(&self, client: &RegistryClient, reasons: Vec<String>) -> CliError {
        let level = wait_for(client.effective_setting(Setting::Compatibility, &self.subject));
        let level = level.map(|level| format!(" ({level})")).unwrap_or_default();
        let diff = SuggestedCommand::new("schemas diff").arg(&self.subject).option("-f", self.file.display());
        CliError::failed(format!("{} is incompatible with subject {}{level}", self.file.display(), self.subject))
            .with_details(reasons)
            .with_hint(format!("`{}` shows the changes", self.registry.suggest(diff)))
    }
}

impl RegisterArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let Candidate { subject, file, options, registry, output } = &self.candidate;
        let mut actions = Actions::new(output, "register", "subject", self.dry_run)?;
        let client = registry.client()?;
        let definition = options.read(file, &client)?;
        let lookup = || wait_for(client.lookup(subject, &definition, self.normalize));
        let (found, verb) = match lookup()? {
            Some(found) => (found, "already registered"),
            None => {
                if let Some(reasons) =
                    self.candidate.check(&client, &definition, None)?.filter(|reasons| !reasons.is_empty())
                {
                    return Err(self.candidate.incompatible(&client, reasons));
                }
                if self.dry_run {
                    actions.succeeded(subject, &format!("would register {} under {subject}", file.display()))?;
                    return actions.finish("remove --dry-run to register");
                }
                let id = wait_for(client.register(
                    subject,
                    &definition,
                    RegisterOptions { normalize: self.normalize, import_as: None },
                ))?;
                let gone =
                    || RegistryError::Invalid(format!("schema {id} was registered, but {subject} no longer has it"));
                (lookup()?.ok_or_else(gone)?, "registered")
            }
        };
        let kind = found.definition.schema_type;
        actions.succeeded(
            subject,
            &format!("{verb} as version {} of {subject} ({kind} schema {})", found.version, found.id),
        )?;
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
        let checked = self.candidate.check(&client, &definition, against.map(|found| found.version))?;
        let (exists, reasons) = (checked.is_some(), checked.unwrap_or_default());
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
        output.show_pages("schema_check", &document, || vec![subject.clone()], page, table)?;
        if reasons.is_empty() {
            return Ok(Exit::Done);
        }
        Err(self.candidate.incompatible(&client, reasons).with_exit(Exit::ConditionFails))
    }
}
