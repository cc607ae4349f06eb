//! Interactive prompt for the metadata shell. On a terminal it offers line editing and tab completion.

use std::io::{self, BufRead as _, IsTerminal as _, Result, Write};

use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};

use super::lines;
use logbus_offline::metadata_tree::{Reply, Shell};

/// Reads and runs commands until `exit` or the end of the input.
pub fn run_shell(shell: &mut Shell, prompt: &str, out: &mut dyn Write) -> Result<()> {
    if io::stdin().is_terminal() && io::stdout().is_terminal() {
        return run_interactive(shell, prompt, out);
    }
    let mut input = lines::stdin();
    loop {
        out.write_all(prompt.as_bytes())?;
        out.flush()?;
        let mut line = String::new();
        if input.read_line(&mut line)? == 0 || !run_line(shell, &line, out)? {
            return Ok(());
        }
    }
}

/// Runs one line and prints its output. Returns whether the shell should continue.
fn run_line(shell: &mut Shell, line: &str, out: &mut dyn Write) -> Result<bool> {
    match shell.line(line) {
        Reply::Text(text) => out.write_all(text.as_bytes()).map(|()| true),
        Reply::Exit => Ok(false),
    }
}

fn run_interactive(shell: &mut Shell, prompt: &str, out: &mut dyn Write) -> Result<()> {
    let config = Config::builder().completion_type(CompletionType::List).auto_add_history(true).build();
    let mut editor = Editor::<ShellCompleter<'_>, DefaultHistory>::with_config(config).map_err(io::Error::other)?;
    editor.set_helper(Some(ShellCompleter(shell)));
    loop {
        // The editor writes directly to the terminal, bypassing this stream.
        out.flush()?;
        let line = match editor.readline(prompt) {
            Ok(line) => line,
            Err(ReadlineError::Eof) => return Ok(()),
            // Ctrl-C discards the line but does not exit the shell.
            Err(ReadlineError::Interrupted) => continue,
            Err(error) => return Err(io::Error::other(error)),
        };
        let Some(ShellCompleter(shell)) = editor.helper_mut() else { return Ok(()) };
        if !run_line(shell, &line, out)? {
            return Ok(());
        }
    }
}

/// Tab completion for the shell.
struct ShellCompleter<'a>(&'a mut Shell);

impl Completer for ShellCompleter<'_> {
    type Candidate = String;

    fn complete(&self, line: &str, at: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(self.0.complete(&line[..at]))
    }
}

impl Helper for ShellCompleter<'_> {}
impl Highlighter for ShellCompleter<'_> {}
impl Hinter for ShellCompleter<'_> {
    type Hint = String;
}
impl Validator for ShellCompleter<'_> {}
