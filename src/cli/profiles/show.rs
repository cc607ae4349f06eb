//! `logbus profiles show`.

use std::collections::BTreeMap;

use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_client::Guard;
use logbus_connect::{MASK, mask_inline};
use logbus_machine::profiles::{Profiles, is_secret};

/// Show a profile's configuration, with secrets hidden
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Profile to show [default: the profile in use]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let profiles = Profiles::of_user()?;
        let name = match self.name {
            Some(name) => name,
            None => profiles.current()?.ok_or_else(|| {
                CliError::failed("no profile is in use")
                    .with_hint("run `logbus profiles list` to see the available profiles")
            })?,
        };
        let properties = profiles.load(&name)?;
        let shown: BTreeMap<&str, String> = properties
            .iter()
            .filter(|(key, _)| *key != Guard::PROFILE)
            .map(|(key, value)| (key, if is_secret(key) { MASK.to_owned() } else { mask_inline(value) }))
            .collect();
        let names = || shown.keys().map(|key| (*key).to_owned()).collect();
        self.output.show("profile", &shown, names, |_, _| {
            let mut table = Table::new(&["SETTING", "VALUE"]);
            for (key, value) in &shown {
                table.row([(*key).to_owned(), value.clone()]);
            }
            table
        })?;
        Ok(Exit::Done)
    }
}
