//! Indents JSON. Only whitespace changes, so numbers keep their digits, and keys their order and their duplicates.

use serde_json::value::RawValue;

/// The depth beyond which lines are not indented further, so that they still fit the screen.
const MAX_DEPTH: usize = 20;

/// Indents a text that is a JSON object or array. The name of its schema may follow in parentheses.
pub(super) fn indent(text: &str) -> Option<String> {
    let mut documents = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let json = documents.next()?.ok()?.get();
    let rest = text[documents.byte_offset()..].trim_end();

    let is_whole = rest.is_empty() || rest.starts_with("  (");
    (is_whole && json.starts_with(['{', '['])).then(|| indent_valid(json) + rest)
}

fn indent_valid(json: &str) -> String {
    let mut out = String::new();
    let mut depth = 0;
    let mut previous = ' ';

    let mut chars = json.chars();
    while let Some(c) = chars.by_ref().find(|c| !c.is_ascii_whitespace()) {
        let is_first = matches!(previous, '{' | '[');
        let is_closing = matches!(c, '}' | ']');
        depth = depth + usize::from(is_first) - usize::from(is_closing);

        // An empty object or array stays on one line.
        if previous == ',' || is_first != is_closing {
            out.push('\n');
            out.push_str(&"  ".repeat(depth.min(MAX_DEPTH)));
        }

        out.push(c);
        match c {
            ':' => out.push(' '),
            '"' => copy_rest_of_string(&mut chars, &mut out),
            _ => {}
        }
        previous = c;
    }
    out
}

/// Copies the characters up to and including the closing quote.
fn copy_rest_of_string(chars: &mut std::str::Chars<'_>, out: &mut String) {
    while let Some(c) = chars.next() {
        out.push(c);
        match c {
            '\\' => out.extend(chars.next()),
            '"' => return,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_strings_and_the_order_and_duplicates_of_keys_stay() {
        let json = r#" {"z":1.10,"a":[12345678901234567890123, 1E999,{ },[]],"z":"\u00e9 \"{,:\\"}"#;
        let expected = r#"{
  "z": 1.10,
  "a": [
    12345678901234567890123,
    1E999,
    {},
    []
  ],
  "z": "\u00e9 \"{,:\\"
}"#;
        assert_eq!(indent(json).unwrap(), expected);
    }

    #[test]
    fn the_name_of_the_schema_follows_decoded_json() {
        assert_eq!(indent(r#"{"n":1}  (AVRO schema 7)"#).unwrap(), "{\n  \"n\": 1\n}  (AVRO schema 7)");
    }

    #[test]
    fn broken_json_and_other_text_is_not_indented() {
        for text in ["", "7", "\"a\"", "plain", r#"{"a":1"#, r#"{"a":1,}"#, r#"{"a":1}{"a":2}"#, "[1] more"] {
            assert_eq!(indent(text), None, "{text}");
        }
    }

    #[test]
    fn deep_nesting_has_a_bounded_indentation() {
        let indented = indent(&("[".repeat(5_000) + &"]".repeat(5_000))).unwrap();
        assert!(indented.lines().all(|line| line.len() <= 2 * MAX_DEPTH + 2));
    }
}
