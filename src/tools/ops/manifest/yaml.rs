//! Parses a manifest's YAML within stated limits.

use std::collections::HashMap;

use serde::de::DeserializeOwned;
use serde_saphyr::Error;
use serde_saphyr::budget::BudgetBreach;
use serde_saphyr::granit_parser::{Event, Parser};

use super::names;

/// The size limit of a manifest.
pub const MAX_BYTES: usize = 64 << 20;
/// The limit on keys, values, maps and lists, with aliases expanded. A topic with ten configs has 28.
const MAX_NODES: usize = 3_000_000;
/// A valid manifest is at most six levels deep.
const MAX_DEPTH: usize = 64;

const SEVERAL_DOCUMENTS: &str = "the file has several YAML documents, separated by `---`; a manifest is one document";

/// Parses one YAML or JSON document. The error is one line.
pub(super) fn parse<T: DeserializeOwned + Default>(text: &str) -> Result<T, String> {
    parse_within(text, MAX_NODES)
}

fn parse_within<T: DeserializeOwned + Default>(text: &str, max_nodes: usize) -> Result<T, String> {
    if text.len() > MAX_BYTES {
        return Err(too_many_bytes());
    }
    if text.contains('*') && expands_beyond(text, max_nodes) {
        return Err(too_many_nodes(max_nodes));
    }
    // Nodes and bytes bound time and memory. The library's other limits are raised so that these two decide.
    let max_events = max_nodes * 3;
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_nodes: max_nodes,
            max_total_scalar_bytes: MAX_BYTES,
            max_depth: MAX_DEPTH,
            max_events: max_events,
            max_aliases: max_nodes,
            max_anchors: max_nodes,
            max_merge_keys: max_nodes,
            max_recorded_anchor_events: max_events,
            enforce_alias_anchor_ratio: false,
        },
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: max_events },
        with_snippet: false,
    };
    let documents: Vec<Option<T>> = serde_saphyr::from_multiple_with_options(text, options)
        .map_err(|error| pasted_text(text, &error).unwrap_or_else(|| describe(&error, max_nodes)))?;
    // Documents without content, as after a trailing `---`, do not count.
    let mut documents = documents.into_iter().flatten();
    match (documents.next(), documents.next()) {
        (only, None) => Ok(only.unwrap_or_default()),
        _ => Err(SEVERAL_DOCUMENTS.to_owned()),
    }
}

/// Returns whether aliases expand the text beyond `max_nodes`. Counts without expanding, so that a small file is
/// rejected quickly.
fn expands_beyond(text: &str, max_nodes: usize) -> bool {
    let mut anchor_sizes: HashMap<usize, usize> = HashMap::new();
    // The anchor of each open collection, and the count before it.
    let mut open: Vec<(usize, usize)> = Vec::new();
    let mut nodes = 0;
    // Syntax errors are left to the real parse.
    for (event, _) in Parser::new_from_str(text).map_while(Result::ok) {
        match event {
            Event::Scalar { .. } => nodes += 1,
            Event::Alias { anchor_id: anchor, .. } => nodes += anchor_sizes.get(&anchor).copied().unwrap_or(1),
            Event::SequenceStart { anchor_id: anchor, .. } | Event::MappingStart { anchor_id: anchor, .. } => {
                open.push((anchor, nodes));
                nodes += 1;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                anchor_sizes.extend(open.pop().map(|(anchor, before)| (anchor, nodes - before)));
            }
            _ => {}
        }
        if nodes > max_nodes {
            return true;
        }
    }
    false
}

/// Detects artifacts of copying from a web page or a chat in the line of an error.
fn pasted_text(text: &str, error: &Error) -> Option<String> {
    let number = error.location()?.line();
    let line = text.lines().nth(usize::try_from(number).ok()?.checked_sub(1)?)?;
    if line.contains('\u{a0}') {
        Some(format!("line {number} has a no-break space (U+00A0); replace it with a plain space"))
    } else if line.starts_with("```") {
        Some(format!("line {number} is a Markdown code fence; remove it"))
    } else {
        None
    }
}

fn too_many_bytes() -> String {
    format!("the manifest exceeds the limit of {} MiB; split it into several files", MAX_BYTES >> 20)
}

fn describe(error: &Error, max_nodes: usize) -> String {
    match root_cause(error) {
        Error::Budget { breach: BudgetBreach::ScalarBytes { .. }, .. } => too_many_bytes(),
        Error::Budget { breach: BudgetBreach::Depth { .. }, .. } => {
            format!("the manifest exceeds the limit of {MAX_DEPTH} levels of nesting")
        }
        Error::Budget { breach: BudgetBreach::Documents { .. }, .. } => SEVERAL_DOCUMENTS.to_owned(),
        Error::Budget { breach, .. } if !matches!(breach, BudgetBreach::SequenceUnbalanced) => {
            too_many_nodes(max_nodes)
        }
        Error::AliasReplayLimitExceeded { .. } => too_many_nodes(max_nodes),
        _ => describe_content(error),
    }
}

/// Formats an error in a YAML file that is not a manifest as one line.
pub fn describe_yaml_error(text: &str, error: &Error) -> String {
    pasted_text(text, error).unwrap_or_else(|| describe_content(error))
}

fn root_cause(error: &Error) -> &Error {
    let mut cause = error.without_snippet();
    while let Error::AliasError { error, .. } = cause {
        cause = error.without_snippet();
    }
    cause
}

fn describe_content(error: &Error) -> String {
    match root_cause(error) {
        Error::Unexpected { expected: "mapping start", location } => {
            format!("line {}: expected `name: value` entries, or `{{}}` for none", location.line())
        }
        Error::DuplicateMappingKey { key: Some(key), location } => {
            format!("line {}: duplicate key `{key}`", location.line())
        }
        _ => {
            let text = error.to_string();
            let line = text.lines().next().unwrap_or_default();
            names::suggest_field(&text)
                .map_or_else(|| line.to_owned(), |meant| format!("{line}: did you mean {meant}?"))
        }
    }
}

fn too_many_nodes(max_nodes: usize) -> String {
    format!(
        "the manifest exceeds the limit of {max_nodes} keys and values, with aliases expanded; split it into several files"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::Declared;

    fn manifest(first: &str, others: &str, topics: usize) -> String {
        let others: String = (1..topics).map(|n| format!("  t{n}: {others}\n")).collect();
        format!("topics:\n  t0: {first}\n{others}")
    }

    #[test]
    fn thousands_of_topics_may_share_an_anchor() {
        for (others, count) in [("*shared", 120), ("{<<: *shared, replication_factor: 1}", 10_500)] {
            let topics =
                parse::<Declared>(&manifest("&shared {partitions: 6}", others, count)).unwrap().topics.unwrap();
            assert_eq!(topics.values().filter(|topic| topic.partitions == Some(6)).count(), count);
        }
    }

    #[test]
    fn the_export_of_a_large_cluster_is_read() {
        let topic = "{partitions: 6, replication_factor: 3, configs: {a: 1, b: 2, c: 3, d: 4}}";
        assert_eq!(parse::<Declared>(&manifest(topic, topic, 16_500)).unwrap().topics.unwrap().len(), 16_500);
    }

    #[test]
    fn a_manifest_over_a_limit_is_rejected_with_that_limit() {
        let configs: Vec<String> = (0..100).map(|n| format!("k{n}: 1")).collect();
        let text = manifest(&format!("&shared {{configs: {{{}}}}}", configs.join(", ")), "*shared", 100);
        assert!(parse_within::<Declared>(&text, 30_000).is_ok() && expands_beyond(&text, 20_000));
        assert_eq!(parse_within::<Declared>(&manifest("{}", "{}", 100), 50).unwrap_err(), too_many_nodes(50));
        assert_eq!(parse_within::<Declared>(&text, 10_000).unwrap_err(), too_many_nodes(10_000));
        assert_eq!(parse::<Declared>(&" ".repeat(MAX_BYTES + 1)).unwrap_err(), too_many_bytes());
    }

    #[test]
    fn errors_name_the_cause_and_not_the_library() {
        assert_eq!(parse::<Declared>("topics:\n  a: {}\n  a: {}\n").unwrap_err(), "line 3: duplicate key `a`");
        assert!(parse::<Declared>("topics: {}\n---\ntopics: {}\n").unwrap_err().contains("several YAML documents"));
        assert!(
            parse::<Declared>("topics:\n  a:\n").unwrap_err().starts_with("line 2: expected `name: value` entries")
        );
        assert!(
            parse::<Declared>("topics:\n\u{a0}\u{a0}a: {}\n").unwrap_err().starts_with("line 2 has a no-break space")
        );
        assert!(
            parse::<Declared>("```yaml\ntopics: {}\n```\n").unwrap_err().starts_with("line 1 is a Markdown code fence")
        );
    }

    #[test]
    fn empty_documents_around_the_manifest_are_ignored() {
        assert_eq!(
            parse::<Declared>("---\ntopics: {a: {}}\n---\n").unwrap(),
            parse::<Declared>("topics: {a: {}}").unwrap()
        );
    }
}
