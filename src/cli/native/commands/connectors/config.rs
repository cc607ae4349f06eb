//! `logbus connect create`, `update` and `validate`.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::options::{Workers, read_input, wait_for};
use crate::actions::{Actions, ensure};
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::table::Table;
use logbus_actions::connectors::{CreateConnector, UpdateConnector, UpdateResult};
use logbus_actions::{Mode, preview_or_run};
use logbus_connect::{Change, ConnectError, Definition, InvalidKey, NAME_KEY};

/// The sources of a connector config.
#[derive(Debug, clap::Args)]
struct Input {
    /// Connector name [default: the name in the file]
    #[arg(value_name = "CONNECTOR")]
    name: Option<String>,
    /// File with the whole config, as Connect's JSON or as properties; - reads stdin
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Set a config key, overriding the file; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<(String, String)>,
}

/// Validate a config and create a connector
#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    input: Input,
    /// Only validate the config
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Output,
}

/// Change a connector's config; shows the diff unless --execute is given
#[derive(Debug, clap::Args)]
pub(crate) struct UpdateArgs {
    #[command(flatten)]
    input: Input,
    /// Remove a config key; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// Apply the change, which restarts the connector; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Output,
}

/// Validate a connector config without changing anything
#[derive(Debug, clap::Args)]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    input: Input,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Output,
}

fn parse_setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.trim().is_empty()).ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

fn load(path: &Path) -> Result<Definition, CliError> {
    let unreadable = |why: String| {
        CliError::failed(format!("cannot read {}: {why}", path.display()))
            .with_hint(r#"use {"name": …, "config": {…}}, a flat JSON object, or KEY=VALUE lines"#)
    };
    let definition = Definition::parse(&read_input(path)?).map_err(|error| unreadable(error.to_string()))?;
    if definition.config.is_empty() { Err(unreadable("it has no config keys".to_owned())) } else { Ok(definition) }
}

impl Input {
    /// Returns the file's config with the `--set` keys. The name on the command line is not applied.
    fn definition(&self) -> Result<Definition, CliError> {
        let mut definition = self.file.as_deref().map(load).transpose()?.unwrap_or_default();
        definition.config.extend(self.settings.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
        Ok(definition)
    }

    fn name(&self, definition: &Definition) -> Result<String, CliError> {
        let name = self.name.as_deref().or_else(|| definition.name()).map(|name| name.trim().to_owned());
        name.ok_or_else(|| {
            CliError::usage("the connector has no name").with_hint("give the name as the first argument")
        })
    }

    /// Returns the definition of a new connector, which must not be empty.
    fn new_definition(&self) -> Result<Definition, CliError> {
        if self.file.is_none() && self.settings.is_empty() {
            return Err(CliError::usage("no config given: use --file or --set"));
        }
        self.definition()
    }
}

impl CreateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "create", "connector", self.dry_run)?;
        let definition = self.input.new_definition()?;
        let name = self.input.name(&definition)?;
        let (context, connect_cluster) = self.workers.context()?;
        let action = CreateConnector { name: name.clone(), connect_cluster, definition };
        let (report, ()) = wait_for(preview_or_run(&context, action, Mode::run_unless(self.dry_run)))?;
        actions.report(&report)?;
        actions.all_succeeded("connector", [name.clone()]);
        if !self.dry_run {
            actions.print(&format!("next: {}", self.workers.suggest("connect describe", &name)))?;
        }
        actions.finish("remove --dry-run to create it")
    }
}

impl UpdateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "update", "connector", !self.execute)?;
        if self.input.file.is_none() && self.input.settings.is_empty() && self.unset.is_empty() {
            return Err(CliError::usage("no change given: use --file, --set or --unset"));
        }
        let definition = self.input.definition()?;
        let name = self.input.name(&definition)?;
        if let Some(other) = definition.name().filter(|other| other.trim() != name) {
            let error = CliError::usage(format!("the config is for connector {other}, not for {name}"));
            return Err(
                error.with_hint("a connector cannot be renamed; to use this config anyway, add --set name=NAME")
            );
        }
        let (context, connect_cluster) = self.workers.context()?;
        let set = definition.config;
        let replaces_all = self.input.file.is_some();
        let action = UpdateConnector { name: name.clone(), connect_cluster, set, unset: self.unset, replaces_all };
        let (report, UpdateResult { changes, unknown_keys }) =
            wait_for(ensure(&context, action, Mode::preview_unless(self.execute)))?;
        for key in unknown_keys {
            crate::note::warning(&logbus_model::Warning::unused(format!("{key} is not set")));
        }
        changes.iter().flat_map(diff_lines).try_for_each(|line| actions.print(&line))?;
        actions.report(&report)?;
        actions.all_succeeded("connector", [name]);
        actions.detail("changes", json!(changes));
        actions.finish(if changes.is_empty() { "there is no difference" } else { "add --execute to apply" })
    }
}

fn diff_lines(change: &Change) -> Vec<String> {
    let line = |sign, value: &Option<String>| value.as_ref().map(|value| format!("{sign} {}={value}", change.key));
    if change.before == change.after {
        return line('~', &change.after).into_iter().map(|line| line + "   (the secret changes)").collect();
    }
    line('-', &change.before).into_iter().chain(line('+', &change.after)).collect()
}

impl ValidateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut definition = self.input.new_definition()?;
        // Connect requires a name, but the flat JSON form leaves it to the URL.
        let name = self.input.name(&definition).unwrap_or_else(|_| "unnamed".to_owned());
        definition.config.insert(NAME_KEY.to_owned(), Some(name.clone()));
        let keys = wait_for(self.workers.client()?.validate(&definition.config))?;
        let names = || keys.iter().map(|key| key.key.clone()).collect();
        // For people, the error lists the invalid keys.
        let page = |_| if keys.is_empty() { "the config is valid\n".to_owned() } else { String::new() };
        self.output.show_pages("invalid-connector-keys", &keys, names, page, |_, _| table(&keys))?;
        require_valid(&name, keys).map(|()| Exit::Done)
    }
}

fn require_valid(name: &str, keys: Vec<InvalidKey>) -> Result<(), CliError> {
    if keys.is_empty() { Ok(()) } else { Err(ConnectError::InvalidConfig { name: name.to_owned(), keys }.into()) }
}

fn table(keys: &[InvalidKey]) -> Table {
    let mut table = Table::new(&["KEY", "ERROR"]);
    keys.iter().for_each(|key| table.row([key.key.clone(), key.errors.join("; ")]));
    table
}
