//! Measures, truncates and wraps text in terminal cells.

use ratatui::text::Span;

use logbus_model::visible_line;

/// Indentation of continuation lines.
const INDENT: usize = 3;

/// Returns the width of a text in cells.
pub(super) fn width(text: &str) -> usize {
    Span::raw(text).width()
}

fn width_of(c: char) -> usize {
    width(c.encode_utf8(&mut [0; 4]))
}

/// Returns the leading characters that fit in `max_width` cells.
fn take_width(chars: impl Iterator<Item = char>, max_width: usize) -> String {
    let mut used = 0;
    let fits = |c: &char| {
        used += width_of(*c);
        used <= max_width
    };
    chars.take_while(fits).collect()
}

/// Truncates a text to `max_width` cells, ending it with `…`.
pub(super) fn shorten(text: &str, max_width: usize) -> String {
    let text = &*visible_line(text);
    match max_width {
        _ if width(text) <= max_width => text.to_owned(),
        0 => String::new(),
        _ => take_width(text.chars(), max_width - 1) + "…",
    }
}

/// Shortens a name to `max_width` cells by replacing its middle with `…`, because similar names differ at the end.
pub(super) fn shorten_name(name: &str, max_width: usize) -> String {
    let name = &*visible_line(name);
    match max_width {
        _ if width(name) <= max_width => name.to_owned(),
        0 => String::new(),
        _ => {
            let head = (max_width - 1).div_ceil(2);
            let tail = take_width(name.chars().rev(), max_width - 1 - head);
            format!("{}…{}", take_width(name.chars(), head), tail.chars().rev().collect::<String>())
        }
    }
}

/// Splits a text into pieces of at most `max_width` cells.
pub(super) fn split_by_width(mut text: &str, max_width: usize) -> Vec<&str> {
    let mut parts = Vec::new();
    while !text.is_empty() {
        // Take at least one character per line, however narrow the line is.
        let min_len = text.chars().next().map_or(1, char::len_utf8);
        let (part, more) = text.split_at(take_width(text.chars(), max_width).len().max(min_len));
        parts.push(part);
        text = more;
    }
    parts
}

/// Fills lines with whole pieces. A piece or a word is split only if it is wider than a line.
pub(super) fn wrap(pieces: &[String], max_width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for piece in pieces {
        let words: Vec<&str> = if width(piece) + INDENT > max_width { piece.split(' ').collect() } else { vec![piece] };
        for word in words {
            let Some(line) = lines.last_mut() else { continue };
            if line.is_empty() && width(word) <= max_width {
                line.push_str(word);
            } else if width(line) + 1 + width(word) <= max_width {
                line.push(' ');
                line.push_str(word);
            } else {
                let parts = split_by_width(word.trim_start(), max_width.saturating_sub(INDENT));
                lines.extend(parts.into_iter().map(|part| format!("{:INDENT$}{part}", "")));
            }
        }
    }
    lines.retain(|line| !line.is_empty());
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncates_by_cells_not_bytes() {
        assert_eq!(shorten("straße", 4), "str…");
        assert_eq!(shorten("漢字漢字", 5), "漢字…");
        assert_eq!(shorten("abc", 0), "");
    }

    #[test]
    fn names_keep_both_ends() {
        assert_eq!(shorten_name("payments-eu-west-1", 11), "payme…est-1");
        assert_eq!(shorten_name("漢字漢字漢字", 6), "漢…字");
        assert_eq!([0, 1, 2, 3].map(|room| shorten_name("abcdef", room)), ["", "…", "a…", "a…f"]);
    }

    #[test]
    fn wraps_between_pieces() {
        let pieces =
            ["broker 3 is down:", "71 replicas offline,", "2 groups stalled", "  next: logbus brokers describe 3"];
        let pieces = pieces.map(str::to_owned);
        assert_eq!(
            wrap(&pieces, 40),
            ["broker 3 is down: 71 replicas offline,", "   2 groups stalled", "   next: logbus brokers describe 3"]
        );
        assert_eq!(wrap(&pieces, 200).len(), 1);
        assert!(wrap(&pieces, 12).iter().all(|line| line.len() <= 12), "{:?}", wrap(&pieces, 12));
    }

    #[test]
    fn splits_a_word_wider_than_the_line_without_losing_text() {
        let word = "x".repeat(50);
        let lines = wrap(&[format!("delete {word}")], 20);
        assert!(lines.iter().all(|line| width(line) <= 20), "{lines:?}");
        assert_eq!(lines.concat().matches('x').count(), 50);
        assert_eq!(wrap(&["ab".into()], 0), ["   a", "   b"]);
    }
}
