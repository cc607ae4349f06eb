//! `logbus profiles import`.

use std::path::PathBuf;

use super::create::SaveOptions;
use crate::error::{CliError, Exit};
use crate::note;
use logbus_client::Properties;

/// Create a profile from a Java client properties file
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Properties file; it must set bootstrap.servers unless -b is given
    #[arg(value_name = "FILE.properties")]
    file: PathBuf,
    /// Profile name [default: the file name without its extension]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Bootstrap servers, as HOST:PORT[,HOST:PORT…]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…")]
    bootstrap: Option<String>,
    #[command(flatten)]
    limits: SaveOptions,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut properties =
            Properties::load(&self.file).map_err(|error| CliError::file("read", &self.file, &error))?;
        note::warn_about_properties(&self.file.display().to_string(), &properties);
        if let Some(bootstrap) = &self.bootstrap {
            properties.set("bootstrap.servers", bootstrap);
        }
        let stem = self.file.file_stem().map(|stem| stem.to_string_lossy().into_owned());
        let name = self.name.or(stem).unwrap_or_default();
        self.limits.save(&name, properties)
    }
}
