//! The types of a parsed schema. They refer to each other by index, because they can be recursive.

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::logical::Logical;

/// An index into the types of a schema.
pub(crate) type TypeId = usize;

/// The attributes that Avro itself does not define, in their original order.
pub(crate) type Properties = Map<String, Value>;

#[derive(Debug)]
pub(crate) struct Type {
    pub kind: Kind,
    /// The name of a record, an enum or a fixed.
    pub name: Option<Box<Name>>,
    pub logical: Option<Logical>,
    pub properties: Properties,
}

impl Type {
    pub fn unnamed(kind: Kind) -> Type {
        Type { kind, name: None, logical: None, properties: Properties::new() }
    }

    /// Returns the name that identifies the type within a union.
    pub fn branch_name(&self) -> &str {
        self.name.as_ref().map_or(self.kind.keyword(), |name| &name.full)
    }

    /// Describes the type for an error message: `long`, or `record shop.Order`.
    pub fn describe(&self) -> String {
        match &self.name {
            Some(name) => format!("{} {}", self.kind.keyword(), name.full),
            None => self.kind.keyword().to_owned(),
        }
    }
}

#[derive(Debug)]
pub(crate) enum Kind {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<Branch>),
    Record(Box<Record>),
    Enum(Box<Enum>),
    Fixed(usize),
}

impl Kind {
    pub fn primitive(keyword: &str) -> Option<Kind> {
        Some(match keyword {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "int" => Kind::Int,
            "long" => Kind::Long,
            "float" => Kind::Float,
            "double" => Kind::Double,
            "bytes" => Kind::Bytes,
            "string" => Kind::String,
            _ => return None,
        })
    }

    pub const fn keyword(&self) -> &'static str {
        match self {
            Kind::Null => "null",
            Kind::Boolean => "boolean",
            Kind::Int => "int",
            Kind::Long => "long",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bytes => "bytes",
            Kind::String => "string",
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Record(_) => "record",
            Kind::Enum(_) => "enum",
            Kind::Fixed(_) => "fixed",
        }
    }
}

/// The name of a type, with the attributes that only named types have.
#[derive(Debug)]
pub(crate) struct Name {
    pub full: String,
    /// Full names.
    pub aliases: Vec<String>,
    pub doc: Option<String>,
}

impl Name {
    pub fn namespace(&self) -> &str {
        split_name(&self.full).0
    }

    pub fn simple(&self) -> &str {
        split_name(&self.full).1
    }
}

/// Splits a full name into its namespace, which may be empty, and its simple name.
pub(crate) fn split_name(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}

#[derive(Debug)]
pub(crate) struct Record {
    pub fields: Vec<Field>,
    /// The index of each field, by name.
    pub positions: HashMap<String, usize>,
    /// The number of fields without a default.
    pub required: usize,
    /// Whether the schema has `"type": "error"`, which is a record in everything but its keyword.
    pub is_error: bool,
}

impl Record {
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.positions.get(name).map(|&position| &self.fields[position])
    }
}

#[derive(Debug)]
pub(crate) struct Field {
    pub name: String,
    pub type_id: TypeId,
    pub doc: Option<String>,
    pub default: Option<Value>,
    /// `descending` or `ignore`. `None` is ascending.
    pub order: Option<&'static str>,
    pub aliases: Vec<String>,
    pub properties: Properties,
}

#[derive(Debug)]
pub(crate) struct Enum {
    pub symbols: Vec<String>,
    /// The index of each symbol.
    pub positions: HashMap<String, usize>,
    pub default: Option<String>,
}

#[derive(Debug)]
pub(crate) struct Branch {
    pub type_id: TypeId,
    pub wrap: Wrap,
}

/// The cases in which readable JSON has `{"branch": value}` instead of the bare value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wrap {
    Never,
    /// The bare value would be encoded as another branch, which depends on the value.
    IfAmbiguous,
    Always,
}
