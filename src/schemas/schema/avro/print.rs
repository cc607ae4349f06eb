//! Prints a schema like Java's `Schema.toString()`, byte for byte, because a schema's GUID is a hash of this text.

use serde_json::Value;

use super::logical::Logical;
use super::text::{self, MAX_NESTING};
use super::types::{Field, Kind, Name, Properties, Type, TypeId, split_name};
use super::{Schema, defaults};
use logbus_model::SortRows as _;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// The types of references appear by name.
    Canonical,
    /// Like `Canonical`, with sorted properties and aliases, and one spelling for each default.
    Normalized,
    /// The types of references are defined at their first use.
    Resolved,
    /// Both `Resolved` and `Normalized`.
    ResolvedNormalized,
}

pub(crate) fn print(schema: &Schema, form: Form) -> String {
    String::from_utf8_lossy(&Printer::run(schema, form).out).into_owned()
}

/// Returns whether the printed schema would be nested too deeply to be parsed again.
pub(crate) fn is_too_deep(schema: &Schema) -> bool {
    Printer::run(schema, Form::Resolved).is_too_deep
}

struct Printer<'a> {
    types: &'a [Type],
    normalize: bool,
    /// Whether a type's name is enough to refer to it, by type.
    is_known: Vec<bool>,
    out: Vec<u8>,
    nesting: usize,
    is_too_deep: bool,
}

impl<'a> Printer<'a> {
    fn run(schema: &'a Schema, form: Form) -> Printer<'a> {
        let is_known = |id| matches!(form, Form::Canonical | Form::Normalized) && id < schema.first_own_type;
        let mut printer = Printer {
            types: &schema.types,
            normalize: matches!(form, Form::Normalized | Form::ResolvedNormalized),
            is_known: (0..schema.types.len()).map(is_known).collect(),
            out: Vec::new(),
            nesting: 0,
            is_too_deep: false,
        };
        printer.any_type(schema.root, "");
        printer
    }

    fn any_type(&mut self, id: TypeId, namespace: &str) {
        let this = &self.types[id];
        match (&this.name, &this.kind) {
            _ if self.is_too_deep => {}
            (Some(name), _) if self.is_known[id] => self.string(relative_name(&name.full, namespace)),
            (Some(name), _) => {
                self.is_known[id] = true;
                self.definition(this, name, namespace);
            }
            (None, Kind::Union(branches)) => {
                self.open(b'[');
                branches.iter().for_each(|branch| self.any_type(branch.type_id, namespace));
                self.close(b']');
            }
            (None, kind) if this.properties.is_empty() && !matches!(kind, Kind::Array(_) | Kind::Map(_)) => {
                self.string(kind.keyword());
            }
            (None, kind) => {
                self.open(b'{');
                self.attribute("type", Some(kind.keyword()));
                if let Kind::Array(inner) | Kind::Map(inner) = kind {
                    self.key(if matches!(kind, Kind::Array(_)) { "items" } else { "values" });
                    self.any_type(*inner, namespace);
                }
                self.properties(&this.properties, this.logical);
                self.close(b'}');
            }
        }
    }

    fn definition(&mut self, this: &Type, name: &Name, namespace: &str) {
        let is_error = matches!(&this.kind, Kind::Record(record) if record.is_error && !self.normalize);
        self.open(b'{');
        self.attribute("type", Some(if is_error { "error" } else { this.kind.keyword() }));
        self.attribute("name", Some(name.simple()));
        self.attribute("namespace", Some(name.namespace()).filter(|own| *own != namespace));
        self.attribute("doc", name.doc.as_deref().filter(|doc| !(self.normalize && doc.is_empty())));
        match &this.kind {
            Kind::Record(record) => {
                self.key("fields");
                self.open(b'[');
                record.fields.iter().for_each(|field| self.field(field, name.namespace()));
                self.close(b']');
            }
            Kind::Enum(enumeration) => {
                self.strings("symbols", enumeration.symbols.iter().map(String::as_str));
                self.attribute("default", enumeration.default.as_deref());
            }
            Kind::Fixed(size) => {
                self.key("size");
                self.value(&Value::from(*size));
            }
            _ => {}
        }
        self.properties(&this.properties, this.logical);
        self.aliases(&name.aliases, name.namespace());
        self.close(b'}');
    }

    fn field(&mut self, field: &Field, namespace: &str) {
        self.open(b'{');
        self.attribute("name", Some(&field.name));
        self.key("type");
        self.any_type(field.type_id, namespace);
        self.attribute("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            self.key("default");
            if self.normalize {
                self.value(&defaults::normalize(self.types, field.type_id, default));
            } else {
                self.value(default);
            }
        }
        self.attribute("order", field.order);
        self.aliases(&field.aliases, "");
        self.properties(&field.properties, None);
        self.close(b'}');
    }

    fn aliases(&mut self, aliases: &[String], namespace: &str) {
        let mut aliases: Vec<&String> = aliases.iter().collect();
        if self.normalize {
            aliases.sort_rows();
        }
        if !aliases.is_empty() {
            self.strings("aliases", aliases.into_iter().map(|alias| relative_name(alias, namespace)));
        }
    }

    fn properties(&mut self, properties: &Properties, logical: Option<Logical>) {
        let mut entries: Vec<_> = properties.iter().collect();
        if self.normalize {
            // Confluent's registry puts the attributes of a logical type first.
            let leading: &[&str] = match logical {
                Some(Logical::Decimal { scale: 0, .. }) => &["logicalType", "precision"],
                Some(Logical::Decimal { .. }) => &["logicalType", "precision", "scale"],
                Some(_) => &["logicalType"],
                None => &[],
            };
            entries.sort_rows_by_key(|(key, _)| (!leading.contains(&key.as_str()), *key));
        }
        for (key, value) in entries {
            self.key(key);
            self.value(value);
        }
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::String(text) => self.string(text),
            Value::Array(items) => {
                self.open(b'[');
                items.iter().for_each(|item| self.value(item));
                self.close(b']');
            }
            Value::Object(entries) => {
                self.open(b'{');
                self.properties(entries, None);
                self.close(b'}');
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {
                let float = value.as_f64().filter(|_| value.is_f64());
                self.separate();
                self.out.extend(float.map_or_else(|| value.to_string(), text::java_float).bytes());
            }
        }
    }

    fn attribute(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            self.key(key);
            self.string(text);
        }
    }

    fn strings<'s>(&mut self, key: &str, items: impl Iterator<Item = &'s str>) {
        self.key(key);
        self.open(b'[');
        items.for_each(|item| self.string(item));
        self.close(b']');
    }

    fn key(&mut self, key: &str) {
        self.string(key);
        self.out.push(b':');
    }

    fn string(&mut self, text: &str) {
        self.separate();
        text::write_string(text, &mut self.out);
    }

    fn open(&mut self, bracket: u8) {
        self.separate();
        self.out.push(bracket);
        self.nesting += 1;
        self.is_too_deep |= self.nesting > MAX_NESTING;
    }

    fn close(&mut self, bracket: u8) {
        self.out.push(bracket);
        self.nesting -= 1;
    }

    fn separate(&mut self) {
        if !matches!(self.out.last(), None | Some(b'[' | b'{' | b':')) {
            self.out.push(b',');
        }
    }
}

/// Drops the namespace from a full name if it is the current one, unless the rest would read as a keyword.
fn relative_name<'a>(full: &'a str, current: &str) -> &'a str {
    let (namespace, simple) = split_name(full);
    let is_keyword =
        Kind::primitive(simple).is_some() || ["record", "enum", "array", "map", "union", "fixed"].contains(&simple);
    if !current.is_empty() && namespace == current && !is_keyword { simple } else { full }
}
