//! Distinguishes a properties file from other text.
//!
//! Java's parser accepts any text, so a file in another format would give a client with no settings, which connects to
//! the default cluster. A file that a Java client could use must still pass, whatever else it contains.

use std::collections::BTreeSet;

use crate::{BOOTSTRAP, Problem, librdkafka, tools};
use logbus_client::{Properties, is_known_config};
use logbus_config::table::nearest_of;
use logbus_model::CollectRows;

/// The hint for a file in an unknown format.
pub(crate) const SUPPORTED: &str = "use a file of KEY=VALUE lines for the Java client, librdkafka or kcat; \
                             `logbus profiles import` also reads the files of rpk, kaf and kafkactl";

/// The syntax of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Properties,
    /// Nested YAML, or JSON.
    Yaml,
}

/// A line that is not blank, a comment or a continuation.
struct Line<'a> {
    number: usize,
    indent: usize,
    text: &'a str,
    key: &'a str,
    /// The text after the key, which starts with the separator.
    rest: &'a str,
}

/// Splits at `\n`, `\r\n` and `\r`.
pub(crate) fn natural_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().flat_map(|line| line.split('\r'))
}

/// Returns whether a text could be the name of a config.
pub(crate) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-'))
}

fn lines(text: &str) -> Vec<Line<'_>> {
    let mut found = Vec::new();
    let mut is_continued = false;
    for (at, whole) in natural_lines(text).enumerate() {
        let text = whole.trim();
        if !is_continued {
            if text.is_empty() || text.starts_with(['#', '!']) {
                continue;
            }
            let end = text.find(|c: char| c.is_whitespace() || matches!(c, '=' | ':')).unwrap_or(text.len());
            let indent = whole.chars().take_while(|c| c.is_whitespace()).count();
            found.push(Line { number: at + 1, indent, text, key: &text[..end], rest: text[end..].trim_start() });
        }
        is_continued = (whole.len() - whole.trim_end_matches('\\').len()) % 2 == 1;
    }
    found
}

impl Line<'_> {
    fn is_known(&self) -> bool {
        is_known_config(self.key) || librdkafka::is_config(self.key)
    }

    fn is_setting(&self) -> bool {
        is_name(self.key) && (self.key.contains('.') || self.rest.starts_with('='))
    }

    fn is_section_header(&self) -> bool {
        self.text.starts_with('[') && self.text.ends_with(']') && !self.text.contains('{')
    }

    /// Returns whether this is a YAML key whose value is a map or a list.
    fn opens_collection(&self, next: Option<&Line<'_>>) -> bool {
        let key = self.key.trim_matches(['"', '\'']);
        let Some(value) = self.rest.strip_prefix(':').map(str::trim) else { return false };
        if !is_name(key) || key.contains('.') || self.is_known() {
            return false;
        }
        let is_empty = value.is_empty() || value.starts_with(['#', '&']);
        is_empty && next.is_some_and(|next| next.indent > self.indent || next.key == "-")
            || tools::is_root_key(key) && (is_empty || value.starts_with(['{', '[']))
    }
}

/// Recognizes the syntax of a file.
///
/// # Errors
/// If it is neither properties nor YAML.
pub(crate) fn detect(text: &str) -> Result<Format, Problem> {
    let lines = lines(text);
    let is_json = lines.first().is_some_and(|first| first.text.starts_with(['{', '[']) && !first.is_section_header());
    if is_json || lines.iter().enumerate().any(|(at, line)| line.opens_collection(lines.get(at + 1))) {
        return Ok(Format::Yaml);
    }
    if !lines.iter().any(Line::is_known)
        && let Some(line) = lines.iter().find(|line| !line.is_setting())
    {
        let message = format!("this is not a client config: line {} is not of the form KEY=VALUE", line.number);
        return Err(Problem::new(message, SUPPORTED));
    }
    let clusters: BTreeSet<&str> = lines
        .iter()
        .filter(|line| line.key == BOOTSTRAP || line.key == librdkafka::BROKER_LIST)
        .map(|line| line.rest.trim_start_matches(['=', ':']).trim())
        .to_set();
    if clusters.len() > 1 && lines.iter().any(Line::is_section_header) {
        let message = "the sections of this INI file have different bootstrap servers";
        return Err(Problem::new(message, "copy one section to a file of its own"));
    }
    Ok(Format::Properties)
}

/// Checks that a loaded file may be used without a cluster on the command line.
///
/// # Errors
/// If the file has no bootstrap servers but seems to name them in a way that logbus does not read, or if it has no
/// known setting and no environment variable names a cluster. The command could then run on the wrong cluster.
pub fn check_names_cluster(file: &Properties, is_in_environment: bool) -> Result<(), Problem> {
    if file.get(BOOTSTRAP).is_some() {
        return Ok(());
    }
    let unknown: Vec<&str> = file.iter().map(|(key, _)| key).filter(|key| !is_known_config(key)).collect();
    let message = if let Some(key) = unknown.iter().find(|key| seems_to_name_brokers(key)) {
        format!("the file has the unknown setting {} instead of {BOOTSTRAP}", key.escape_debug())
    } else if !is_in_environment && unknown.len() == file.iter().count() {
        "the file has no known client setting, and does not name a cluster".to_owned()
    } else {
        return Ok(());
    };
    Err(Problem::new(message, format!("set {BOOTSTRAP} in the file, or name the cluster with -b or -C")))
}

fn seems_to_name_brokers(key: &str) -> bool {
    let letters: String = key.chars().filter(char::is_ascii_alphabetic).map(|c| c.to_ascii_lowercase()).collect();
    ["bootstrap", "bootstrapserver", "bootstrapservers", "brokerlist", "brokers"]
        .iter()
        .any(|end| letters.ends_with(end))
        || nearest_of(key, [BOOTSTRAP, librdkafka::BROKER_LIST]).is_some()
}
