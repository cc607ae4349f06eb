//! The interactive SQL shell, with history and completion.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{CompletionType, Config, Context, Editor, Helper};

use super::Session;
use crate::error::{CliError, Exit};
use logbus_cli_common::interrupt::{Interrupt, Signal};
use logbus_model::{SortRows as _, Warning};
use logbus_sql::tokens::{Kind, quote_name, quote_name_if_needed, tokenize};
use logbus_sql::{Engine, ResultColumn, RowSink, SqlError, Value};

const MAX_HISTORY: usize = 1_000;
const KEYWORDS: &[&str] =
    &["SELECT", "FROM", "WHERE", "GROUP BY", "HAVING", "ORDER BY", "LIMIT", "JOIN", "DESCRIBE", "EXPLAIN", "SHOW"];
const FUNCTIONS: &[&str] = &[
    "latest('",
    "tumble('",
    "topic('",
    "ago('",
    "epoch_ms('",
    "iso_time(",
    "brokers()",
    "topics()",
    "partitions()",
    "groups()",
    "configs()",
];
const HELP: &str = "\
SHOW TOPICS;              list the topics
DESCRIBE orders;          list a topic's columns
SELECT … FROM orders;     run a query in SQLite's dialect
EXPLAIN SELECT …;         show the ranges that a query would fetch
Tab completes topics and columns, Ctrl-C cancels a query, and Ctrl-D exits.";

/// Reads and runs statements until the end of the input.
pub(super) fn run(session: &Session<'_>) -> Result<Exit, CliError> {
    let names = Names {
        engine: &session.engine,
        topics: first_column(&session.engine, "SHOW TOPICS")?,
        columns: RefCell::default(),
    };
    let config = Config::builder().completion_type(CompletionType::List).max_history_size(MAX_HISTORY);
    let mut editor = config
        .and_then(|config| Editor::<Names<'_>, DefaultHistory>::with_config(config.build()))
        .map_err(io::Error::other)?;
    editor.set_helper(Some(names));
    let mut history_file = history_path();
    let history = history_file.as_ref().and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
    for entry in history.lines().filter_map(|line| serde_json::from_str::<String>(line).ok()) {
        editor.add_history_entry(entry).map_err(io::Error::other)?;
    }
    note!("End each statement with a semicolon. Type help for help, or Ctrl-D to exit.");
    loop {
        let input = match without_handler(session, || editor.readline("sql> "))? {
            Ok(input) => input,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => return Ok(Exit::Done),
            Err(error) => return Err(io::Error::other(error).into()),
        };
        if editor.add_history_entry(&input).map_err(io::Error::other)?
            && let Some(Err(error)) = history_file.as_deref().map(|path| append_history(path, &input))
        {
            let path = history_file.take().unwrap_or_default();
            let text = format!("cannot save the history in {}: {error}", path.display());
            crate::note::warning(&Warning::convenience(text));
        }
        match shell_command(&input) {
            Some("help") => note!("{HELP}"),
            Some("") => {}
            Some(_) => return Ok(Exit::Done),
            None => {
                let interrupt = Interrupt::listen()?;
                drop(session.run_script(&input, &interrupt).inspect_err(CliError::print));
                if interrupt.signal().is_some_and(|signal| signal != Signal::Interrupt) {
                    return Ok(Exit::Partly);
                }
            }
        }
    }
}

/// Lets a signal end the process during a wait. Once a statement has listened for signals, they no longer do.
fn without_handler<T>(session: &Session<'_>, wait: impl FnOnce() -> T) -> io::Result<T> {
    let interrupt = Interrupt::listen()?;
    let exit = logbus_tasks::spawn_on(&session.engine.runtime, async move {
        let signal = interrupt.wait().await;
        std::process::exit(signal.exit_code().into())
    });

    let result = wait();
    exit.abort();
    Ok(result)
}

/// Returns the input if it is for the shell itself.
fn shell_command(input: &str) -> Option<&'static str> {
    let word = input.trim().trim_end_matches(';');
    ["", "help", "exit", "quit"].into_iter().find(|command| command.eq_ignore_ascii_case(word))
}

fn history_path() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let state = variable("XDG_STATE_HOME").or_else(|| Some(variable("HOME")?.join(".local/state")))?;
    Some(state.join("logbus/sql_history"))
}

/// Appends an entry as one line of JSON.
fn append_history(path: &Path, entry: &str) -> io::Result<()> {
    path.parent().map(fs::create_dir_all).transpose()?;
    let mut file = OpenOptions::new().create(true).append(true).open(path)?;
    file.write_all(format!("{}\n", serde_json::Value::from(entry)).as_bytes())
}

/// Runs a statement, and returns the text in its first column.
fn first_column(engine: &Engine, statement: &str) -> Result<Vec<String>, SqlError> {
    struct FirstColumn(Vec<String>);
    impl RowSink for FirstColumn {
        fn start(&mut self, _: &[ResultColumn]) -> ControlFlow<()> {
            ControlFlow::Continue(())
        }

        fn row(&mut self, values: &[Value<'_>]) -> ControlFlow<()> {
            if let Some(Value::Text(text)) = values.first() {
                self.0.push(text.to_string());
            }
            ControlFlow::Continue(())
        }
    }
    let mut sink = FirstColumn(Vec::new());
    engine.run(statement, &Arc::default(), &mut sink).map(|_| sink.0)
}

/// The names that Tab completes.
struct Names<'a> {
    engine: &'a Engine,
    topics: Vec<String>,
    /// The columns of the topics that statements have named so far.
    columns: RefCell<BTreeMap<String, Vec<String>>>,
}

impl Completer for Names<'_> {
    type Candidate = String;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let mut columns = self.columns.borrow_mut();
        for topic in tokenize(line).iter().map(|token| token.unquoted()).filter(|name| self.topics.contains(name)) {
            // Completion has no place for an error. The statement will report it.
            let describe = |topic: &String| {
                first_column(self.engine, &format!("DESCRIBE {}", quote_name(topic))).unwrap_or_default()
            };
            columns.entry(topic).or_insert_with_key(describe);
        }
        Ok(candidates(&line[..at], &self.topics, &columns.values().flatten().cloned().collect::<Vec<_>>()))
    }
}

/// Returns the start of the last word of `typed`, and its completions.
fn candidates(typed: &str, topics: &[String], columns: &[String]) -> (usize, Vec<String>) {
    let mut tokens = tokenize(typed);
    let current =
        tokens.pop_if(|last| last.span.end == typed.len() && matches!(last.kind, Kind::Word | Kind::Unclosed));
    let word = current.map_or("", |token| token.text);
    let prefix = word.trim_start_matches(['"', '\'']).to_lowercase();
    let expects_table = tokens.last().is_some_and(|token| token.is_any(&["FROM", "JOIN", "DESCRIBE", "INTO"]));
    let names = if expects_table || word.starts_with('\'') { topics } else { columns };
    let quote = |name: &String| match word.chars().next() {
        Some('\'') => format!("'{name}'"),
        Some('"') => quote_name(name),
        _ => quote_name_if_needed(name),
    };
    let mut found: Vec<String> =
        names.iter().filter(|name| name.to_lowercase().starts_with(&prefix)).map(quote).collect();
    if !word.is_empty() && word.len() == prefix.len() {
        let builtin = FUNCTIONS.iter().chain(KEYWORDS.iter().filter(|_| !expects_table));
        found.extend(builtin.filter(|name| name.to_lowercase().starts_with(&prefix)).map(|name| (*name).to_owned()));
    }
    found.sort_rows();
    found.dedup();
    (typed.len() - word.len(), found)
}

impl Validator for Names<'_> {
    fn validate(&self, context: &mut ValidationContext<'_>) -> rustyline::Result<ValidationResult> {
        let input = context.input();
        let is_complete = shell_command(input).is_some() || tokenize(input).last().is_some_and(|last| last.is(";"));
        Ok(if is_complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

impl Helper for Names<'_> {}
impl Highlighter for Names<'_> {}
impl Hinter for Names<'_> {
    type Hint = String;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn completes_topics_after_from_and_columns_elsewhere() {
        let topics = ["orders.v1", "other"].map(String::from);
        let columns = ["offset", "order id"].map(String::from);
        let complete = |typed| candidates(typed, &topics, &columns);
        assert_eq!(complete("SELECT * FROM or"), (14, vec!["\"orders.v1\"".to_owned()]));
        assert_eq!(complete("SELECT * FROM latest('ot"), (21, vec!["'other'".to_owned()]));
        assert_eq!(complete("SELECT o").1, ["\"order id\"", "ORDER BY", "offset"]);
    }
}
