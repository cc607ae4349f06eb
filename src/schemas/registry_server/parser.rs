//! Resolves references and parses schemas on demand, with a bounded cache.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use serde_json::Value;

use crate::content::{Content, Reference};
use crate::state::{State, Version};
use crate::subject::{self, context_of};
use logbus_schema::{Dependency, Schema, SchemaType};

/// Maximum number of schemas that one schema refers to, directly or indirectly.
pub(crate) const MAX_REFERENCES: usize = 1000;
/// Maximum length of a chain of references.
pub(crate) const MAX_REFERENCE_DEPTH: usize = 100;
/// Maximum total size of the schemas that one schema refers to.
const MAX_REFERENCED_BYTES: usize = 16 << 20;
/// Size of the source texts in each of the cache's two generations.
const GENERATION_BYTES: usize = 4 << 20;
/// The size that a cache entry counts for, in addition to its text.
const ENTRY_OVERHEAD_BYTES: usize = 1024;

type Digest = [u8; 16];

/// Digests of a schema's printed forms, to recognize it however it was stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fingerprints {
    canonical: Digest,
    normalized: Digest,
}

impl Fingerprints {
    /// Prints a schema in both forms.
    pub fn of(schema: &Schema) -> Fingerprints {
        let canonical = Md5::digest(schema.canonical());
        let normalized = Md5::digest(schema.normalized());
        Fingerprints { canonical: canonical.into(), normalized: normalized.into() }
    }

    /// Prints an Avro schema in both forms, with the types of its references defined in place.
    fn of_inlined(schema: &Schema) -> Option<Fingerprints> {
        let canonical = Md5::digest(schema.inlined(false)?);
        let normalized = Md5::digest(schema.inlined(true)?);
        Some(Fingerprints { canonical: canonical.into(), normalized: normalized.into() })
    }

    /// Returns whether two schemas are the same, as they are or after normalization.
    pub fn matches(&self, other: &Fingerprints, normalize: bool) -> bool {
        if normalize { self.normalized == other.normalized } else { self.canonical == other.canonical }
    }
}

/// A parser whose cache is keyed by the source texts, so that no change of the state invalidates it.
#[derive(Default)]
pub(crate) struct Parser(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    young: HashMap<Digest, Arc<Schema>>,
    young_bytes: usize,
    old: HashMap<Digest, Arc<Schema>>,
}

impl Parser {
    /// Parses a schema of a subject leniently; see [`Schema::violation`]. The error is the reason why it is unusable.
    pub fn parse(&self, state: &State, subject: &str, content: &Content) -> Result<Arc<Schema>, String> {
        let mut resolver = Resolver { state, seen: HashSet::new(), resolved: Vec::new(), bytes: 0 };
        resolver.visit(subject, &content.references, 0)?;
        let mut digest = Md5::new_with_prefix(content.kind.name());
        for text in resolver.resolved.iter().flat_map(|(name, text)| [*name, *text]).chain([content.text.as_str()]) {
            digest.update(text.len().to_be_bytes());
            digest.update(text);
        }
        let key: Digest = digest.finalize().into();
        let cached = {
            let cache = self.0.lock();
            if let Some(schema) = cache.young.get(&key) {
                return Ok(schema.clone());
            }
            cache.old.get(&key).cloned()
        };
        let dependency = |(name, text): &(&str, &str)| Dependency { name: (*name).into(), text: (*text).into() };
        let schema = match cached {
            Some(schema) => schema,
            None => {
                let dependencies: Vec<Dependency> = resolver.resolved.iter().map(dependency).collect();
                Arc::new(Schema::parse_stored(content.kind, &content.text, &dependencies).map_err(|e| e.0)?)
            }
        };
        let bytes = content.text.len() + resolver.bytes + ENTRY_OVERHEAD_BYTES;
        let mut cache = self.0.lock();
        if cache.young_bytes + bytes > GENERATION_BYTES {
            cache.old = std::mem::take(&mut cache.young);
            cache.young_bytes = 0;
        }
        cache.young_bytes += bytes;
        cache.young.insert(key, schema.clone());
        Ok(schema)
    }

    /// Parses a stored version.
    pub fn parse_version(&self, state: &State, version: &Version) -> Result<Arc<Schema>, String> {
        self.parse(state, &version.subject, &version.content)
    }

    /// Returns the fingerprints of a stored version, or `None` if it cannot be parsed.
    pub fn fingerprints(&self, state: &State, version: &Version) -> Option<Fingerprints> {
        if let Some(known) = version.fingerprints.get() {
            return Some(*known);
        }
        let schema = self.parse_version(state, version).ok()?;
        Some(*version.fingerprints.get_or_init(|| Fingerprints::of(&schema)))
    }

    /// Returns the fingerprints that a stored Avro schema with references would have without them.
    pub fn inlined_fingerprints(&self, state: &State, version: &Version) -> Option<Fingerprints> {
        if version.content.kind != SchemaType::Avro || version.content.references.is_empty() {
            return None;
        }
        Fingerprints::of_inlined(&*self.parse_version(state, version).ok()?)
    }

    /// Returns whether `content` is another spelling of a stored schema, so that both can have one id.
    pub fn is_respelling(&self, state: &State, known: &Version, content: &Content) -> bool {
        let json = |content: &Content| serde_json::from_str::<Value>(&content.text).ok();
        let canonical = |content| Some(self.parse(state, &known.subject, content).ok()?.canonical());
        known.content.kind == content.kind
            && known.content.has_same_references(content)
            && (json(content).is_some_and(|value| json(&known.content) == Some(value))
                || canonical(content).is_some_and(|text| canonical(&known.content) == Some(text)))
    }
}

/// A depth-first walk over references, which lists each name once and after the names that it needs.
struct Resolver<'a> {
    state: &'a State,
    seen: HashSet<&'a str>,
    /// Names and texts.
    resolved: Vec<(&'a str, &'a str)>,
    bytes: usize,
}

impl<'a> Resolver<'a> {
    fn visit(&mut self, referrer: &str, references: &'a [Reference], depth: usize) -> Result<(), String> {
        for Reference { name, subject, version } in references {
            if !self.seen.insert(name) {
                continue;
            }
            if self.seen.len() > MAX_REFERENCES {
                return Err(format!("it refers to more than {MAX_REFERENCES} schemas"));
            }
            if depth == MAX_REFERENCE_DEPTH {
                return Err(format!("its references are nested more than {MAX_REFERENCE_DEPTH} levels deep"));
            }
            let subject = subject::qualify(context_of(referrer), subject);
            let target = self.state.version(&subject, *version).ok_or_else(|| missing(name, &subject, *version))?;
            self.bytes += target.content.text.len();
            if self.bytes > MAX_REFERENCED_BYTES {
                return Err(format!("the schemas that it refers to exceed {} MiB", MAX_REFERENCED_BYTES >> 20));
            }
            self.visit(&target.subject, &target.content.references, depth + 1)?;
            self.resolved.push((name, &target.content.text));
        }
        Ok(())
    }
}

/// Describes a reference whose target does not exist.
pub(crate) fn missing(name: &str, subject: &str, version: i32) -> String {
    format!(
        "reference '{name}' needs version {version} of subject '{subject}', which does not exist; register it first"
    )
}
