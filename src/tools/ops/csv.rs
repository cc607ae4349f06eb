//! Reads and writes CSV (RFC 4180), including the variants that Kafka's tools and spreadsheets produce.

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
/// The separator is the `,`, `;` or tab that precedes the last field of the first row.
///
/// # Errors
/// Returns [`OpsError::Invalid`] if a quote is not closed.
pub fn read(text: &str) -> Result<Vec<Row>> {
    let mut builder = csv::ReaderBuilder::new();
    builder.has_headers(false).flexible(true).delimiter(detect_separator(text) as u8);

    let mut rows = Vec::new();
    let mut line = 1;
    let mut counted = 0;
    for record in builder.from_reader(text.as_bytes()).records() {
        let record = record.map_err(|error| OpsError::Invalid(format!("line {line}: {error}")))?;

        // The reader counts only `\n`, and its position is before any blank lines.
        let position = record.position().map_or(counted, |position| position.byte() as usize);
        let start = text.len() - text[position..].trim_start_matches(['\r', '\n']).len();
        line += logbus_model::text::lines(&text[counted..start]).count();
        counted = start;

        // The reader takes all that follows an unclosed quote as one field, which would hide the remaining rows.
        if record.iter().next_back().is_some_and(|last| last.contains(['\r', '\n'])) {
            return Err(OpsError::Invalid(format!("line {line}: missing closing quote")));
        }
        if record.iter().any(|field| !field.trim().is_empty()) {
            rows.push(Row { line, fields: record.iter().map(str::to_owned).collect() });
        }
    }
    Ok(rows)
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
        for text in ["t,0,5\nu,1,7\n", "t;0;5\r\nu;1;7", "t\t0\t5\ru\t1\t7\r", "t;0;5\n\n;;\nu;1;7\n"] {
            assert_eq!(fields(text), expected, "{text:?}");
        }
        assert_eq!(read("\n\nt;0;5").unwrap()[0].line, 3);
        for text in ["a,1\r\n\r\n\"b\r\nc\",2\r\nd,3", "a,1\r\r\"b\rc\",2\rd,3\r"] {
            assert_eq!(read(text).unwrap().iter().map(|row| row.line).collect::<Vec<_>>(), [1, 3, 5], "{text:?}");
        }
    }

    #[test]
    fn keeps_commas_in_quoted_or_semicolon_separated_fields() {
        let group = "Jobs[[Order, Shop, Version=1]]";
        assert_eq!(fields(&format!("\"{group}\",t,0,5\n")), [[group, "t", "0", "5"]]);
        assert_eq!(fields(&format!("{group};t;0;5\n")), [[group, "t", "0", "5"]]);
        assert_eq!(fields("\"a\"\"b\",\"two\nlines\",1"), [["a\"b", "two\nlines", "1"]]);
    }

    #[test]
    fn an_unclosed_quote_does_not_hide_the_following_rows() {
        for text in ["a,0,1\n\"b,0,1\n", "g,a,0,1\nother,a,0,\"1\ng,b,0,1"] {
            assert_eq!(read(text).unwrap_err().to_string(), "line 2: missing closing quote");
        }
    }

    proptest! {
        #[test]
        fn written_rows_round_trip(name in "\\PC{1,12}", quotes in prop_oneof![Just(Quotes::Needed), Just(Quotes::Kafka)]) {
            prop_assume!(!name.trim().is_empty());
            prop_assert_eq!(fields(&line([name.as_str(), "t", "0"], quotes)), [[name.as_str(), "t", "0"]]);
        }
    }
}
