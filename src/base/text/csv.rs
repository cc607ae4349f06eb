//! Writes CSV (RFC 4180), including the variant of Kafka's tools.

use std::borrow::Cow;

/// The rule for quoting fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quotes {
    /// Quote only the fields that would not round-trip otherwise.
    Needed,
    /// Quote as Kafka's tools do: long fields, and fields with a character that sorts before `-`.
    Kafka,
}

/// Formats a row as a line, including the newline.
pub fn line<'a>(fields: impl IntoIterator<Item = &'a str>, quotes: Quotes) -> String {
    let fields: Vec<Cow<'_, str>> = fields.into_iter().map(|field| quoted(field, quotes)).collect();
    format!("{}\n", fields.join(","))
}

fn quoted(field: &str, quotes: Quotes) -> Cow<'_, str> {
    let needs_quotes = match quotes {
        Quotes::Needed => field.contains([',', '"', '\n', '\r']) || field.trim() != field,
        // Jackson quotes any field longer than 24 characters without inspecting it.
        Quotes::Kafka => field.encode_utf16().count() > 24 || field.chars().any(|c| c < '-'),
    };
    if needs_quotes { Cow::Owned(format!("\"{}\"", field.replace('"', "\"\""))) } else { Cow::Borrowed(field) }
}

/// Prefixes `'` to text that a spreadsheet would otherwise evaluate as a formula.
pub fn escape_formula(text: &str) -> Cow<'_, str> {
    // These plan actions are our own text, and scripts match on them.
    if matches!(text, "+ create" | "- delete") {
        return Cow::Borrowed(text);
    }
    let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r', '＝', '＋', '－', '＠']);
    if is_formula && text.parse::<f64>().is_err() { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_like_kafka_tools() {
        let line = |group: &str| line([group, "t", "0", "5"], Quotes::Kafka);
        assert_eq!(line("Jobs[[Order, Shop, Version=1]]"), "\"Jobs[[Order, Shop, Version=1]]\",t,0,5\n");
        assert_eq!(line("q\"x"), "\"q\"\"x\",t,0,5\n");
        assert_eq!(line(&"a".repeat(25)), format!("\"{}\",t,0,5\n", "a".repeat(25)));
        for plain in ["a".repeat(24).as_str(), "a-b", "a.b", "a;b", "ü", ""] {
            assert_eq!(line(plain), format!("{plain},t,0,5\n"));
        }
    }

    #[test]
    fn escapes_formulas_but_not_numbers() {
        assert_eq!(
            [escape_formula("=1+2"), escape_formula("@SUM(A1)"), escape_formula("-x"), escape_formula("+")],
            ["'=1+2", "'@SUM(A1)", "'-x", "'+"]
        );
        assert_eq!(
            [escape_formula("-7"), escape_formula("+1.5"), escape_formula("a=b"), escape_formula("")],
            ["-7", "+1.5", "a=b", ""]
        );
    }
}
