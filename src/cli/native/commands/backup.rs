//! `logbus backup`.

mod create;
mod list;
mod prune;
mod restore;
mod verify;

use std::fs::File;
use std::io::{self, IsTerminal as _};
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Subcommand;

use crate::error::{CliError, Exit};
use crate::progress::PercentBar;
use logbus_ops::OpsError;
use logbus_ops::topic_patterns::TopicSelection;
use logbus_transfer::backup::{Backup, BackupError, Location};

/// The `backup` subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Back up topics with their configs, group offsets, ACLs and schemas
    Create(create::Args),
    /// Show the contents of a backup
    List(list::Args),
    /// Check that a backup is intact and complete
    Verify(verify::Args),
    /// Restore a backup; shows the plan unless --execute is given
    Restore(restore::Args),
    /// Remove old records from a backup; shows the plan unless --execute is given
    Prune(prune::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Create(args) => args.run(),
            Verb::List(args) => args.run(),
            Verb::Verify(args) => args.run(),
            Verb::Restore(args) => args.run(),
            Verb::Prune(args) => args.run(),
        }
    }
}

/// The options that choose what to back up or restore.
#[derive(Debug, clap::Args)]
struct Contents {
    /// Only these topics, as names or patterns such as 'orders*' [default: all]
    #[arg(short, long = "topic", value_name = "PATTERN,…", value_delimiter = ',')]
    topics: Vec<String>,
    /// Leave out these topics
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Leave out group offsets
    #[arg(long)]
    no_groups: bool,
    /// Leave out ACLs
    #[arg(long)]
    no_acls: bool,
    /// Leave out schemas
    #[arg(long)]
    no_schemas: bool,
}

impl Contents {
    fn selection(&self) -> TopicSelection {
        TopicSelection { include: self.topics.clone(), exclude: self.exclude.clone() }
    }
}

/// The options for a backup in a bucket.
#[derive(Debug, clap::Args)]
struct BucketArgs {
    /// Timeout of one request to a bucket, including its retries
    #[arg(long, value_name = "TIME", default_value = "1m", value_parser = crate::display::parse_duration)]
    bucket_timeout: Duration,
}

impl BucketArgs {
    /// Returns the location of a URL, or `None` for a path.
    fn url(&self, path: &Path) -> Result<Option<Location>, CliError> {
        Ok(Location::from_url(path, self.bucket_timeout)?)
    }

    /// Returns the location of a URL or a directory.
    fn location(&self, path: &Path) -> Result<Location, CliError> {
        Ok(self.url(path)?.unwrap_or_else(|| Location::directory(path)))
    }
}

/// The argument that names an existing backup.
#[derive(Debug, clap::Args)]
struct Source {
    /// Backup directory, URL such as s3://BUCKET/PATH, file that holds a stream, or `-` for stdin
    #[arg(value_name = "PATH")]
    path: PathBuf,
    #[command(flatten)]
    bucket: BucketArgs,
}

impl Source {
    /// Opens a stream, or a directory or a bucket with `open_at`. To read a pipe more than once, pass a directory for a
    /// temporary copy.
    fn open(
        &self,
        open_at: fn(&Location) -> Result<Backup, OpsError>,
        spool: Option<&Path>,
    ) -> Result<Backup, CliError> {
        let is_directory = self.path != Path::new("-") && self.path.is_dir();
        if let Some(location) =
            self.bucket.url(&self.path)?.or_else(|| is_directory.then(|| Location::directory(&self.path)))
        {
            return Ok(open_at(&location)?);
        }
        let bar = PercentBar::new("reading");
        let on_progress = &mut |done, total| bar.show(done, total);
        if self.path != Path::new("-") {
            return Ok(Backup::open(&self.path, spool, on_progress)?);
        }
        if io::stdin().is_terminal() {
            return Err(CliError::usage("stdin is a terminal: pipe a backup into the command, or pass its path"));
        }
        let stdin = File::from(io::stdin().as_fd().try_clone_to_owned()?);
        Ok(Backup::from_stream("stdin".to_owned(), stdin, spool, on_progress)?)
    }
}

impl From<BackupError> for CliError {
    fn from(error: BackupError) -> CliError {
        match error {
            BackupError::Ops(error) => error.into(),
            BackupError::Registry(error) => error.into(),
        }
    }
}

/// Formats the number of ACLs or subjects, which a backup may not include at all.
fn count_if_included(count: Option<usize>, noun: &str) -> String {
    count.map_or_else(|| format!("no {noun}s"), |count| logbus_model::plural(count, noun))
}
