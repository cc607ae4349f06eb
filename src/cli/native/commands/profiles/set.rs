//! `logbus profiles set`.

use super::save::Fields;
use crate::error::{CliError, Exit};
use crate::output::print_out;
use logbus_client_files::Draft;
use logbus_machine::profiles::Profiles;
use logbus_settings::add_guards;

/// Change some settings of a profile, and keep the others
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus profiles set prod --set sasl.password=NEW-PASSWORD
  logbus profiles set prod --schema-registry https://registry:8081 --read-only")]
pub(crate) struct Args {
    /// Profile to change
    #[arg(value_name = "NAME")]
    name: String,
    /// Bootstrap servers, as HOST:PORT[,HOST:PORT…]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…")]
    bootstrap: Option<String>,
    /// Remove a setting that `logbus profiles show` lists; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    fields: Fields,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let name = &self.name;
        let profiles = Profiles::of_user()?;
        let old = profiles.load(name)?;
        let mut kept = old.clone();
        for key in &self.unset {
            if old.get(key).is_none() {
                let hint = format!("`logbus profiles show {name}` lists its settings");
                return Err(CliError::failed(format!("profile {name} has no {key}")).with_hint(hint));
            }
            kept.remove(key);
        }
        let source = format!("profile {name}");
        let mut properties = self.fields.add_to(Draft::of_translated(kept), &source, self.bootstrap.as_deref())?;
        if let [guard, ..] = add_guards(&mut properties, &old)[..] {
            let error = CliError::failed(format!("{guard} is a guard, which `profiles set` cannot lift"));
            return Err(error.with_hint("delete the profile, and create it again"));
        }
        super::save::validate(&properties)?;
        profiles.save(name, &properties, true)?;
        print_out(&format!("saved profile {name}\n"))?;
        Ok(Exit::Done)
    }
}
