//! Asks the user to confirm a change. Scripts are never asked.

use std::io::{self, IsTerminal as _, Write as _};

use crate::error::CliError;

/// Whether a user can see a question and answer it.
pub fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a yes-or-no question on the terminal, and fails unless the answer is yes.
pub fn ask(question: &str) -> Result<(), CliError> {
    write!(io::stderr(), "{question} [y/N] ")?;
    let mut response = String::new();
    if io::stdin().read_line(&mut response)? == 0 {
        note!("");
    }
    if matches!(response.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(CliError::failed("cancelled; nothing was changed").with_hint("--yes makes the change without asking"))
}
