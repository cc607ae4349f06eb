//! Checks and compacts JSON text without converting its numbers or strings.

use serde_json::value::RawValue;

/// Appends `text` without whitespace between tokens. The error is a predicate, such as "is not valid JSON".
pub(crate) fn compact(text: &[u8], max_depth: usize, out: &mut Vec<u8>) -> Result<(), String> {
    let text = logbus_model::text::without_mark(text);
    // This pass comes first, because the syntax check allocates for each level of nesting.
    let mut at = 0;
    let mut copied = 0;
    let mut depth = 0_usize;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => at += string_length(&text[at..]) - 1,
            b'[' | b'{' if depth == max_depth => return Err(format!("is nested more than {max_depth} levels deep")),
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            b' ' | b'\t' | b'\n' | b'\r' => {
                out.extend_from_slice(&text[copied..at]);
                copied = at + 1;
            }
            _ => {}
        }
        at += 1;
    }
    out.extend_from_slice(&text[copied..]);
    serde_json::from_slice::<&RawValue>(text).map(drop).map_err(|error| format!("is not valid JSON: {error}"))
}

/// Returns the length, with both quotes, of the string that `text` starts with. An unclosed string takes all of `text`.
pub(crate) fn string_length(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(byte) = text.get(at) {
        match byte {
            b'"' => return at + 1,
            b'\\' => at += 2,
            _ => at += 1,
        }
    }
    text.len()
}

/// Truncates a name or a value for use in a message.
pub(crate) fn excerpt(text: &str) -> String {
    const MAX_CHARS: usize = 120;
    match text.char_indices().nth(MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Joins the first few items with commas, for use in a message.
pub(crate) fn list<'a>(mut items: impl Iterator<Item = &'a String>) -> String {
    let shown = items.by_ref().take(8).map(|item| excerpt(item)).collect::<Vec<_>>().join(", ");
    // Counting is linear, so it is only done if the length is unknown.
    let more = match items.size_hint() {
        (min, Some(max)) if min == max => min,
        _ => items.count(),
    };
    match more {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
