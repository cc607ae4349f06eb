//! Finds the target of a `$ref` in a schema and its dependencies.

use std::collections::{BTreeMap, HashMap};

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value};

use super::graph::ResourceId;
use super::text::excerpt;
use super::uri;
use crate::InvalidSchema;

/// Maximum length of a resolved `$id`. Nested relative ids could otherwise take quadratic memory.
const MAX_URI_BYTES: usize = 2048;
/// Maximum number of documents and subschemas with a URI of their own.
const MAX_RESOURCES: usize = 20_000;

/// The schema, whose name is empty, or one of its dependencies.
pub(crate) struct Document<'a> {
    pub name: &'a str,
    pub root: Value,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Draft {
    V4,
    V6,
    V7,
    V2019,
    V2020,
}

impl Draft {
    /// Returns the draft that a `$schema` URI names.
    fn from_uri(uri: &str) -> Option<Draft> {
        match meta_schema_path(uri)?.trim_end_matches('#') {
            "schema" | "draft-04/schema" => Some(Draft::V4),
            "draft-06/schema" => Some(Draft::V6),
            "draft-07/schema" => Some(Draft::V7),
            "draft/2019-09/schema" => Some(Draft::V2019),
            "draft/2020-12/schema" => Some(Draft::V2020),
            _ => None,
        }
    }

    fn of(schema: &Value) -> Option<Draft> {
        Draft::from_uri(schema.get("$schema")?.as_str()?)
    }

    fn id(self, schema: &Value) -> Option<&str> {
        schema.get(if self == Draft::V4 { "id" } else { "$id" })?.as_str()
    }
}

fn meta_schema_path(uri: &str) -> Option<&str> {
    uri.strip_prefix("http://json-schema.org/").or_else(|| uri.strip_prefix("https://json-schema.org/"))
}

/// A document, or a subschema with its own `$id`.
pub(crate) struct Resource<'a> {
    pub draft: Draft,
    pub dynamic_anchors: BTreeMap<&'a str, &'a Value>,
    anchors: HashMap<&'a str, &'a Value>,
    uri: String,
    root: &'a Value,
    /// The resource of the enclosing document.
    document: ResourceId,
}

/// A subschema, with the resource that it belongs to.
#[derive(Clone, Copy)]
pub(crate) struct Located<'a> {
    pub value: &'a Value,
    pub resource: ResourceId,
}

/// The target of a reference.
pub(crate) enum Target<'a> {
    Subschema(Located<'a>),
    /// A meta-schema of the specification, or a part of one.
    MetaSchema {
        whole: bool,
    },
}

/// The identifiers in a schema and its dependencies.
pub(crate) struct Index<'a> {
    /// The documents in their order, and then the embedded resources.
    pub resources: Vec<Resource<'a>>,
    documents: &'a [Document<'a>],
    by_name: HashMap<String, ResourceId>,
    by_uri: HashMap<String, ResourceId>,
    by_root: HashMap<*const Value, ResourceId>,
}

impl<'a> Index<'a> {
    /// Indexes the documents. The first one is the schema.
    pub fn new(documents: &'a [Document<'a>]) -> Result<Index<'a>, InvalidSchema> {
        let (by_name, by_uri, by_root) = Default::default();
        let mut index = Index { resources: Vec::new(), documents, by_name, by_uri, by_root };
        for (id, Document { name, root }) in documents.iter().enumerate() {
            let (base, draft) = index.resources.first().map_or(("", Draft::V7), |first| (&first.uri, first.draft));
            let name = uri::split_fragment(name).0;
            let draft = Draft::of(root).unwrap_or(draft);
            let location = uri::resolve(base, name);
            let uri = uri::resolve(&location, uri::split_fragment(draft.id(root).unwrap_or("")).0);
            index.add(uri, root, draft, id)?;
            // The name of a reference wins over an `$id`, which is often copied from one schema to the next.
            index.by_uri.insert(location, id);
            index.by_name.insert(uri::resolve("", name), id);
        }
        for (id, document) in documents.iter().enumerate() {
            index.scan(&document.root, id)?;
        }
        Ok(index)
    }

    fn add(
        &mut self,
        uri: String,
        root: &'a Value,
        draft: Draft,
        document: usize,
    ) -> Result<ResourceId, InvalidSchema> {
        let id = self.resources.len();
        if uri.len() > MAX_URI_BYTES {
            return Err(self.error(root, "", &format!("the URI of the schema is longer than {MAX_URI_BYTES} bytes")));
        }
        if id == MAX_RESOURCES {
            return Err(InvalidSchema(format!("the schema has more than {MAX_RESOURCES} references and $id keywords")));
        }
        self.by_uri.entry(uri.clone()).or_insert(id);
        self.by_root.insert(root, id);
        let (anchors, dynamic_anchors) = Default::default();
        self.resources.push(Resource { draft, dynamic_anchors, anchors, uri, root, document });
        Ok(id)
    }

    /// Records the identifiers in a value. Unknown keywords are searched too, because schemas are often kept in them.
    fn scan(&mut self, value: &'a Value, resource: ResourceId) -> Result<(), InvalidSchema> {
        let object = match value {
            Value::Object(object) => object,
            Value::Array(items) => return items.iter().try_for_each(|item| self.scan(item, resource)),
            _ => return Ok(()),
        };
        let resource = self.identify(value, object, resource)?;
        for (keyword, child) in object {
            match (keyword.as_str(), child) {
                ("enum" | "const" | "default" | "examples", _) => {}
                (
                    "properties" | "patternProperties" | "definitions" | "$defs" | "dependencies" | "dependentSchemas",
                    Value::Object(schemas),
                ) => schemas.values().try_for_each(|schema| self.scan(schema, resource))?,
                _ => self.scan(child, resource)?,
            }
        }
        Ok(())
    }

    /// Records the `$id` and the anchors of one subschema, and returns its resource.
    fn identify(
        &mut self,
        value: &'a Value,
        object: &'a Map<String, Value>,
        mut id: ResourceId,
    ) -> Result<ResourceId, InvalidSchema> {
        let parent = &self.resources[id];
        let is_overridden = parent.draft <= Draft::V7 && object.contains_key("$ref");
        let (uri, anchor) = uri::split_fragment(parent.draft.id(value).filter(|_| !is_overridden).unwrap_or(""));
        if !uri.is_empty() && !std::ptr::eq(value, parent.root) {
            let uri = uri::resolve(&parent.uri, uri);
            if uri != parent.uri {
                id = self.add(uri, value, Draft::of(value).unwrap_or(parent.draft), parent.document)?;
            }
        }
        let resource = &mut self.resources[id];
        let text = |keyword| object.get(keyword).and_then(Value::as_str);
        for name in [Some(anchor), text("$anchor"), text("$dynamicAnchor")].into_iter().flatten() {
            resource.anchors.entry(name).or_insert(value);
        }
        let is_recursive = std::ptr::eq(value, resource.root) && value["$recursiveAnchor"] == true;
        if let Some(name) = text("$dynamicAnchor").or(is_recursive.then_some("")) {
            resource.dynamic_anchors.entry(name).or_insert(value);
        }
        Ok(id)
    }

    /// Locates a value that is directly inside a subschema of `parent`.
    pub fn locate(&self, value: &'a Value, parent: ResourceId) -> Located<'a> {
        Located { value, resource: self.by_root.get(&std::ptr::from_ref(value)).copied().unwrap_or(parent) }
    }

    /// Resolves a reference that occurs in the resource `from`.
    pub fn resolve(&self, reference: &str, from: ResourceId) -> Result<Target<'a>, String> {
        let (location, fragment) = uri::split_fragment(reference);
        let absolute = uri::resolve(&self.resources[from].uri, location);
        let found = match location {
            "" => Some(&from),
            _ => self.by_uri.get(&absolute).or_else(|| self.by_name.get(&uri::resolve("", location))),
        };
        let Some(&id) = found else {
            let is_vocabulary = meta_schema_path(&absolute).is_some_and(|path| path.contains("/meta/"));
            if is_vocabulary || Draft::from_uri(&absolute).is_some() {
                return Ok(Target::MetaSchema { whole: fragment.is_empty() });
            }
            return Err(format!(
                "cannot resolve {}: schemas are never fetched, so register that schema and add a reference named {}",
                excerpt(reference),
                excerpt(location)
            ));
        };
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        // Generators put an `$id` on every subschema, and still write references relative to the document.
        let target = self.find(id, &fragment).or_else(|| self.find(self.resources[id].document, &fragment));
        target.map(Target::Subschema).ok_or_else(|| {
            let missing = if fragment.starts_with('/') { "nothing is at that path" } else { "no such anchor exists" };
            format!("cannot resolve {}: {missing}", excerpt(reference))
        })
    }

    fn find(&self, id: ResourceId, fragment: &str) -> Option<Located<'a>> {
        let root = Located { value: self.resources[id].root, resource: id };
        match fragment.strip_prefix('/') {
            None if fragment.is_empty() => Some(root),
            None => Some(Located { value: self.resources[id].anchors.get(fragment)?, resource: id }),
            Some(pointer) => self.follow(root, pointer).or_else(|| match pointer.strip_prefix("$defs/") {
                // Confluent's registry finds `definitions` under this name too.
                Some(name) => self.follow(root, &format!("definitions/{name}")),
                None => pointer.is_empty().then_some(root),
            }),
        }
    }

    /// Follows a JSON pointer (RFC 6901) without its leading slash.
    fn follow(&self, root: Located<'a>, pointer: &str) -> Option<Located<'a>> {
        pointer.split('/').try_fold(root, |at, token| {
            let child = match at.value {
                Value::Array(items) => items.get(token.parse::<usize>().ok()?),
                value => value.get(token.replace("~1", "/").replace("~0", "~")),
            };
            Some(self.locate(child?, at.resource))
        })
    }

    /// Returns an error about a value in one of the documents, or about its `keyword` unless that is empty.
    pub fn error(&self, value: &Value, keyword: &str, reason: &str) -> InvalidSchema {
        let found = self.documents.iter().find_map(|document| Some((document.name, pointer(&document.root, value)?)));
        let (name, pointer) = found.unwrap_or_default();
        let slash = if keyword.is_empty() { "" } else { "/" };
        InvalidSchema(format!("at {}#{pointer}{slash}{keyword}: {reason}", excerpt(name)))
    }
}

/// Returns the JSON pointer from `root` to the value at the address of `wanted`.
fn pointer(root: &Value, wanted: &Value) -> Option<String> {
    match root {
        _ if std::ptr::eq(root, wanted) => Some(String::new()),
        Value::Array(items) => {
            items.iter().enumerate().find_map(|(index, item)| Some(format!("/{index}{}", pointer(item, wanted)?)))
        }
        Value::Object(object) => object.iter().find_map(|(key, child)| {
            let rest = pointer(child, wanted)?;
            Some(format!("/{}{rest}", excerpt(key).replace('~', "~0").replace('/', "~1")))
        }),
        _ => None,
    }
}
