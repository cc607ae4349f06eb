//! Reads a CSV file of offsets: the export of Kafka's tool or of ours, also after a spreadsheet has saved it.
//!
//! Each row is used, refused, or counted as another group's.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use super::OffsetRows;
use super::origin::is_origin_row;
use crate::{OpsError, Result, csv};
use logbus_client::text_file;
use logbus_model::{format, text};

/// Maximum size of a file. It has room for several hundred thousand partitions.
const MAX_BYTES: u64 = 32 << 20;
/// Maximum number of characters that a message quotes.
const MAX_QUOTED_CHARS: usize = 80;
const HEADER_HINT: &str = "a header such as topic,partition,offset,note names other columns";

/// Reads the text of a file.
///
/// # Errors
/// If it cannot be read, is not text or is too large.
pub fn read(path: impl AsRef<Path>) -> io::Result<String> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_BYTES {
        return Err(io::Error::other(format!("an offsets file has at most {}", format::size(MAX_BYTES))));
    }
    text_file::decoded(bytes)
}

/// Parses `topic,partition,offset` rows, `group,topic,partition,offset` rows, or the columns that a header names.
///
/// # Errors
/// Returns [`OpsError::Invalid`] with the line number of a malformed row, or of rows that give one partition different
/// offsets.
pub fn parse(text: &str, group: &str) -> Result<OffsetRows> {
    let rows = parse_with_conflicts(text, group)?;
    if let Some(conflict) = rows.conflicts.first() {
        return Err(OpsError::Invalid(format!("{conflict}; remove one of the two lines")));
    }

    let is_misspelled = |other: &String| other.trim().eq_ignore_ascii_case(group);
    match rows.of_other_groups.iter().find(|(other, at)| is_misspelled(other) && !rows.offsets.contains_key(at)) {
        Some((other, (topic, partition))) => Err(OpsError::Invalid(format!(
            "the row of {topic}-{partition} is for group {other}, not for {group}; correct or remove it"
        ))),
        None => Ok(rows),
    }
}

/// Like [`parse`], but the last row for a partition wins, as in Kafka's tools.
///
/// # Errors
/// Returns [`OpsError::Invalid`] with the line number of a malformed row.
pub fn parse_with_conflicts(text: &str, group: &str) -> Result<OffsetRows> {
    let mut layout: Option<Layout> = None;
    let mut rows = OffsetRows::default();
    for row in csv::read(&without_comments(text, group))?.into_iter().filter(|row| !is_origin_row(row)) {
        // A spreadsheet pads a row with empty fields.
        let mut fields = Vec::from_iter(row.fields.iter().map(String::as_str));
        while fields.len() > 3 && fields.last().is_some_and(|field| field.trim().is_empty()) {
            fields.pop();
        }

        if layout.is_none()
            && let Some(named) = Layout::of_header(&fields)
        {
            layout = Some(named);
            continue;
        }
        let layout = layout.get_or_insert_with(|| Layout::of_row(&fields));

        let entry = layout.read(&fields).map_err(|reason| OpsError::Invalid(format!("line {}: {reason}", row.line)))?;
        let at = (entry.topic.to_owned(), entry.partition);
        match entry.group.filter(|other| *other != group && other.trim() != group) {
            Some(other) => rows.of_other_groups.push((excerpt(other), at)),
            None => rows.insert(row.line, at, entry.offset),
        }
    }

    if rows.offsets.is_empty() {
        let cause = rows.of_other_groups.first().map(|(other, _)| format!("; its first row is for group {other}"));
        return Err(OpsError::Invalid(format!(
            "the file has no offsets for group {group}{}",
            cause.unwrap_or_default()
        )));
    }
    Ok(rows)
}

/// Empties the lines that start with `#`, unless the group's name does.
fn without_comments(text: &str, group: &str) -> String {
    let is_comment =
        |line: &str| line.trim_start().starts_with('#') && !(group.starts_with('#') && line.starts_with(group));
    Vec::from_iter(text::lines(text).map(|line| if is_comment(line) { "" } else { line })).join("\n")
}

fn excerpt(text: &str) -> String {
    text.char_indices().nth(MAX_QUOTED_CHARS).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}

/// The positions of the columns. All rows of a file have the same.
struct Layout {
    group: Option<usize>,
    topic: usize,
    partition: usize,
    offset: usize,
    /// The names of all columns, for messages.
    names: Vec<String>,
    has_header: bool,
}

/// The contents of a row.
struct Entry<'a> {
    group: Option<&'a str>,
    topic: &'a str,
    partition: i32,
    offset: i64,
}

impl Layout {
    fn of_header(fields: &[&str]) -> Option<Layout> {
        let names = Vec::from_iter(fields.iter().map(|field| field.trim().to_uppercase()));
        let find = |word: &str| names.iter().position(|name| name == word);
        let partition = find("PARTITION")?;
        let offset = find("OFFSET")?;
        let topic = find("TOPIC").or(partition.checked_sub(1))?;

        // A column in the place of Kafka's is the group, whatever its name.
        let group = names.iter().position(|name| name.contains("GROUP"));
        let group = group.or(((topic, partition, offset) == (1, 2, 3)).then_some(0));
        Some(Layout { group, topic, partition, offset, names, has_header: true })
    }

    fn of_row(fields: &[&str]) -> Layout {
        let topic = usize::from(fields.len() == 4);
        let names = ["GROUP", "TOPIC", "PARTITION", "OFFSET"][1 - topic..].iter().map(|name| (*name).to_owned());
        Layout {
            group: topic.checked_sub(1),
            topic,
            partition: topic + 1,
            offset: topic + 2,
            names: names.collect(),
            has_header: false,
        }
    }

    fn read<'a>(&self, fields: &[&'a str]) -> Result<Entry<'a>, String> {
        let malformed = || {
            let expected = excerpt(&self.names.join(","));
            let problem = format!("expected {expected} but found `{}`", excerpt(&fields.join(",")));
            if fields.len() > 3 && !self.has_header { format!("{problem}; {HEADER_HINT}") } else { problem }
        };
        let field = |index: usize| fields.get(index).copied().ok_or_else(malformed);

        let topic = field(self.topic)?.trim();
        if topic.is_empty() || fields.len() > self.names.len() {
            return Err(malformed());
        }
        let partition = field(self.partition)?.trim().parse().map_err(|_| malformed())?;

        let offset = field(self.offset)?.trim();
        let offset = offset.parse().map_err(|_| {
            // The topic is a number if the fourth field is a note, and not the first a group.
            let is_shifted = self.group.is_some() && !self.has_header && topic.parse::<i32>().is_ok();
            if is_shifted { malformed() } else { format!("invalid offset `{}`: use digits only", excerpt(offset)) }
        })?;
        Ok(Entry { group: self.group.map(field).transpose()?, topic, partition, offset })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offsets(text: &str) -> Result<Vec<i64>, String> {
        parse(text, "g").map(|rows| rows.offsets.into_values().collect()).map_err(|error| error.to_string())
    }

    #[test]
    fn a_row_that_does_not_fit_the_others_is_refused() {
        for (text, message) in [
            ("t,0,900\nt,1,1200,bad record", "line 2: expected TOPIC,PARTITION,OFFSET but found `t,1,1200,bad record`"),
            ("t,0,900\nt,1,1,200", "line 2: expected TOPIC,PARTITION,OFFSET"),
            ("t,1,1,200\nt,0,900", "line 2: expected GROUP,TOPIC,PARTITION,OFFSET"),
            ("topic,partition,offset\nt,1,1,200", "line 2: expected TOPIC,PARTITION,OFFSET"),
            ("t,0,900,checked", "a header such as"),
            ("g,t,0,5\nother,t,1,many", "line 2: invalid offset"),
            ("g,t,0,5\nG,t,1,6", "the row of t-1 is for group G"),
        ] {
            assert!(offsets(text).is_err_and(|error| error.contains(message)), "{text}: {:?}", offsets(text));
        }
    }

    #[test]
    fn a_header_names_the_columns_and_comments_are_skipped() {
        for text in [
            "topic,partition,offset,note\nt,0,5\nt,1,6,bad record",
            "Offset;Group ID;Topic;Partition\n5;g;t;0\n6;g;t;1\n7;other;t;1",
            "# Exported today; do not edit\nt,0,5\n#t,2,9\nt,1,6",
        ] {
            assert_eq!(offsets(text), Ok(vec![5, 6]), "{text}");
        }
    }

    #[test]
    fn a_long_line_is_quoted_in_part() {
        assert!(offsets(&"x".repeat(10_000)).unwrap_err().len() < 200);
    }
}
