//! `logbus schemas compatibility` and `mode`.

use clap::builder::PossibleValuesParser;
use serde_json::json;

use super::options::{Registry, wait_for};
use crate::actions::Actions;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_actions::schemas::{ChangeSetting, SettingValue};
use logbus_actions::{Mode, preview_or_run};
use logbus_registry::{Compatibility, Setting};

const MODES: [&str; 4] = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"];

/// Show or set the compatibility level
#[derive(Debug, clap::Args)]
pub(crate) struct CompatibilityArgs {
    /// Set this level
    #[arg(long, value_name = "LEVEL", ignore_case = true, conflicts_with = "unset", value_parser = PossibleValuesParser::new(Compatibility::NAMES))]
    pub(super) set: Option<String>,
    #[command(flatten)]
    pub(super) target: Target,
}

/// Show or set the mode, such as READONLY
#[derive(Debug, clap::Args)]
pub(crate) struct ModeArgs {
    /// Set this mode
    #[arg(long, value_name = "MODE", ignore_case = true, conflicts_with = "unset", value_parser = MODES)]
    pub(super) set: Option<String>,
    /// Set IMPORT even if there are schemas
    #[arg(long, requires = "set")]
    pub(super) force: bool,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Debug, clap::Args)]
pub(super) struct Target {
    /// Subject [default: the whole registry]
    subject: Option<String>,
    /// Remove the subject's own value, so that the global one applies
    #[arg(long, requires = "subject")]
    unset: bool,
    /// Show the change without applying it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

impl Target {
    pub(super) fn run(&self, setting: Setting, value: Option<String>, force: bool) -> Result<Exit, CliError> {
        let client = self.registry.client()?;
        let subject = self.subject.as_deref();
        let SettingValue { value: now, is_inherited } = wait_for(SettingValue::read(&client, setting, subject))?;
        if let Some(subject) = subject.filter(|_| is_inherited)
            && wait_for(client.version_numbers(subject, true))?.is_empty()
        {
            if Compatibility::NAMES.iter().chain(&MODES).any(|name| name.eq_ignore_ascii_case(subject)) {
                let error = CliError::usage(format!("subject {subject} does not exist"));
                return Err(error.with_hint(format!("to change the {setting}, use --set {subject}")));
            }
            note!("note: subject {subject} has no versions yet");
        }
        if value.is_none() && !self.unset {
            let document = json!({"subject": subject, "value": now, "is_inherited": is_inherited});
            let source = if is_inherited || subject.is_none() { "global" } else { "subject" };
            let table = |_, _| {
                let mut table = Table::new(&["SUBJECT", "VALUE", "SOURCE"]);
                table.row([subject.unwrap_or_default().to_owned(), now.clone(), source.to_owned()]);
                table
            };
            let page = |_| if is_inherited { format!("{now} (the global {setting})\n") } else { format!("{now}\n") };
            self.output.show_pages("schema-setting", &document, || vec![now.clone()], page, table)?;
            return Ok(Exit::Done);
        }
        let actions = Actions::new(&self.output, &format!("set {setting}"), "subject", self.dry_run)?;
        let value = value.map(|value| value.to_ascii_uppercase());
        let action = ChangeSetting { setting, subject: self.subject.clone(), value, force };
        let (report, ()) = wait_for(preview_or_run(&self.registry.context()?, action, Mode::run_unless(self.dry_run)))?;
        actions.finish_with(&report, "remove --dry-run to apply")
    }
}
