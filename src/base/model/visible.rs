//! Escaping of control characters, so that untrusted text is safe to print to a terminal.

use std::borrow::Cow;
use std::fmt::Write as _;

/// Returns whether a character can control a terminal: the C0 and C1 controls, and the bidirectional formatting
/// characters.
pub(crate) const fn is_terminal_control(c: char) -> bool {
    matches!(c, '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes control characters, such as `\x1b`, in multi-line text. Tabs and line feeds are kept.
pub fn visible(text: &str) -> Cow<'_, str> {
    escape(text, |c| is_terminal_control(c) && !matches!(c, '\n' | '\t'))
}

/// Escapes all control characters, so that the text stays on one line or in one cell.
pub fn visible_line(text: &str) -> Cow<'_, str> {
    escape(text, is_terminal_control)
}

fn escape(text: &str, needs_escape: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(&needs_escape) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            c if !needs_escape(c) => out.push(c),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            // Writing to a `String` cannot fail.
            c if u32::from(c) < 0x100 => _ = write!(out, "\\x{:02x}", u32::from(c)),
            c => _ = write!(out, "\\u{{{:x}}}", u32::from(c)),
        }
    }
    Cow::Owned(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters_and_keeps_printable_ones() {
        assert_eq!(visible("x\x1b[31mred\x1b]0;title\x07"), "x\\x1b[31mred\\x1b]0;title\\x07");
        assert_eq!(visible("\u{9b}31m\x7f\u{202e}"), "\\x9b31m\\x7f\\u{202e}");
        assert!(matches!(visible("théme 名\tname\n"), Cow::Borrowed(_)));
    }

    #[test]
    fn a_cell_cannot_begin_another_line() {
        assert_eq!(visible_line("a\nb\tc\r"), "a\\nb\\tc\\r");
        assert_eq!(visible("a\rb\n"), "a\\rb\n");
    }
}
