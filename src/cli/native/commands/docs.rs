//! `logbus completions` and `logbus man`. The output is generated from the command definition and committed under
//! `completions/` and `man/`.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use clap::Arg;
use clap::builder::Resettable;

use super::complete::scripts::{Shell, script};
use crate::app::command;
use crate::error::{CliError, Exit};
use crate::output::print_out;

/// Print a shell completion script
#[derive(Debug, clap::Args)]
pub(crate) struct CompletionsArgs {
    /// Shell to generate the script for
    shell: Shell,
}

/// Print or write man pages
#[derive(Debug, clap::Args)]
pub(crate) struct ManArgs {
    /// Command to document, such as `topics create` [default: the overview page]
    #[arg(value_name = "COMMAND")]
    words: Vec<String>,
    /// Write all pages to this directory
    #[arg(long, value_name = "DIR", conflicts_with = "words")]
    dir: Option<PathBuf>,
}

impl CompletionsArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        print_out(&script(self.shell))?;
        Ok(Exit::Done)
    }
}

impl ManArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let pages = pages()?;
        if let Some(dir) = &self.dir {
            std::fs::create_dir_all(dir).map_err(|e| CliError::file("create", dir, &e))?;
            for (name, text) in &pages {
                let file = dir.join(name);
                std::fs::write(&file, text).map_err(|e| CliError::file("write", &file, &e))?;
            }
            note!("wrote {} pages to {}", pages.len(), dir.display());
            return Ok(Exit::Done);
        }
        let name = std::iter::once("logbus").chain(self.words.iter().map(String::as_str)).collect::<Vec<_>>().join("-");
        match pages.into_iter().find(|(file, _)| *file == format!("{name}.1")) {
            Some((_, text)) => print_out(&text)?,
            None => {
                let words = self.words.join(" ");
                return Err(CliError::usage(format!("unknown command `{words}`")).with_hint("logbus --help"));
            }
        }
        Ok(Exit::Done)
    }
}

/// Returns the file name and text of every man page, one per subcommand.
fn pages() -> Result<Vec<(String, String)>, CliError> {
    let mut root = command().disable_help_subcommand(true);
    root.build();
    let mut pages = Vec::new();
    collect(&root, "logbus", &mut pages)?;
    Ok(pages)
}

fn collect(command: &clap::Command, name: &str, pages: &mut Vec<(String, String)>) -> Result<(), CliError> {
    let mut out = Vec::new();
    let title: &'static str = name.to_owned().leak();
    // clap's long text says that `-h` is shorter than `--help`, but both print the same.
    let with_plain_help =
        |arg: Arg| if arg.get_id() == "help" { arg.help("Print help").long_help(Resettable::Reset) } else { arg };
    let page =
        clap_mangen::Man::new(command.clone().name(title).mut_args(with_plain_help)).title(title).manual("logbus");
    page.render(&mut out)?;
    out.flush()?;
    pages.push((format!("{name}.1"), space_alternatives(&String::from_utf8_lossy(&out))));
    for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
        collect(sub, &format!("{name}-{}", sub.get_name()), pages)?;
    }
    Ok(())
}

/// Puts spaces around the bars of `<--a|--b>`, because troff cannot fill a line with a part of one word.
fn space_alternatives(page: &str) -> String {
    let space = |word: &str| if word.starts_with(r"<\fB") { word.replace('|', " | ") } else { word.to_owned() };
    Vec::from_iter(page.split(' ').map(space)).join(" ")
}

/// Returns the path and text of every generated file in the repository: completions and man pages.
///
/// # Errors
/// Fails if a page cannot be rendered.
pub fn generated() -> Result<Vec<(PathBuf, String)>, CliError> {
    let shells = [(Shell::Bash, "logbus.bash"), (Shell::Zsh, "_logbus"), (Shell::Fish, "logbus.fish")];
    let mut files: Vec<(PathBuf, String)> =
        shells.iter().map(|(shell, file)| (Path::new("completions").join(file), script(*shell))).collect();
    files.extend(pages()?.into_iter().map(|(file, text)| (Path::new("man/man1").join(file), text)));
    Ok(files)
}
