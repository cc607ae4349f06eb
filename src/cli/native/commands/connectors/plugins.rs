//! `logbus connect plugins`.

use super::options::{Workers, wait_for};
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_connect::{ConnectError, Plugin, PluginKey};

/// List the installed plugins, or the config keys of one
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Plugin whose config keys to list; the package may be omitted
    #[arg(value_name = "CLASS")]
    class: Option<String>,
    /// Also list converters, transformations and predicates
    #[arg(long, conflicts_with = "class")]
    all: bool,
    #[command(flatten)]
    workers: Workers,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.workers.client()?;
        let Some(class) = &self.class else {
            let plugins = wait_for(client.plugins(self.all))?;
            let names = || plugins.iter().map(|plugin| plugin.class.clone()).collect();
            self.output.show("connector-plugins", &plugins, names, |_, _| plugin_table(&plugins))?;
            return Ok(Exit::Done);
        };
        let keys = wait_for(async {
            client.plugin_keys(class).await.map_err(|error| match error {
                ConnectError::Refused { status: 404, .. } => {
                    CliError::from(error).with_hint("`logbus connect plugins --all` lists the installed plugins")
                }
                error => error.into(),
            })
        })?;
        let names = || keys.iter().map(|key| key.name.clone()).collect();
        self.output.show("connector-plugin-keys", &keys, names, |wide, _| key_table(&keys, wide))?;
        Ok(Exit::Done)
    }
}

fn plugin_table(plugins: &[Plugin]) -> Table {
    let mut table = Table::new(&["CLASS", "TYPE", "VERSION"]);
    for plugin in plugins {
        table.row([plugin.class.clone(), plugin.kind.clone(), plugin.version.clone().unwrap_or_default()]);
    }
    table
}

fn key_table(keys: &[PluginKey], wide: bool) -> Table {
    let mut table = Table::new(&["KEY", "TYPE", "REQUIRED", "DEFAULT", "DESCRIPTION"]);
    for key in keys {
        let description: Vec<&str> = key.documentation.iter().flat_map(|text| text.split_whitespace()).collect();
        table.row([
            key.name.clone(),
            key.kind.to_lowercase(),
            if key.required { "yes" } else { "no" }.to_owned(),
            key.default_value.clone().unwrap_or_default(),
            description.join(" "),
        ]);
    }
    if wide { table } else { table.with_columns(&[0, 1, 2, 3]) }
}
