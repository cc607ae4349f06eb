//! A secret of a long-running process.

use std::path::PathBuf;

use crate::text_file::{read_text, reason};

/// A secret, or the file that has it. It has no `Debug`.
#[derive(Clone)]
pub enum Secret {
    /// The value itself.
    Text(String),
    /// A file, which is read at each use so that the secret can be rotated.
    File(PathBuf),
}

impl Secret {
    /// Returns the current value. `what` names the secret in an error.
    ///
    /// # Errors
    /// Returns a message if the file is unreadable or empty. It has no path, which may be the secret by mistake.
    pub fn read(&self, what: &str) -> Result<String, String> {
        let path = match self {
            Secret::Text(text) => return Ok(text.clone()),
            Secret::File(path) => path,
        };
        let text = read_text(path).map_err(|error| format!("cannot read the file with {what}: {}", reason(&error)))?;
        let value = text.trim_end();
        if value.is_empty() { Err(format!("the file with {what} is empty")) } else { Ok(value.to_owned()) }
    }
}
