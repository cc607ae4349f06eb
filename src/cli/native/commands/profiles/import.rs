//! `logbus profiles import`.

use std::path::PathBuf;

use super::save::SaveOptions;
use crate::client_file;
use crate::error::{CliError, Exit};
use logbus_client_files::Entry;
use logbus_model::shell_word;

/// Create profiles from a file of the Java client, librdkafka, kcat, rpk, kaf or kafkactl
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File to import; each of its profiles, clusters or contexts becomes a profile
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Import only this profile, cluster or context of the file; may be repeated
    #[arg(long, value_name = "NAME")]
    only: Vec<String>,
    /// Profile name [default: the name in the file, or else the file name without its extension]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Bootstrap servers, as HOST:PORT[,HOST:PORT…] [default: those in the file]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…")]
    bootstrap: Option<String>,
    #[command(flatten)]
    options: SaveOptions,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let entries = self.selected_entries()?;
        let names: Vec<String> = entries.iter().map(|entry| self.profile_name(entry)).collect();
        // File names may be case-insensitive.
        let is_repeated = |name: &&String| names.iter().filter(|other| other.eq_ignore_ascii_case(name)).count() > 1;
        if let Some(name) = names.iter().find(is_repeated) {
            let message = format!("{}: two clusters would be saved as profile {name}", self.file.display());
            return Err(CliError::failed(message).with_hint("rename one, or import each with --only and --name"));
        }
        let mut failed = 0;
        for (entry, name) in entries.into_iter().zip(&names) {
            match self.import(entry, name) {
                Ok(()) => {}
                Err(error) if names.len() == 1 => return Err(error),
                Err(error) => {
                    failed += 1;
                    error.print();
                }
            }
        }
        Ok(super::exit_after(failed, names.len()))
    }

    fn selected_entries(&self) -> Result<Vec<Entry>, CliError> {
        let file = self.file.display();
        let mut entries =
            logbus_client_files::entries(&self.file).map_err(|error| client_file::file_error(&self.file, error))?;
        let names: Vec<String> = entries.iter().filter_map(|entry| entry.name.clone()).collect();
        let choices = format!("use --only with one of: {}", names.join(", "));
        if let Some(missing) = self.only.iter().find(|name| !names.contains(name)) {
            let hint = if names.is_empty() { "remove --only: the file has no named clusters" } else { &choices };
            return Err(CliError::usage(format!("{file} has no cluster named {missing}")).with_hint(hint));
        }
        entries
            .retain(|entry| self.only.is_empty() || entry.name.as_ref().is_some_and(|name| self.only.contains(name)));
        let own = [("--name", self.name.is_some()), ("--bootstrap-server", self.bootstrap.is_some())];
        let mut for_one = own.into_iter().chain(self.options.for_one_cluster()).filter(|(_, is_given)| *is_given);
        match for_one.next() {
            Some((option, _)) if entries.len() > 1 => {
                let message = format!("{option} applies to one cluster, but {} are selected in {file}", entries.len());
                Err(CliError::usage(message).with_hint(choices))
            }
            _ => Ok(entries),
        }
    }

    fn profile_name(&self, entry: &Entry) -> String {
        let stem = || self.file.file_stem().map(|stem| stem.to_string_lossy().into_owned());
        self.name.clone().or_else(|| entry.name.as_deref().map(valid_name)).or_else(stem).unwrap_or_default()
    }

    fn import(&self, entry: Entry, name: &str) -> Result<(), CliError> {
        let file = self.file.display();
        let source = entry.name.as_ref().map_or_else(|| file.to_string(), |cluster| format!("{cluster} in {file}"));
        let draft = entry.draft.map_err(|problem| client_file::invalid(&source, problem))?;
        if let Some(cluster) = entry.name.as_ref().filter(|_| name.is_empty()) {
            let hint = format!("import it with --only {} --name NAME", shell_word(cluster));
            return Err(
                CliError::failed(format!("{source}: a profile's name needs ASCII letters or digits")).with_hint(hint)
            );
        }
        let saved = self.options.save(name, &source, draft, self.bootstrap.as_deref());
        saved.map_err(|error| if entry.name.is_some() { error.about(&source) } else { error })
    }
}

/// Replaces the characters that a profile's name cannot have.
fn valid_name(name: &str) -> String {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric() && !matches!(c, '.' | '_' | '-'));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-").trim_start_matches('.').to_owned()
}
