//! `logbus schemas export` and `import`.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::options::{Registry, wait_for};
use crate::actions::{Actions, ensure};
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::{Output, print_out};
use crate::reporter::Reporter;
use logbus_actions::Mode;
use logbus_actions::schemas::ImportSchemas;
use logbus_cli_common::terminal::cell;
use logbus_client::text_file::decoded;
use logbus_model::{Warning, plural};
use logbus_registry::backup::{self, Backup};

const MAX_FILE_BYTES: u64 = 1 << 30;

/// Write subjects with all versions and IDs to a file
#[derive(Debug, clap::Args)]
pub(crate) struct ExportArgs {
    /// Subjects to export, with those that they refer to [default: all]
    #[arg(value_name = "SUBJECT")]
    subjects: Vec<String>,
    /// Output file, or `-` for stdout
    #[arg(long, value_name = "FILE", default_value = "-")]
    out: PathBuf,
    #[command(flatten)]
    registry: Registry,
}

/// Import an export with its IDs; shows it unless --execute is given
#[derive(Debug, clap::Args)]
pub(crate) struct ImportArgs {
    /// File that `logbus schemas export` wrote, or `-` for stdin
    #[arg(short, long, value_name = "FILE")]
    file: PathBuf,
    /// Apply the changes; without this flag, only show them
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the changes (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    registry: Registry,
    #[command(flatten)]
    output: Output,
}

fn warn_of_unparsable(backup: &Backup) {
    let versions = backup.unparsable();
    if !versions.is_empty() {
        let listed: String = versions.iter().map(|version| format!("\n  {}", cell(version))).collect();
        let count = plural(versions.len(), "version");
        note::warning(&Warning::observation(format!("logbus cannot parse {count}:{listed}")));
        note!("logbus serves such schemas, but cannot decode with them or check compatibility");
    }
}

impl ExportArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let client = self.registry.client()?;
        let mut shortfalls = Vec::new();
        let subjects = if self.subjects.is_empty() {
            wait_for(client.list_subjects(true))?.report_to(&mut shortfalls)
        } else {
            self.subjects
        };
        let backup = wait_for(backup::export(&client, subjects))?;

        let json = serde_json::to_string_pretty(&backup).map_err(|error| CliError::failed(error.to_string()))? + "\n";
        if self.out == Path::new("-") {
            print_out(&json)?;
        } else {
            logbus_platform::permissions::write_private(&self.out, json)
                .map_err(|error| CliError::file("write", &self.out, &error))?;
        }

        warn_of_unparsable(&backup);
        let versions: usize = backup.subjects.values().map(|subject| subject.versions.len()).sum();
        note!("exported {} with {}", plural(backup.subjects.len(), "subject"), plural(versions, "version"));

        let mut reporter = Reporter::new(&Output::default());
        reporter.add_all("the export may be incomplete", &shortfalls);
        reporter.finish()
    }
}

impl ImportArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "import", "subject", !self.execute)?;
        let text = self.read().map_err(|error| CliError::file("read", &self.file, &error))?;
        let backup =
            Backup::parse(&text).map_err(|error| CliError::from(error).about(&self.file.display().to_string()))?;
        warn_of_unparsable(&backup);
        let (report, ()) =
            wait_for(ensure(&self.registry.context()?, ImportSchemas(backup), Mode::preview_unless(self.execute)))?;
        actions.finish_with(
            &report,
            if report.has_changes { "add --execute to import" } else { "there is nothing to import" },
        )
    }

    fn read(&self) -> std::io::Result<String> {
        let input: Box<dyn std::io::Read> = if self.file == Path::new("-") {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(&self.file)?)
        };
        let mut bytes = Vec::new();
        input.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(std::io::Error::other("it is larger than 1 GiB; export the subjects in parts"));
        }
        decoded(bytes)
    }
}
