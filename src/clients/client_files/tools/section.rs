//! Typed access to a YAML map, with errors that name the line.

use crate::yaml::{Node, shown};
use crate::{Draft, Problem};

/// A YAML map.
#[derive(Clone, Copy)]
pub(crate) struct Section<'a>(&'a Node);

fn wrong_type(node: &Node, name: &str, expected: &str) -> Problem {
    Problem::new(format!("line {}: {name} must be {expected}", node.line()), "correct the file")
}

impl<'a> Section<'a> {
    /// Checks that a node is a map. `name` describes it in the error.
    pub fn new(node: &'a Node, name: &str) -> Result<Section<'a>, Problem> {
        if node.is_map() { Ok(Section(node)) } else { Err(wrong_type(node, name, "a map of `key: value` entries")) }
    }

    fn get(self, key: &str) -> Option<&'a Node> {
        self.0.get(key).filter(|node| !node.is_null())
    }

    /// Returns whether a key has a value.
    pub fn has(self, key: &str) -> bool {
        self.get(key).is_some()
    }

    /// Returns a nested map, unless it is missing or null.
    pub fn section(self, key: &str) -> Result<Option<Section<'a>>, Problem> {
        self.get(key).map(|node| Section::new(node, key)).transpose()
    }

    /// Returns a scalar, unless it is missing or empty.
    pub fn text(self, key: &str) -> Result<Option<&'a str>, Problem> {
        let text = self.get(key).map(|node| node.text().ok_or_else(|| wrong_type(node, key, "text"))).transpose()?;
        Ok(text.filter(|text| !text.is_empty()))
    }

    /// Returns the scalars of a list.
    pub fn list(self, key: &str) -> Result<Vec<&'a str>, Problem> {
        let items = self.get(key).map_or(&[][..], Node::items);
        items.iter().map(|item| item.text().ok_or_else(|| wrong_type(item, key, "a list of texts"))).collect()
    }

    /// Returns the words of a list, or of a text with commas or spaces.
    pub fn words(self, key: &str) -> Result<Vec<&'a str>, Problem> {
        let words = self.list(key)?.into_iter().flat_map(|item| item.split([',', ' ']));
        Ok(words.filter(|word| !word.is_empty()).collect())
    }

    /// Returns a boolean, which is false if it is missing.
    pub fn flag(self, key: &str) -> Result<bool, Problem> {
        let Some(node) = self.get(key) else { return Ok(false) };
        match node.text().map(str::to_ascii_lowercase).as_deref() {
            Some("true" | "yes" | "on" | "1") => Ok(true),
            Some("false" | "no" | "off" | "0") => Ok(false),
            _ => Err(wrong_type(node, key, "true or false")),
        }
    }

    /// Copies a scalar to a config, if it is set.
    pub fn copy(self, key: &str, draft: &mut Draft, config: &str) -> Result<(), Problem> {
        let Some(text) = self.text(key)? else { return Ok(()) };
        if logbus_config::has_placeholder(text) {
            let message = format!("{key} contains `${{`, which logbus would read as a placeholder");
            return Err(Problem::new(message, format!("remove it from the file, and use `--set {config}=VALUE`")));
        }
        draft.set(config, text);
        Ok(())
    }

    fn unknown(self, known: &[&str]) -> Vec<(&'a str, &'a Node)> {
        let mut entries = self.0.entries();
        entries.retain(|(key, _)| !known.iter().any(|name| name.eq_ignore_ascii_case(key)));
        entries
    }

    /// Fails if a security section has any other key, because ignoring it could change the client's identity or trust.
    pub fn allow_only(self, known: &[&str]) -> Result<(), Problem> {
        self.unknown(known).first().map_or(Ok(()), |(key, node)| Err(unknown_key(key, node, known)))
    }

    /// Warns about every other key, and fails for one that seems to be a misplaced or misspelled security setting.
    pub fn warn_about_others(self, known: &[&str], draft: &mut Draft) -> Result<(), Problem> {
        for (key, node) in self.unknown(known) {
            let lowercase = key.to_ascii_lowercase();
            if ["tls", "ssl", "sasl", "secur", "user", "pass"].iter().any(|part| lowercase.contains(part)) {
                return Err(unknown_key(key, node, known));
            }
            draft.ignore(&format!("the key {}", shown(key)), "logbus has no equivalent");
        }
        Ok(())
    }
}

fn unknown_key(key: &str, node: &Node, known: &[&str]) -> Problem {
    let hint = format!("check its spelling and indentation; the keys here are {}", known.join(", "));
    Problem::new(format!("line {}: unknown key {}", node.line(), shown(key)), hint)
}
