//! `meta.properties`: which cluster, node and directory the files belong to (`MetaProperties`).

use std::fmt::Write;
use std::fs;
use std::path::Path;

use super::write_atomically;
use crate::error::{IoContext, LogError};
use logbus_model::{BrokerId, SortRows as _, Uuid};

/// The file's name.
pub const META_PROPERTIES_FILE: &str = "meta.properties";

/// The content of `meta.properties`. Unknown keys are preserved.
///
/// A broker that started with ZooKeeper wrote version 0, which has `broker.id` for `node.id`. Kafka keeps that version
/// after the migration to KRaft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    /// `cluster.id`.
    pub cluster_id: String,
    /// `node.id`.
    pub node_id: BrokerId,
    /// `directory.id` (KIP-858); absent in files from before 3.7.
    pub directory_id: Option<Uuid>,
    /// All other properties, in file order. They include `version` if it is 0.
    pub other: Vec<(String, String)>,
}

impl MetaProperties {
    /// Reads the file of a log directory. Returns `None` if the directory is not formatted.
    ///
    /// # Errors
    /// [`LogError`] if the file cannot be read, lacks a key or has another version.
    pub fn read(log_dir: &Path) -> Result<Option<MetaProperties>, LogError> {
        let path = log_dir.join(META_PROPERTIES_FILE);
        match fs::read(&path) {
            Ok(bytes) => {
                let text = String::from_utf8_lossy(&bytes);
                MetaProperties::parse(&text).map(Some).map_err(|reason| LogError::corrupt(&path, reason))
            }
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e).at("read", &path),
        }
    }

    /// Replaces the file of a log directory.
    pub fn write(&self, log_dir: &Path) -> Result<(), LogError> {
        write_atomically(&log_dir.join(META_PROPERTIES_FILE), self.render().as_bytes())
    }

    /// Returns whether a broker in ZooKeeper mode created the directory.
    pub fn is_version_0(&self) -> bool {
        self.other.iter().any(|(key, value)| key == "version" && value == "0")
    }

    /// Parses the text of a file.
    fn parse(text: &str) -> Result<MetaProperties, String> {
        let mut version = None;
        let mut cluster_id = None;
        let mut node_id = None;
        let mut directory_id = None;
        let mut other = Vec::new();
        for (key, value) in pairs(text) {
            match key.as_str() {
                "version" => version = Some(value),
                "cluster.id" => cluster_id = Some(value),
                "node.id" => node_id = Some(value),
                "directory.id" => directory_id = Some(value),
                _ => other.push((key, value)),
            }
        }
        let id_key = match version.as_deref() {
            Some("1") => "node.id",
            Some("0") => {
                node_id = other.iter().position(|(key, _)| key == "broker.id").map(|at| other.remove(at).1);
                other.push(("version".to_owned(), "0".to_owned()));
                "broker.id"
            }
            Some(v) => return Err(format!("version `{v}` is not supported, expected 0 or 1")),
            None => return Err("`version` is missing".to_owned()),
        };
        let node_id = node_id.ok_or_else(|| format!("`{id_key}` is missing"))?;
        let node_id = node_id.parse().map_err(|_| format!("{id_key} `{node_id}` is not a number"))?;
        let directory_id = directory_id.map(|id| id.parse().map_err(|e| format!("directory.id: {e}"))).transpose()?;
        let cluster_id = cluster_id.ok_or("`cluster.id` is missing")?;
        Ok(MetaProperties { cluster_id, node_id: BrokerId(node_id), directory_id, other })
    }

    /// Renders the file, with sorted keys.
    fn render(&self) -> String {
        let mut pairs = vec![("cluster.id".to_owned(), self.cluster_id.clone())];
        if self.is_version_0() {
            pairs.push(("broker.id".to_owned(), self.node_id.to_string()));
        } else {
            pairs.extend([("version".to_owned(), "1".to_owned()), ("node.id".to_owned(), self.node_id.to_string())]);
        }
        pairs.extend(self.directory_id.map(|id| ("directory.id".to_owned(), id.to_string())));
        pairs.extend(self.other.iter().cloned());
        pairs.sort_rows();
        let mut text = String::new();
        for (key, value) in pairs {
            let _ = writeln!(text, "{}={}", escape(&key, true), escape(&value, false));
        }
        text
    }
}

/// Parses the keys and values of a Java properties file. Line continuations do not occur in these files.
fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with(['#', '!'])).map(|line| {
        let mut split = line.len();
        let mut escaped = false;
        for (at, c) in line.char_indices() {
            if !escaped && matches!(c, '=' | ':' | ' ' | '\t') {
                split = at;
                break;
            }
            escaped = c == '\\' && !escaped;
        }
        let (key, rest) = line.split_at(split);
        let rest = rest.trim_start_matches([' ', '\t']);
        let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest).trim_start_matches([' ', '\t']);
        (unescape(key), unescape(rest))
    })
}

fn unescape(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            out.push(c);
            continue;
        }
        match chars.next() {
            Some('t') => out.push('\t'),
            Some('n') => out.push('\n'),
            Some('r') => out.push('\r'),
            Some('f') => out.push('\u{c}'),
            Some('u') => {
                let hex: String = chars.by_ref().take(4).collect();
                let unit = u32::from_str_radix(&hex, 16).unwrap_or(0xfffd);
                out.push(char::from_u32(unit).unwrap_or(char::REPLACEMENT_CHARACTER));
            }
            Some(c) => out.push(c),
            None => {}
        }
    }
    out
}

fn escape(text: &str, key: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for (i, c) in text.chars().enumerate() {
        match c {
            '\\' | '=' | ':' | '#' | '!' => out.extend(['\\', c]),
            ' ' if key || i == 0 => out.push_str("\\ "),
            '\t' => out.push_str("\\t"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            _ => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROM_KAFKA: &str = "#\n#Sat Nov 22 12:00:00 UTC 2026\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\nnode.id=1\nversion=1\nsome\\:thing = else\\=where\n";

    #[test]
    fn parses_kafkas_file_and_preserves_unknown_keys() {
        let meta = MetaProperties::parse(FROM_KAFKA).unwrap();
        assert_eq!(meta.cluster_id, "MkU3OEVBNTcwNTJENDM2Qg");
        assert_eq!(meta.node_id, BrokerId(1));
        assert_eq!(meta.directory_id, Some(Uuid(1)));
        assert_eq!(meta.other, [("some:thing".to_owned(), "else=where".to_owned())]);
        assert_eq!(MetaProperties::parse(&meta.render()), Ok(meta));
    }

    #[test]
    fn a_file_from_zookeeper_mode_keeps_its_version() {
        let text = "broker.id=3\ncluster.id=x\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAQ\nversion=0\n";
        let meta = MetaProperties::parse(text).unwrap();
        assert_eq!((meta.node_id, meta.is_version_0(), &*meta.render()), (BrokerId(3), true, text));
        assert!(!MetaProperties::parse(FROM_KAFKA).unwrap().is_version_0());
    }

    #[test]
    fn reports_missing_keys_and_unsupported_versions() {
        assert!(MetaProperties::parse("version=1\ncluster.id=x\n").unwrap_err().contains("node.id"));
        assert!(MetaProperties::parse("version=0\ncluster.id=x\nnode.id=1\n").unwrap_err().contains("broker.id"));
        assert!(MetaProperties::parse("version=2\n").unwrap_err().contains("version `2`"));
        assert!(MetaProperties::parse("").unwrap_err().contains("version"));
    }
}
