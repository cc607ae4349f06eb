//! Switches `top` to the next profile. It starts again, so that no setting, tunnel or sample follows it there.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::OnceLock;

use crate::error::CliError;
use logbus_machine::profiles::Profiles;
use logbus_platform::permissions::{Readers, set_readers};
use logbus_settings::Color;

/// The variables that name a service of the first cluster.
const SERVICE_VARIABLES: [&str; 2] = ["LOGBUS_CONNECT_URL", "LOGBUS_SCHEMA_REGISTRY"];

/// The profile that `top` shows, and the one that the user has selected.
#[derive(Default)]
pub(super) struct ProfileSwitch {
    pub(super) current: Option<String>,
    pub(super) color: Option<Color>,
    is_recording: bool,
    next: OnceLock<String>,
}

impl ProfileSwitch {
    pub(super) fn new(current: Option<String>, color: Option<Color>, is_recording: bool) -> ProfileSwitch {
        ProfileSwitch { current, color, is_recording, next: OnceLock::new() }
    }

    /// Selects the next profile in alphabetical order, or returns why there is none.
    pub(super) fn select_next(&self) -> Result<(), String> {
        if self.is_recording {
            return Err("a recording has only one cluster".to_owned());
        }
        let mut names = Profiles::of_user().and_then(|all| all.names()).map_err(|error| error.to_string())?;
        names.retain(|name| Some(name) != self.current.as_ref());
        let next = names.iter().find(|name| Some(*name) > self.current.as_ref()).or(names.first());
        let next = next.ok_or("there is no other profile: `logbus profiles create` adds one")?;
        self.next.get_or_init(|| next.clone());
        Ok(())
    }

    /// Replaces this process with `top` on the selected profile, if there is one.
    pub(super) fn restart(&self, options: &[String]) -> Result<(), CliError> {
        let Some(next) = self.next.get() else { return Ok(()) };
        let mut top = Command::new(logbus_platform::process::executable()?);
        top.arg0("logbus").arg("top").arg(format!("--profile={next}")).args(options);
        // The new process takes the umask that it starts with for the user's.
        set_readers(Readers::UsersChoice);
        let error = SERVICE_VARIABLES.iter().fold(&mut top, Command::env_remove).exec();
        Err(CliError::failed(format!("cannot start top on profile {next}: {error}")))
    }
}
