//! The output formats of `-o`.

use std::borrow::Cow;

use clap::ValueEnum;

/// An output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable table
    #[default]
    Table,
    /// Table with additional columns
    Wide,
    /// JSON document with a schema version
    Json,
    /// The JSON document as YAML
    Yaml,
    /// All columns as CSV, in bytes, seconds and RFC 3339 times. Text that looks like a spreadsheet formula, such as
    /// =1+2, is prefixed with '
    Csv,
    /// Names only, one per line
    Name,
}

/// Escapes DEL and the C1 control characters, which JSON allows but a terminal would interpret.
pub fn escape_controls(json: &str) -> Cow<'_, str> {
    let is_control = |c: char| matches!(c, '\u{7f}'..='\u{9f}');
    if !json.contains(is_control) {
        return Cow::Borrowed(json);
    }
    let escape = |c: char| if is_control(c) { format!("\\u{:04x}", u32::from(c)) } else { c.to_string() };
    Cow::Owned(json.chars().map(escape).collect())
}
