//! A YAML document as a tree whose scalars stay as written, so that a password such as `007` or `no` is not converted.

use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

use crate::Problem;

/// The limit on levels of nesting, with aliases expanded.
const MAX_DEPTH: usize = 64;
/// The limit on nodes, including the entries that merge keys copy.
const MAX_NODES: usize = 200_000;

/// A value. Aliases share their content.
#[derive(Clone)]
pub(crate) struct Node {
    line: usize,
    depth: usize,
    value: Value,
}

#[derive(Clone)]
enum Value {
    Null,
    Text(Rc<str>),
    List(Rc<[Node]>),
    /// Each value under its key in lowercase, with the key as written.
    Map(Rc<BTreeMap<String, (Rc<str>, Node)>>),
}

/// A map or list whose end has not been read.
struct Open {
    line: usize,
    anchor: usize,
    items: Vec<Node>,
}

fn invalid(line: usize, what: &str) -> Problem {
    let hint = "correct the YAML; a value that starts with a symbol or contains `: ` needs quotes";
    Problem::new(format!("line {line}: {what}"), hint)
}

/// Parses one YAML or JSON document. Errors quote no value.
pub(crate) fn parse(text: &str) -> Result<Node, Problem> {
    check_pasted(text)?;
    let (mut open, mut anchors, mut root) = (Vec::<Open>::new(), HashMap::<usize, Node>::new(), None);
    let mut nodes = 0;
    for item in Parser::new_from_str(text) {
        let (event, span) = item.map_err(|error| invalid(error.marker().line(), &error.info()))?;
        let line = span.start.line();
        let is_map = matches!(event, Event::MappingEnd { .. });
        let (node, anchor) = match event {
            // Go's parser drops an unknown tag, and with it the start of a password such as `!abc`.
            Event::Scalar { tag: Some(_), .. } => return Err(invalid(line, "a value starts with `!`")),
            Event::Scalar { value: text, style, anchor_id: anchor, .. } => {
                let is_null =
                    matches!(style, ScalarStyle::Plain { .. }) && matches!(&*text, "" | "~" | "null" | "Null" | "NULL");
                (
                    Node { line, depth: 0, value: if is_null { Value::Null } else { Value::Text(Rc::from(&*text)) } },
                    anchor,
                )
            }
            Event::Alias { anchor_id: anchor, .. } => {
                (anchors.get(&anchor).cloned().ok_or_else(|| invalid(line, "unknown alias"))?, 0)
            }
            Event::SequenceStart { anchor_id: anchor, .. } | Event::MappingStart { anchor_id: anchor, .. } => {
                open.push(Open { line, anchor, items: Vec::new() });
                continue;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => {
                let Some(Open { line, anchor, items }) = open.pop() else { continue };
                let depth = 1 + items.iter().map(|item| item.depth).max().unwrap_or(0);
                let value = if is_map { map(&items, &mut nodes)? } else { Value::List(items.into()) };
                (Node { line, depth, value }, anchor)
            }
            _ => continue,
        };
        nodes += 1;
        if node.depth > MAX_DEPTH || nodes > MAX_NODES {
            return Err(too_large());
        }
        if anchor != 0 {
            anchors.insert(anchor, node.clone());
        }
        match open.last_mut() {
            Some(parent) => parent.items.push(node),
            None if node.is_null() => {}
            None if root.is_none() => root = Some(node),
            None => {
                let message = "the file has several YAML documents, separated by `---`";
                return Err(Problem::new(message, "put each in a file of its own"));
            }
        }
    }
    Ok(root.unwrap_or(Node { line: 1, depth: 0, value: Value::Null }))
}

fn too_large() -> Problem {
    Problem::new(format!("the YAML exceeds {MAX_NODES} values or {MAX_DEPTH} levels of nesting"), "check the path")
}

/// Detects artifacts of copying from a web page or a chat.
fn check_pasted(text: &str) -> Result<(), Problem> {
    for (number, line) in (1..).zip(text.lines()) {
        if line.trim_start_matches([' ', '-']).starts_with('\u{a0}') || line.contains(":\u{a0}") {
            let message = format!("line {number} has a no-break space (U+00A0)");
            return Err(Problem::new(message, "replace it with a plain space"));
        }
        if line.starts_with("```") {
            return Err(Problem::new(format!("line {number} is a Markdown code fence"), "remove it"));
        }
    }
    Ok(())
}

/// Builds a map from alternating keys and values, and applies its merge keys.
fn map(items: &[Node], nodes: &mut usize) -> Result<Value, Problem> {
    let mut entries = BTreeMap::new();
    let mut merged = Vec::new();
    for pair in items.as_chunks::<2>().0 {
        let key = &pair[0];
        let value = &pair[1];
        let Value::Text(name) = &key.value else { return Err(invalid(key.line, "a key is not text")) };
        if &**name == "<<" {
            merged.extend(value.items());
        } else if entries.insert(name.to_lowercase(), (Rc::clone(name), value.clone())).is_some() {
            return Err(Problem::new(
                format!("line {}: duplicate key {}", key.line, shown(name)),
                "remove one of them",
            ));
        }
    }
    for source in merged {
        let Value::Map(inherited) = &source.value else { return Err(invalid(source.line, "`<<` needs a map")) };
        *nodes += inherited.len();
        if *nodes > MAX_NODES {
            return Err(too_large());
        }
        for (key, entry) in inherited.iter() {
            entries.entry(key.clone()).or_insert_with(|| entry.clone());
        }
    }
    Ok(Value::Map(Rc::new(entries)))
}

/// Quotes a key for a message. In `{password:abc}` the value is a part of the key, so it ends at the first symbol.
pub(crate) fn shown(key: &str) -> String {
    format!("`{}`", key.split([':', '=', ' ']).next().unwrap_or_default())
}

impl Node {
    /// Returns the line where the value starts.
    pub const fn line(&self) -> usize {
        self.line
    }

    /// Returns whether the value is null or missing.
    pub const fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    /// Returns whether this is a map.
    pub const fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    /// Returns the text of a scalar.
    pub fn text(&self) -> Option<&str> {
        if let Value::Text(text) = &self.value { Some(text) } else { None }
    }

    /// Returns the items of a list. Any other value counts as a list of one, and null as an empty one.
    pub fn items(&self) -> &[Node] {
        match &self.value {
            Value::List(items) => items,
            Value::Null => &[],
            Value::Text(_) | Value::Map(_) => std::slice::from_ref(self),
        }
    }

    /// Returns the entries of a map, sorted by key.
    pub fn entries(&self) -> Vec<(&str, &Node)> {
        let Value::Map(entries) = &self.value else { return Vec::new() };
        entries.values().map(|(key, value)| (&**key, value)).collect()
    }

    /// Returns the value of a key, even if it is null. Ignores case, as kafkactl does.
    pub fn get(&self, key: &str) -> Option<&Node> {
        let Value::Map(entries) = &self.value else { return None };
        entries.get(&key.to_lowercase()).map(|(_, value)| value)
    }
}
