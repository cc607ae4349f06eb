//! `logbus profiles list`.

use serde::Serialize;

use super::show::shown_value;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::table::Table;
use logbus_client::Guard;
use logbus_machine::profiles::Profiles;
use logbus_route::{ADDRESS_MAP_CONFIG, PROXY_CONFIG, SSH_CONFIG};

/// List profiles, and mark the one in effect
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    output: Listing,
}

#[derive(Debug, Serialize)]
struct Row {
    name: String,
    bootstrap: String,
    security: String,
    read_only: bool,
    protect: String,
    /// Whether `profiles use` has selected it.
    current: bool,
    /// Whether it applies, given the environment.
    in_use: bool,
    ssh: String,
    proxy: String,
    address_map: String,
}

impl Row {
    fn route(&self) -> String {
        let parts = [("ssh", &self.ssh), ("proxy", &self.proxy), ("maps", &self.address_map)];
        let given = parts.iter().filter(|(_, value)| !value.is_empty());
        given.map(|(kind, value)| format!("{kind} {value}")).collect::<Vec<_>>().join(", ")
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let profiles = Profiles::of_user()?;
        let current = profiles.current()?;
        let in_effect = super::in_effect(&profiles)?;
        let mut rows = Vec::new();
        for name in profiles.names()? {
            let properties = profiles.load(&name)?;
            let get = |key: &str| properties.get(key).unwrap_or_default().to_owned();
            rows.push(Row {
                bootstrap: get("bootstrap.servers"),
                security: properties.get("security.protocol").unwrap_or("PLAINTEXT").to_owned(),
                read_only: get(Guard::READ_ONLY).eq_ignore_ascii_case("true"),
                protect: get(Guard::PROTECT),
                current: current.as_deref() == Some(&name),
                in_use: in_effect.as_deref() == Some(&name),
                ssh: get(SSH_CONFIG),
                proxy: shown_value(PROXY_CONFIG, &get(PROXY_CONFIG)),
                address_map: get(ADDRESS_MAP_CONFIG),
                name,
            });
        }
        let names = || rows.iter().map(|row| row.name.clone()).collect();
        self.output.show("profiles", &rows, names, |_, _| {
            let mut table = Table::new(&["PROFILE", "BROKERS", "SECURITY", "LIMITS", "IN USE", "ROUTE"]);
            for row in &rows {
                let mut limits: Vec<String> = Vec::new();
                limits.extend(row.read_only.then(|| "read-only".to_owned()));
                limits.extend((!row.protect.is_empty()).then(|| format!("protects {}", row.protect)));
                let in_use = if row.in_use { "yes" } else { "" };
                let cells: [&str; 6] =
                    [&row.name, &row.bootstrap, &row.security, &limits.join(", "), in_use, &row.route()];
                table.row(cells.map(str::to_owned));
            }
            table
        })?;
        if let Some(variable) = super::overriding_variable().filter(|_| current.is_some() && current != in_effect) {
            note!("note: {variable} takes the place of the default profile {}", current.unwrap_or_default());
        }
        Ok(Exit::Done)
    }
}
