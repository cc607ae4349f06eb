//! Breaks sentences into lines that fit a terminal.

use logbus_cli_common::terminal::cell;

/// The width of a narrow terminal.
pub(crate) const LINE_WIDTH: usize = 80;

/// Escapes text and breaks it at spaces. The first line starts with `label`, and the others with `indent` spaces.
pub(crate) fn wrapped(label: &str, text: &str, indent: usize) -> String {
    let mut lines = label.to_owned();
    let mut width = label.len();
    for (index, word) in cell(text).split(' ').enumerate() {
        let length = word.chars().count();
        if index > 0 && width + 1 + length > LINE_WIDTH {
            lines += &format!("\n{:indent$}", "");
            width = indent;
        } else if index > 0 {
            lines.push(' ');
            width += 1;
        }
        lines += word;
        width += length;
    }
    lines + "\n"
}
