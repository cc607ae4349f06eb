//! Parses the JSON of a schema.
//!
//! A registry can hold schemas from any version of Avro, so this accepts what either Java 1.11 or 1.12 accepts. From
//! 1.11: any namespace, and `{"type": "Name"}`. From 1.12: a name before its definition, and a repeated definition.

use std::collections::{BTreeSet, HashMap, HashSet};

use serde_json::{Map, Value};

use super::logical::Logical;
use super::text::{self, describe, quote};
use super::types::{Branch, Enum, Field, Kind, Name, Properties, Record, Type, TypeId, Wrap, split_name};
use super::{Schema, print, unions};
use crate::{DataError, Dependency, InvalidSchema, Strictness};

const MAX_NAME_BYTES: usize = 1024;
/// Maximum size of all full names, counted at each use. Each repeats its namespace, so they can outgrow the schema.
const MAX_TOTAL_NAME_BYTES: usize = 32 << 20;

const TYPE_ATTRIBUTES: &[&str] =
    &["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];
const FIELD_ATTRIBUTES: &[&str] = &["type", "name", "doc", "aliases", "default", "order"];

type Object = Map<String, Value>;
/// The error has the path to the field whose definition is invalid.
type Parsed<T> = Result<T, DataError>;

pub(crate) fn parse(text: &str, dependencies: &[Dependency], strictness: Strictness) -> Result<Schema, InvalidSchema> {
    let mut parser = Parser { strictness: Strictness::Lenient, ..Parser::default() };
    for Dependency { name, text } in dependencies {
        parser.document(text).map_err(|error| InvalidSchema(format!("reference {name}: {error}")))?;
    }
    parser.strictness = strictness;
    let first_own_type = parser.types.len();
    let root = parser.document(text).map_err(|error| InvalidSchema(error.to_string()))?;
    unions::plan_wrapping(&mut parser.types);
    let schema = Schema { types: parser.types, root, first_own_type };
    // A type is printed at its first use, which can be deeper than its definition in these two cases.
    if (parser.has_forward_references || first_own_type > 0) && print::is_too_deep(&schema) {
        let limit = text::MAX_NESTING;
        return Err(InvalidSchema(format!(
            "with its types inlined, the schema is nested more than {limit} levels deep"
        )));
    }
    Ok(schema)
}

#[derive(Default)]
struct Parser {
    strictness: Strictness,
    types: Vec<Type>,
    /// The named types, by full name.
    names: HashMap<String, TypeId>,
    /// The names that were used, but are not defined yet.
    undefined: BTreeSet<TypeId>,
    /// The types whose definition has started, but not ended.
    open: HashSet<TypeId>,
    has_forward_references: bool,
    name_bytes: usize,
}

impl Parser {
    fn document(&mut self, text: &str) -> Parsed<TypeId> {
        let root = self.any_type(&text::read_json(text).map_err(DataError::new)?, "")?;
        match self.undefined.first() {
            Some(&id) => invalid(format!(
                "the type {} is not defined; define it, or add a reference to the schema that does",
                quote(self.types[id].branch_name())
            )),
            None => Ok(root),
        }
    }

    fn add(&mut self, new: Type) -> TypeId {
        self.types.push(new);
        self.types.len() - 1
    }

    fn any_type(&mut self, json: &Value, namespace: &str) -> Parsed<TypeId> {
        match json {
            Value::String(name) => self.reference(name, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(object) => match required_text(object, "type", "a type")? {
                keyword @ ("record" | "error" | "enum" | "fixed") => self.named_type(keyword, object, namespace),
                keyword => self.unnamed_type(keyword, object, namespace),
            },
            _ => invalid(text::expected("a type (a name, an object or an array)", json)),
        }
    }

    fn unnamed_type(&mut self, keyword: &str, object: &Object, namespace: &str) -> Parsed<TypeId> {
        let kind = match (keyword, Kind::primitive(keyword)) {
            (_, Some(primitive)) => primitive,
            ("array", _) => Kind::Array(self.any_type(required(object, "items", "an array")?, namespace)?),
            ("map", _) => Kind::Map(self.any_type(required(object, "values", "a map")?, namespace)?),
            (name, None) => return self.reference(name, namespace),
        };
        Ok(self.add(with_properties(kind, None, object)))
    }

    fn reference(&mut self, name: &str, namespace: &str) -> Parsed<TypeId> {
        if let Some(primitive) = Kind::primitive(name) {
            return Ok(self.add(Type::unnamed(primitive)));
        }
        let full = self.full_name(name, namespace)?;
        let defined = |name: &str| self.names.get(name).copied().filter(|id| !self.undefined.contains(id));
        if let Some(id) = defined(&full).or_else(|| defined(name)) {
            return Ok(id);
        }
        self.has_forward_references = true;
        Ok(self.declare(&full))
    }

    /// Returns the type with this name. A new name gets a placeholder, which its definition replaces.
    fn declare(&mut self, full: &str) -> TypeId {
        if let Some(&id) = self.names.get(full) {
            return id;
        }
        let name = Name { full: full.to_owned(), aliases: Vec::new(), doc: None };
        let id = self.add(Type { name: Some(Box::new(name)), ..Type::unnamed(Kind::Null) });
        self.names.insert(full.to_owned(), id);
        self.undefined.insert(id);
        id
    }

    fn full_name(&mut self, name: &str, namespace: &str) -> Parsed<String> {
        let (namespace, simple) = name.rsplit_once('.').unwrap_or((namespace, name));
        let full = if namespace.is_empty() { simple.to_owned() } else { format!("{namespace}.{simple}") };
        check_length(&full)?;
        self.name_bytes += full.len();
        if self.name_bytes > MAX_TOTAL_NAME_BYTES {
            return invalid(format!("the schema's full names take more than {} MiB", MAX_TOTAL_NAME_BYTES >> 20));
        }
        Ok(full)
    }

    fn union(&mut self, json: &[Value], namespace: &str) -> Parsed<TypeId> {
        let mut branches = Vec::with_capacity(json.len());
        for branch in json {
            if branch.is_array() {
                return invalid("a union cannot directly contain another union");
            }
            branches.push(Branch { type_id: self.any_type(branch, namespace)?, wrap: Wrap::Never });
        }
        let mut seen = HashSet::new();
        let mut names = branches.iter().map(|branch| self.types[branch.type_id].branch_name());
        if let Some(name) = names.find(|name| !seen.insert(*name)) {
            return invalid(format!("the union contains {name} twice"));
        }
        Ok(self.add(Type::unnamed(Kind::Union(branches))))
    }

    fn named_type(&mut self, keyword: &str, object: &Object, namespace: &str) -> Parsed<TypeId> {
        let name = self.name(keyword, object, namespace)?;
        let id = self.declare(&name.full);
        let is_first_definition = self.undefined.remove(&id);
        if !self.open.insert(id) {
            return invalid(format!("the type {} is defined again inside itself; use only its name there", name.full));
        }
        let owner = format!("{keyword} {}", name.full);
        let kind = match keyword {
            "enum" => enumeration(object, &owner, self.strictness)?,
            "fixed" => fixed(object, &owner)?,
            _ => self.record(object, &owner, name.namespace(), keyword == "error")?,
        };
        self.open.remove(&id);
        let defined = with_properties(kind, Some(name), object);
        if is_first_definition {
            self.types[id] = defined;
        } else if !self.is_same_definition(&self.types[id], &defined) {
            return invalid(format!("the type {} has two different definitions", defined.branch_name()));
        }
        Ok(id)
    }

    fn name(&mut self, keyword: &str, object: &Object, namespace: &str) -> Parsed<Box<Name>> {
        let namespace = optional_text(object, "namespace").unwrap_or(namespace);
        let full = self.full_name(required_text(object, "name", &format!("the {keyword}"))?, namespace)?;
        let (namespace, simple) = split_name(&full);
        check_name(simple, "type name", self.strictness)?;
        if Kind::primitive(&full).is_some() {
            return invalid(format!("a type cannot have the name of the primitive type {full}"));
        }
        let mut full_aliases = Vec::new();
        for alias in aliases(object)? {
            check_name(split_name(&alias).1, "alias", self.strictness)?;
            full_aliases.push(self.full_name(&alias, namespace)?);
        }
        let doc = optional_text(object, "doc").map(str::to_owned);
        Ok(Box::new(Name { full, aliases: distinct(full_aliases), doc }))
    }

    fn record(&mut self, object: &Object, owner: &str, namespace: &str, is_error: bool) -> Parsed<Kind> {
        let mut fields = Vec::new();
        let mut positions = HashMap::new();
        for json in required_array(object, "fields", owner)? {
            let Some((object, name)) = json.as_object().and_then(|field| Some((field, field.get("name")?.as_str()?)))
            else {
                return invalid(format!("each field of {owner} must be an object with a \"name\" and a \"type\""));
            };
            check_name(name, "field name", self.strictness)?;
            if positions.insert(name.to_owned(), fields.len()).is_some() {
                return invalid(format!("{owner} has two fields named {name}"));
            }
            let field = required(object, "type", "a field")
                .and_then(|json| self.any_type(json, namespace))
                .and_then(|type_id| self.field(name, type_id, object));
            fields.push(field.map_err(|error| error.in_field(name))?);
        }
        let required = fields.iter().filter(|field| field.default.is_none()).count();
        Ok(Kind::Record(Box::new(Record { fields, positions, required, is_error })))
    }

    fn field(&self, name: &str, type_id: TypeId, object: &Object) -> Parsed<Field> {
        let order = match object.get("order") {
            None => None,
            Some(order) => match order.as_str().map(str::to_ascii_lowercase).as_deref() {
                Some("ascending") => None,
                Some("descending") => Some("descending"),
                Some("ignore") => Some("ignore"),
                _ => return invalid(text::expected("the order ascending, descending or ignore", order)),
            },
        };
        let default = match (object.get("default"), &self.types[type_id].kind) {
            (Some(Value::String(number)), Kind::Float | Kind::Double) => Some(quoted_float(number)?),
            (default, _) => default.cloned(),
        };
        Ok(Field {
            name: name.to_owned(),
            type_id,
            doc: optional_text(object, "doc").map(str::to_owned),
            default,
            order,
            aliases: distinct(aliases(object)?),
            properties: properties(object, |key| FIELD_ATTRIBUTES.contains(&key)),
        })
    }

    /// Compares two definitions like Java, which ignores documentation and aliases.
    fn is_same_definition(&self, a: &Type, b: &Type) -> bool {
        let is_same = |a: TypeId, b: TypeId| {
            let first = &self.types[a];
            let second = &self.types[b];
            a == b || (first.name.is_none() && second.name.is_none() && self.is_same_definition(first, second))
        };
        let is_same_field = |(a, b): (&Field, &Field)| {
            (&a.name, &a.default, a.order, &a.properties) == (&b.name, &b.default, b.order, &b.properties)
                && is_same(a.type_id, b.type_id)
        };
        let is_same_kind = match (&a.kind, &b.kind) {
            (Kind::Array(a), Kind::Array(b)) | (Kind::Map(a), Kind::Map(b)) => is_same(*a, *b),
            (Kind::Union(a), Kind::Union(b)) => {
                a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same(a.type_id, b.type_id))
            }
            (Kind::Record(a), Kind::Record(b)) => {
                a.fields.len() == b.fields.len() && a.fields.iter().zip(&b.fields).all(is_same_field)
            }
            (Kind::Enum(a), Kind::Enum(b)) => a.symbols == b.symbols,
            (Kind::Fixed(a), Kind::Fixed(b)) => a == b,
            (a, b) => a.keyword() == b.keyword(),
        };
        is_same_kind && a.properties == b.properties
    }
}

fn enumeration(object: &Object, owner: &str, strictness: Strictness) -> Parsed<Kind> {
    let mut symbols = Vec::new();
    let mut positions = HashMap::new();
    for json in required_array(object, "symbols", owner)? {
        let Value::String(symbol) = json else {
            return invalid(format!("the symbols of {owner} must be strings, but one is {}", describe(json)));
        };
        check_name(symbol, "enum symbol", strictness)?;
        if positions.insert(symbol.clone(), symbols.len()).is_some() {
            return invalid(format!("{owner} has the symbol {symbol} twice"));
        }
        symbols.push(symbol.clone());
    }
    let default = optional_text(object, "default");
    if let Some(default) = default.filter(|default| !positions.contains_key(*default)) {
        return invalid(format!("the default {} of {owner} is not one of its symbols", quote(default)));
    }
    Ok(Kind::Enum(Box::new(Enum { symbols, positions, default: default.map(str::to_owned) })))
}

fn fixed(object: &Object, owner: &str) -> Parsed<Kind> {
    let size = required(object, "size", owner)?;
    match size.as_u64().filter(|&size| i32::try_from(size).is_ok()) {
        Some(size) => Ok(Kind::Fixed(size as usize)),
        None => invalid(format!("the size of {owner} must be a number of bytes, not {}", describe(size))),
    }
}

/// Converts a float's default from a string to a number. `NaN` and the infinities stay strings.
fn quoted_float(text: &str) -> Parsed<Value> {
    let trimmed = text.trim();
    let trimmed = trimmed.strip_prefix('+').unwrap_or(trimmed);
    if text::non_finite(trimmed).is_some() {
        return Ok(trimmed.into());
    }
    match trimmed.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(trimmed).parse::<f64>() {
        Ok(number) if number.is_finite() => Ok(number.into()),
        _ => invalid(format!("the default {} is not a number", quote(text))),
    }
}

fn with_properties(kind: Kind, name: Option<Box<Name>>, object: &Object) -> Type {
    let is_enum = matches!(kind, Kind::Enum(_));
    let properties = properties(object, |key| TYPE_ATTRIBUTES.contains(&key) || (is_enum && key == "default"));
    Type { logical: Logical::of(&kind, &properties), kind, name, properties }
}

fn properties(object: &Object, is_attribute: impl Fn(&str) -> bool) -> Properties {
    object.iter().filter(|(key, _)| !is_attribute(key)).map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn aliases(object: &Object) -> Parsed<Vec<String>> {
    let Some(json) = object.get("aliases") else { return Ok(Vec::new()) };
    let aliases: Option<Vec<String>> =
        json.as_array().and_then(|aliases| aliases.iter().map(|alias| alias.as_str().map(str::to_owned)).collect());
    let aliases = aliases.ok_or_else(|| DataError::new("\"aliases\" must be an array of strings"))?;
    aliases.iter().try_for_each(|alias| check_length(alias))?;
    Ok(aliases)
}

fn distinct(mut names: Vec<String>) -> Vec<String> {
    let mut seen = HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    names
}

fn check_length(name: &str) -> Parsed<()> {
    if name.len() > MAX_NAME_BYTES {
        return invalid(format!("the name {} is longer than {MAX_NAME_BYTES} bytes", quote(name)));
    }
    Ok(())
}

/// Checks a simple name. Like Java, this allows the letters and digits of every script.
fn check_name(name: &str, what: &str, strictness: Strictness) -> Parsed<()> {
    // The decoder writes names to JSON without escaping them.
    if strictness == Strictness::Lenient && !name.contains(|c: char| c.is_control() || c == '"' || c == '\\') {
        return check_length(name);
    }
    let starts_with_letter = name.starts_with(|c: char| c.is_alphabetic() || c == '_');
    if !starts_with_letter || !name.chars().all(|c| c.is_alphanumeric() || c == '_') {
        let name = quote(name);
        return invalid(format!(
            "the {what} {name} is invalid: use letters, digits and _, and do not start with a digit"
        ));
    }
    check_length(name)
}

fn required<'a>(object: &'a Object, key: &str, owner: &str) -> Parsed<&'a Value> {
    object.get(key).ok_or_else(|| DataError::new(format!("{owner} needs the attribute \"{key}\"")))
}

fn required_text<'a>(object: &'a Object, key: &str, owner: &str) -> Parsed<&'a str> {
    let json = required(object, key, owner)?;
    json.as_str().ok_or_else(|| DataError::new(format!("\"{key}\" must be a string, not {}", describe(json))))
}

fn required_array<'a>(object: &'a Object, key: &str, owner: &str) -> Parsed<&'a Vec<Value>> {
    let json = required(object, key, owner)?;
    json.as_array()
        .ok_or_else(|| DataError::new(format!("the {key} of {owner} must be an array, not {}", describe(json))))
}

fn optional_text<'a>(object: &'a Object, key: &str) -> Option<&'a str> {
    object.get(key).and_then(Value::as_str)
}

fn invalid<T>(reason: impl Into<String>) -> Parsed<T> {
    Err(DataError::new(reason))
}
