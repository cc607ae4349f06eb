//! `logbus profiles show`.

use std::collections::BTreeMap;

use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_client::{Guard, is_known_config, may_be_part_of_value};
use logbus_connect::{MASK, mask_inline};
use logbus_machine::profiles::{Profiles, is_secret};
use logbus_model::CollectRows as _;
use logbus_route::PROXY_CONFIG;

/// Show a profile's configuration, with secrets hidden
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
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
            None => super::in_effect(&profiles)?.or(profiles.current()?).ok_or_else(|| {
                CliError::failed("no profile is in use")
                    .with_hint("run `logbus profiles list` to see the available profiles")
            })?,
        };
        let properties = profiles.load(&name)?;
        let shown: BTreeMap<&str, String> = properties
            .iter()
            .filter(|(key, _)| *key != Guard::PROFILE)
            .map(|(key, value)| (if may_be_part_of_value(key, value) { MASK } else { key }, shown_value(key, value)))
            .to_map();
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

/// Masks the secrets in a value. An unknown config may be a misspelled password, or another client's.
pub(super) fn shown_value(key: &str, value: &str) -> String {
    if is_secret(key) || !is_known_config(key) || value.contains("PRIVATE KEY") {
        MASK.to_owned()
    } else {
        mask_inline(&without_proxy_password(key, value))
    }
}

/// Masks the password in a proxy's URL, whatever characters it has.
fn without_proxy_password(key: &str, value: &str) -> String {
    let Some((login, host)) = value.rsplit_once('@').filter(|_| key.ends_with(PROXY_CONFIG)) else {
        return value.to_owned();
    };
    let user_start = login.find("://").map_or(0, |at| at + 3);
    let password_start = login[user_start..].find(':').map_or(user_start, |at| user_start + at + 1);
    format!("{}{MASK}@{host}", &login[..password_start])
}
