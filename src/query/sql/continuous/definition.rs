//! The things that a named query takes from the sample and the clock, in the form in which it stores them. With them,
//! the same statement means the same after a restart. It does no I/O.
//!
//! Only the columns that the statement names are stored. `SELECT *` needs none, because it writes the whole value.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::columns::{Column, Source};
use crate::statement::Times;
use crate::stored_columns::{StoredColumn, StoredColumns};
use crate::tokens::{Kind, tokenize};
use logbus_model::CollectRows as _;
use logbus_model::base64_encode;

/// Maximum size as JSON. The rest of a checkpoint takes less than 540 of the 4096 bytes that a broker allows by default.
const MAX_BYTES: usize = 3_550;
/// Number of base64 digits in the hash of a name.
const HASH_DIGITS: usize = 6;

/// The stored meaning of a statement.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Definition {
    /// A number that grows with each change. A partition that the statement no longer reads keeps an older one.
    pub revision: u64,
    /// The hash of the statement, unless its columns did not fit.
    statement: Option<String>,
    /// The column with the event time, in lower case.
    #[serde(skip_serializing_if = "Option::is_none")]
    time_column: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub times: Times,
    /// The names of the columns of each type.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    columns: BTreeMap<String, Vec<String>>,
    /// The same as a sequence of hashes, if the names are too long. The statement has the names themselves.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    hashed: BTreeMap<String, String>,
    /// The field of each column that has another name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    fields: BTreeMap<String, String>,
    /// The named formats, for `source key`, `source value`, `target key` and `target value`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    formats: BTreeMap<String, String>,
}

impl Definition {
    /// Returns the definition for a statement that was prepared with this one, or `None` if it is too large.
    pub fn updated(
        &self,
        statement: &str,
        columns: &[Column],
        time_column: Option<&str>,
        times: &Times,
    ) -> Option<Definition> {
        if self.is_for(statement) {
            return Some(self.clone());
        }
        let bare = Definition {
            revision: self.revision.saturating_add(1),
            time_column: time_column.map(str::to_ascii_lowercase),
            times: times.clone(),
            formats: self.formats.clone(),
            ..Definition::default()
        };
        let names = names(statement);
        let stored = self.stored_columns(statement).columns;
        let lower_case = lower_case(&names);
        let with_columns = |is_hashed: bool| {
            let mut definition = Definition { statement: Some(statement_hash(statement)), ..bare.clone() };
            for column in columns.iter().filter(|column| lower_case.contains(&column.name.to_ascii_lowercase())) {
                let earlier = stored.iter().find(|stored| stored.source == column.source);
                let type_name = earlier.map_or(column.type_name(), |stored| &stored.type_name);
                definition.add(column, type_name, is_hashed && names.contains(&column.name));
            }
            definition
        };
        let fits = |definition: &Definition| serde_json::to_vec(definition).is_ok_and(|json| json.len() <= MAX_BYTES);
        [with_columns(false), with_columns(true), bare.clone()].into_iter().find(fits)
    }

    fn add(&mut self, column: &Column, type_name: &str, is_hashed: bool) {
        match &column.source {
            Source::Field(field) if *field != column.name => {
                self.fields.insert(column.name.clone(), field.clone());
            }
            Source::Field(_) | Source::Key | Source::Value => {}
            _ => return,
        }
        if is_hashed {
            self.hashed.entry(type_name.to_owned()).or_default().push_str(&name_hash(&column.name));
        } else {
            self.columns.entry(type_name.to_owned()).or_default().push(column.name.clone());
        }
    }

    /// Returns whether this has the columns of exactly this statement.
    pub fn is_for(&self, statement: &str) -> bool {
        self.statement == Some(statement_hash(statement))
    }

    /// Returns whether windows were assigned by another column.
    pub fn has_other_time_column(&self, time_column: Option<&str>) -> bool {
        self.time_column.as_deref().zip(time_column).is_some_and(|(ours, other)| !ours.eq_ignore_ascii_case(other))
    }

    /// Returns this definition with the formats of a run, or what has changed about them.
    pub fn with_formats(&self, formats: BTreeMap<String, String>) -> Result<Definition, String> {
        let is_changed = |part: &&String| self.formats.get(*part) != formats.get(*part);
        // A query has revision 0 until it stores its first definition.
        match self.formats.keys().chain(formats.keys()).find(is_changed).filter(|_| self.revision > 0) {
            Some(part) => {
                Err(format!("had the {part} format {}", self.formats.get(part).map_or("auto", String::as_str)))
            }
            None => Ok(Definition { formats, ..self.clone() }),
        }
    }

    /// Returns the stored columns that a statement names. Only a changed statement can get other fields by name.
    pub fn stored_columns(&self, statement: &str) -> StoredColumns {
        let names = names(statement);
        let lower_case = lower_case(&names);
        let by_hash: BTreeMap<Vec<u8>, &String> = names.iter().map(|name| (name_hash(name).into(), name)).to_map();
        let listed = self.columns.iter().flat_map(|(kind, names)| names.iter().map(move |name| (name, kind)));
        let hashed = self.hashed.iter().flat_map(|(kind, hashes)| {
            hashes.as_bytes().chunks(HASH_DIGITS).filter_map(|hash| by_hash.get(hash)).map(move |name| (*name, kind))
        });
        let column = |(name, kind): (&String, &String)| {
            let source = match name.as_str() {
                "key" => Source::Key,
                "value" => Source::Value,
                _ => Source::Field(self.fields.get(name).unwrap_or(name).clone()),
            };
            StoredColumn { name: name.clone(), source, type_name: kind.clone() }
        };
        let named = listed.chain(hashed).filter(|(name, _)| lower_case.contains(&name.to_ascii_lowercase()));
        let columns = named.map(column).collect();
        StoredColumns { columns, reserved: if self.is_for(statement) { lower_case } else { BTreeSet::new() } }
    }
}

/// Returns everything in a statement that can name a column. Text can: `time => 'created'`.
fn names(statement: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    let mut bracket = None;
    for token in tokenize(statement) {
        if token.kind != Kind::Symbol {
            names.insert(token.unquoted());
        } else if token.is("[") {
            bracket = bracket.or(Some(token.span.end));
        } else if token.is("]") {
            names.extend(bracket.take().map(|start| statement[start..token.span.start].to_owned()));
        }
    }
    names
}

fn lower_case(names: &BTreeSet<String>) -> BTreeSet<String> {
    names.iter().map(|name| name.to_ascii_lowercase()).to_set()
}

/// Returns a hash that ignores whitespace and comments.
fn statement_hash(statement: &str) -> String {
    hash(&tokenize(statement).iter().map(|token| token.text).collect::<Vec<_>>().join(" "))
}

fn name_hash(name: &str) -> String {
    hash(name)[..HASH_DIGITS].to_owned()
}

/// Returns the 64-bit FNV-1a hash in base64, lowest byte first. It is stored, so it must never change.
fn hash(text: &str) -> String {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    base64_encode(&text.bytes().fold(0xcbf2_9ce4_8422_2325, step).to_le_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the columns for a list such as `id:INTEGER value_key=key:TEXT`.
    fn sample(list: &str) -> Vec<Column> {
        let column = |entry: &str| {
            let (names, type_name) = entry.split_once(':').unwrap();
            let (name, field) = names.split_once('=').unwrap_or((names, names));
            let mut column = Column::untyped(name.into(), Source::Field(field.into()));
            assert!(column.set_type_name(type_name));
            column
        };
        list.split_whitespace().map(column).collect()
    }

    /// Starts a statement on a sample, and returns its columns and what it stores.
    fn start(stored: &Definition, statement: &str, sampled: &str) -> (Vec<Column>, Definition) {
        let columns = stored.stored_columns(statement).apply(sample(sampled));
        let definition = stored.updated(statement, &columns, None, &Times::new()).unwrap();
        (columns, serde_json::from_str(&serde_json::to_string(&definition).unwrap()).unwrap())
    }

    #[test]
    fn the_same_statement_keeps_its_columns_and_aliases_whatever_the_sample_has() {
        let statement = "SELECT P / 2 AS half, \"id\", value_id FROM t WHERE [error] NOT NULL AND half > 1";
        let first = "p:REAL error:TEXT ID:INTEGER value_id=id:TEXT other:TEXT";
        let (_, stored) = start(&Definition::default(), statement, first);
        let (columns, again) = start(&stored, &format!(" {statement} -- again"), "id:TEXT half:TEXT p:INTEGER n:TEXT");
        assert_eq!(columns, sample("value_id=id:TEXT p:REAL n:TEXT ID:INTEGER error:TEXT"));
        assert_eq!(again, stored);
    }

    #[test]
    fn a_changed_statement_keeps_the_stored_types_and_gets_new_fields() {
        let (_, stored) = start(&Definition::default(), "SELECT p, rare, gone FROM t", "p:REAL rare:TEXT gone:TEXT");
        let (columns, changed) = start(&stored, "SELECT p, rare, added FROM t", "p:INTEGER added:TEXT");
        assert_eq!((columns, changed.revision), (sample("p:REAL added:TEXT rare:TEXT"), 2));
    }

    #[test]
    fn five_hundred_long_names_fit_unless_the_statement_spells_them_differently() {
        let names: Vec<String> = (0..500).map(|number| format!("aFieldWithALongName{number}")).collect();
        let statement = format!("SELECT {} FROM t", names.join(", "));
        let sampled = names.join(":REAL ") + ":REAL";
        let (_, stored) = start(&Definition::default(), &statement, &sampled);
        assert_eq!(start(&stored, &statement, "").0, sample(&sampled));
        let other_case = statement.to_lowercase();
        assert!(!start(&Definition::default(), &other_case, &sampled).1.is_for(&other_case));
    }

    #[test]
    fn a_type_of_a_later_release_gives_way_to_the_sample_and_stays_stored() {
        let stored = serde_json::from_str(r#"{"revision":4,"columns":{"VECTOR":["a","b"]},"more":1}"#).unwrap();
        let (columns, updated) = start(&stored, "SELECT a, b FROM t", "a:TEXT");
        assert_eq!((columns, updated.columns), (sample("a:TEXT b:ANY"), stored.columns));
    }

    #[test]
    fn the_stored_form_is_stable() {
        let statement = "SELECT a, value_key, b FROM tumble('t', '1s', time => 'at') WHERE at > ago('1h')";
        let json = r#"{"revision":1,"statement":"iUSpgNGPLgo=","time_column":"at","times":{"ago('1h')":5},"columns":{"REAL":["a"],"TEXT":["value_key"],"TIMESTAMP":["at"]},"fields":{"value_key":"key"}}"#;
        let columns = sample("a:REAL value_key=key:TEXT at:TIMESTAMP");
        let times = [("ago('1h')".into(), 5)].into();
        let definition = Definition::default().updated(statement, &columns, Some("At"), &times);
        assert_eq!(serde_json::to_string(&definition).unwrap(), json);
        let hashed: Definition = serde_json::from_str(r#"{"hashed":{"REAL":"jOwBhkpfEBhk"}}"#).unwrap();
        assert_eq!(hashed.stored_columns(statement).apply(Vec::new()), sample("a:REAL b:REAL"));
    }
}
