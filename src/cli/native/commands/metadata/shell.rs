//! `logbus metadata shell`.

use std::io::IsTerminal as _;
use std::path::PathBuf;

use serde_json::{Map, Value};

use crate::error::{CliError, Exit};
use crate::output::{Format, Output, print_out};
use logbus_cli_common::prompt::run_shell;
use logbus_cli_common::terminal::EscapingWriter;
use logbus_offline::history::read_tree;
use logbus_offline::metadata_tree::{Node, Reply, Shell, components};

/// Browse a metadata log or snapshot offline
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The directory __cluster_metadata-0, its parent, or a .log or .checkpoint file in it, written by logbus or Apache
    /// Kafka
    #[arg(short, long, value_name = "PATH")]
    snapshot: PathBuf,
    /// Run one command (ls, cat, find or tree) and exit; omit it for an interactive shell
    #[arg(value_name = "COMMAND")]
    command: Vec<String>,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let root = read_tree(&self.snapshot, env!("CARGO_PKG_VERSION"), "unknown").map_err(|e| {
            let hint =
                "--snapshot expects __cluster_metadata-0 in metadata.log.dir, or a .log or .checkpoint file in it";
            CliError::failed(e.to_string()).with_hint(hint)
        })?;
        match self.output.format {
            Format::Json | Format::Yaml => return self.document(&root),
            Format::Table | Format::Wide => {}
            _ => {
                return Err(CliError::usage("the metadata shell only supports text, json and yaml output")
                    .with_hint("leave out -o, or use -o json"));
            }
        }
        let mut shell = Shell::new(root, self.command.is_empty());
        if self.command.is_empty() {
            let prompt = if std::io::stdin().is_terminal() { ">> " } else { "" };
            let out = std::io::stdout();
            run_shell(&mut shell, prompt, &mut EscapingWriter::new(out.lock(), out.is_terminal()))?;
            return Ok(Exit::Done);
        }
        if let Some(failure) = shell.failure_of(&self.command) {
            return Err(CliError::failed(failure)
                .with_hint("the commands are ls, cat, find and tree; `find /` lists all paths"));
        }
        match shell.run(&self.command) {
            Reply::Text(text) => print_out(&text)?,
            Reply::Exit => {}
        }
        Ok(Exit::Done)
    }

    /// Prints the nodes selected by `tree` or `cat` as one document, keyed by path.
    fn document(&self, root: &Node) -> Result<Exit, CliError> {
        let paths = match self.command.split_first() {
            None => vec!["/".to_owned()],
            Some((name, paths)) if matches!(name.as_str(), "tree" | "cat") && !paths.is_empty() => paths.to_vec(),
            Some(_) => return Err(CliError::usage("-o json requires `tree PATH…` or `cat PATH…`")),
        };
        let mut found = Map::new();
        for path in &paths {
            let nodes = root.glob(&components(&[], path));
            if nodes.is_empty() {
                return Err(CliError::failed(format!("no such path: {path}")).with_hint("`find /` lists all paths"));
            }
            found.extend(nodes.into_iter().map(|(at, node)| (format!("/{}", at.join("/")), value(node))));
        }
        self.output.document("metadata", &Value::Object(found))?;
        Ok(Exit::Done)
    }
}

fn value(node: &Node) -> Value {
    match node {
        Node::File(text) => Value::String(text.clone()),
        Node::Directory(_) => {
            Value::Object(node.children().map(|(name, child)| (name.to_owned(), value(child))).collect())
        }
    }
}
