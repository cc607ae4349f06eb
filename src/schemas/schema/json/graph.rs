//! The compiled form of a schema, in which the differences between the drafts are gone.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Number, Value};

use super::pattern::Pattern;
use super::values;

/// The index of a subschema in [`Graph::nodes`].
pub(crate) type NodeId = usize;
/// The index of a schema resource: a document, or a subschema with its own `$id`.
pub(crate) type ResourceId = usize;

/// The node of the schema itself.
pub(crate) const ROOT: NodeId = 0;

/// All subschemas that can be reached from the root. References can form cycles.
#[derive(Debug, PartialEq)]
pub(crate) struct Graph {
    pub nodes: Vec<Node>,
    /// The dynamic anchors of each resource. A `$recursiveAnchor` has the empty name.
    pub dynamic_anchors: Vec<BTreeMap<String, NodeId>>,
}

/// A subschema. A value is valid if it satisfies all rules.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Node {
    /// The rules. Those for arrays and objects come last, because the `unevaluated` keywords depend on the others.
    pub rules: Vec<Rule>,
    pub resource: ResourceId,
    pub has_default: bool,
    /// Whether Kafka Connect marked the subschema with `"connect.type": "bytes"`.
    pub is_connect_bytes: bool,
    pub format_example: FormatExample,
}

/// A string in the subschema's `format`. A format is only an annotation, so it does not make two graphs differ.
#[derive(Debug, Default)]
pub(crate) struct FormatExample(pub Option<&'static str>);

impl PartialEq for FormatExample {
    fn eq(&self, _: &FormatExample) -> bool {
        true
    }
}

/// A keyword, or a group of keywords that apply to one type.
#[derive(Debug, PartialEq)]
pub(crate) enum Rule {
    /// The schema `false`.
    Never,
    Types(Vec<Type>),
    /// The permitted values, each as its [`values::identity`].
    Enum(BTreeSet<String>),
    Const(String),
    Ref(NodeId),
    /// A reference to the outermost dynamic anchor with this name, or else to the node.
    DynamicRef(String, NodeId),
    Combined(Box<Combined>),
    Not(NodeId),
    Conditional {
        condition: NodeId,
        then: Option<NodeId>,
        otherwise: Option<NodeId>,
    },
    Number(Box<NumberRules>),
    String(Box<StringRules>),
    Array(Box<ArrayRules>),
    Object(Box<ObjectRules>),
}

/// An `allOf`, `anyOf` or `oneOf`.
#[derive(Debug, PartialEq)]
pub(crate) struct Combined {
    pub combinator: Combinator,
    pub members: Vec<NodeId>,
    /// The members without repetitions, for the compatibility check.
    pub distinct: Vec<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Combinator {
    All,
    Any,
    One,
}

impl Combinator {
    pub fn keyword(self) -> &'static str {
        match self {
            Combinator::All => "allOf",
            Combinator::Any => "anyOf",
            Combinator::One => "oneOf",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Type {
    Null,
    Boolean,
    Integer,
    Number,
    String,
    Array,
    Object,
}

impl Type {
    pub const ALL: [Type; 7] =
        [Type::Null, Type::Boolean, Type::Integer, Type::Number, Type::String, Type::Array, Type::Object];

    /// Returns the narrowest type of a value.
    pub fn of(value: &Value) -> Type {
        match value {
            Value::Null => Type::Null,
            Value::Bool(_) => Type::Boolean,
            Value::Number(number) if values::is_integer(number) => Type::Integer,
            Value::Number(_) => Type::Number,
            Value::String(_) => Type::String,
            Value::Array(_) => Type::Array,
            Value::Object(_) => Type::Object,
        }
    }

    /// Returns whether every value of `other` has this type.
    pub fn includes(self, other: Type) -> bool {
        self == other || (self, other) == (Type::Number, Type::Integer)
    }

    pub fn name(self) -> &'static str {
        match self {
            Type::Null => "null",
            Type::Boolean => "boolean",
            Type::Integer => "integer",
            Type::Number => "number",
            Type::String => "string",
            Type::Array => "array",
            Type::Object => "object",
        }
    }

    /// Formats types as `string or null`.
    pub fn names(types: &[Type]) -> String {
        if types.is_empty() {
            return "no value".to_owned();
        }
        types.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(" or ")
    }
}

/// A lower and an upper limit.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Limits {
    pub min: Option<Number>,
    pub max: Option<Number>,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct NumberRules {
    pub inclusive: Limits,
    pub exclusive: Limits,
    pub multiple_of: Option<Number>,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct StringRules {
    pub length: Limits,
    pub pattern: Option<Arc<Pattern>>,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct ArrayRules {
    pub length: Limits,
    pub unique: bool,
    /// The schema of every item, if the array is not a tuple.
    pub items: Option<NodeId>,
    pub tuple: Vec<NodeId>,
    /// The schema of the items after the tuple.
    pub additional: Option<NodeId>,
    pub unevaluated: Option<NodeId>,
    pub contains: Option<NodeId>,
    pub contains_count: Limits,
    /// Whether an item that matches `contains` counts as evaluated, as it does since 2020-12.
    pub contains_evaluates: bool,
}

#[derive(Debug, Default, PartialEq)]
pub(crate) struct ObjectRules {
    pub size: Limits,
    pub properties: BTreeMap<String, NodeId>,
    pub patterns: Vec<(Arc<Pattern>, NodeId)>,
    pub additional: Option<NodeId>,
    pub unevaluated: Option<NodeId>,
    pub names: Option<NodeId>,
    pub required: BTreeSet<String>,
    pub dependent_required: BTreeMap<String, BTreeSet<String>>,
    pub dependent_schemas: BTreeMap<String, NodeId>,
}
