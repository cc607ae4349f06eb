//! Reads and writes CSV (RFC 4180), including the variants that Kafka's tools and spreadsheets produce.

use std::borrow::Cow;

use super::{OpsError, Result};

pub use logbus_text::csv::{Quotes, escape_formula, line};

/// A row of a CSV file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Line number on which the row starts, counting from 1.
    pub line: usize,
    /// Unquoted field values.
    pub fields: Vec<String>,
}

/// Parses CSV text and skips empty rows.
///
/// The separator is given by a leading `sep=` line. Without one, it is the `,`, `;` or tab that precedes the last field
/// of the first row.
///
/// # Errors
/// Returns [`OpsError::Invalid`] if a quote is not closed.
pub fn read(text: &str) -> Result<Vec<Row>> {
    let (declared, text, skipped) = match text.strip_prefix("sep=").and_then(|rest| rest.chars().next()) {
        Some(separator) if separator.is_ascii() => {
            let end = text.find(['\n', '\r']).unwrap_or(text.len());
            let rest = &text[end..];
            (Some(separator), rest.strip_prefix("\r\n").unwrap_or(rest.get(1..).unwrap_or_default()), 1)
        }
        _ => (None, text, 0),
    };
    let separator = declared.unwrap_or_else(|| detect_separator(text));
    let padded = format!("{}\n{END}", without_padding(text, separator));
    let mut builder = csv::ReaderBuilder::new();
    let mut reader =
        builder.has_headers(false).flexible(true).delimiter(separator as u8).from_reader(padded.as_bytes());
    let mut rows = Vec::new();
    let mut line = 1 + skipped;
    let mut counted = 0;
    for record in reader.records() {
        let record = record.map_err(|error| OpsError::Invalid(format!("line {line}: {error}")))?;
        // The reader counts only `\n`, and its position is before any blank lines.
        let position = record.position().map_or(counted, |position| position.byte() as usize);
        let start = padded.len() - padded[position..].trim_start_matches(['\r', '\n']).len();
        line += padded[counted..start].replace("\r\n", "\n").matches(['\r', '\n']).count();
        counted = start;
        if start == padded.len() - END.len() {
            return Ok(rows);
        }
        if record.iter().any(|field| !field.trim().is_empty()) {
            rows.push(Row { line, fields: record.iter().map(str::to_owned).collect() });
        }
    }
    Err(OpsError::Invalid(format!("line {line}: missing closing quote")))
}

/// A sentinel row appended to the input. The reader accepts an unclosed quote, so we detect one by this row going
/// missing.
const END: &str = "end";

/// Removes blanks between a separator and a quoted field, as in `"a" , "b"`. The reader would keep them as text.
fn without_padding(text: &str, separator: char) -> Cow<'_, str> {
    let separator = regex::escape(&separator.to_string());
    let blanks = format!(r"[\s--[\r\n{separator}]]*");
    let quoted_field = format!(r#"(^|[\r\n{separator}]){blanks}("(?:[^"]|"")*"){blanks}"#);
    regex::Regex::new(&quoted_field).map_or(Cow::Borrowed(text), |field| field.replace_all(text, "$1$2"))
}

/// Detects the separator. A name may contain commas, but the last field is a number or a word and contains none.
fn detect_separator(text: &str) -> char {
    let first = logbus_model::text::lines(text).find(|line| !line.trim().is_empty()).unwrap_or_default();
    let mut quoted = false;
    let mut last = ',';
    for c in first.chars() {
        match c {
            '"' => quoted = !quoted,
            ',' | ';' | '\t' if !quoted => last = c,
            _ => {}
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn fields(text: &str) -> Vec<Vec<String>> {
        read(text).unwrap().into_iter().map(|row| row.fields).collect()
    }

    #[test]
    fn detects_regional_separators() {
        let expected = [["t", "0", "5"], ["u", "1", "7"]];
        for text in ["t,0,5\nu,1,7\n", "t;0;5\r\nu;1;7", "t\t0\t5\ru\t1\t7\r", "sep=;\nt;0;5\n\n;;\nu;1;7\n"] {
            assert_eq!(fields(text), expected, "{text:?}");
        }
        assert_eq!(read("sep=;\n\nt;0;5").unwrap()[0].line, 3);
        for text in ["a,1\r\n\r\n\"b\r\nc\",2\r\nd,3", "a,1\r\r\"b\rc\",2\rd,3\r"] {
            assert_eq!(read(text).unwrap().iter().map(|row| row.line).collect::<Vec<_>>(), [1, 3, 5], "{text:?}");
        }
    }

    #[test]
    fn keeps_commas_in_quoted_or_semicolon_separated_fields() {
        let group = "Jobs[[Order, Shop, Version=1]]";
        assert_eq!(fields(&format!("\"{group}\",t,0,5\n")), [[group, "t", "0", "5"]]);
        assert_eq!(fields(&format!("{group};t;0;5\n")), [[group, "t", "0", "5"]]);
        assert_eq!(fields("\"a\"\"b\" , \"two\nlines\",1"), [["a\"b", "two\nlines", "1"]]);
        assert!(read("a,0,1\n\"b,0,1\n").unwrap_err().to_string().starts_with("line 2"));
    }

    proptest! {
        #[test]
        fn written_rows_round_trip(name in "\\PC{1,12}", quotes in prop_oneof![Just(Quotes::Needed), Just(Quotes::Kafka)]) {
            prop_assume!(!name.trim().is_empty() && !name.starts_with("sep="));
            prop_assert_eq!(fields(&line([name.as_str(), "t", "0"], quotes)), [[name.as_str(), "t", "0"]]);
        }
    }
}
