//! The view of a subschema that the compatibility rules work on.
//!
//! Confluent's rules expect a subschema to be one kind of thing. So `{"type": "string", "enum": […]}` is an `allOf`
//! of a string and an enum, and `{"type": ["string", "null"]}` is an `anyOf` of two types.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};

use super::{Aborted, Compared};
use crate::json::budget::Budget;
use crate::json::graph::{Combinator, Graph, Node, NodeId, Rule, Type};
use crate::json::text::excerpt;

/// A subschema, or one aspect of it.
#[derive(Clone, Copy)]
pub(crate) struct Part<'a> {
    graph: &'a Graph,
    node: &'a Node,
    aspect: Aspect,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Aspect {
    Whole,
    /// The rule at this index.
    Rule(u8),
    /// One of several types, with the rules for it.
    Type(Type),
}

impl PartialEq for Part<'_> {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.node, other.node) && self.aspect == other.aspect
    }
}

impl Eq for Part<'_> {}

impl Hash for Part<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (std::ptr::from_ref(self.node), self.aspect).hash(state);
    }
}

/// The kind of a [`Part`].
pub(crate) enum Shape<'a> {
    Any,
    Never,
    Typed(Type),
    Enum(&'a BTreeSet<String>),
    Const(&'a String),
    Not(Part<'a>),
    Conditional,
    Combined(Combinator, Vec<Part<'a>>),
}

impl Shape<'_> {
    /// Returns whether two shapes are probably versions of the same subschema.
    pub fn resembles(&self, other: &Shape) -> bool {
        match (self, other) {
            (Shape::Typed(a), Shape::Typed(b)) => a.includes(*b) || b.includes(*a),
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

impl<'a> Part<'a> {
    pub fn of(graph: &'a Graph, id: NodeId) -> Part<'a> {
        Part { graph, node: &graph.nodes[id], aspect: Aspect::Whole }
    }

    /// Returns another subschema of the same schema.
    pub fn node(self, id: NodeId) -> Part<'a> {
        Part::of(self.graph, id)
    }

    /// Returns the first of the subschema's rules that `select` accepts.
    pub fn rule<T>(self, select: impl Fn(&'a Rule) -> Option<&'a T>) -> Option<&'a T> {
        self.node.rules.iter().find_map(select)
    }

    pub fn has_default(self) -> bool {
        self.node.has_default
    }

    pub fn is_connect_bytes(self) -> bool {
        self.node.is_connect_bytes
    }

    /// Follows references until the part is something else.
    pub(super) fn resolve(mut self, budget: &mut Budget) -> Compared<Part<'a>> {
        for _ in 0..=self.graph.nodes.len() {
            budget.spend(1)?;
            let rule = match (self.aspect, self.node.rules.as_slice()) {
                (Aspect::Whole, [rule]) => rule,
                (Aspect::Rule(index), rules) => &rules[usize::from(index)],
                _ => return Ok(self),
            };
            let (Rule::Ref(target) | Rule::DynamicRef(_, target)) = rule else { return Ok(self) };
            self = self.node(*target);
        }
        Err(Aborted("a cycle of $ref never reaches a schema".to_owned()))
    }

    /// Returns the shape of a resolved part.
    pub fn shape(self) -> Shape<'a> {
        self.truncated_shape(usize::MAX)
    }

    fn truncated_shape(self, max_members: usize) -> Shape<'a> {
        let rule = match self.aspect {
            Aspect::Whole => return self.whole_shape(max_members),
            Aspect::Type(kind) => return Shape::Typed(kind),
            Aspect::Rule(index) => &self.node.rules[usize::from(index)],
        };
        match rule {
            Rule::Never => Shape::Never,
            Rule::Types(types) if types.len() == 1 => Shape::Typed(types[0]),
            Rule::Types(types) => {
                let members = types.iter().map(|&kind| Part { aspect: Aspect::Type(kind), ..self });
                Shape::Combined(Combinator::Any, members.collect())
            }
            Rule::Enum(permitted) => Shape::Enum(permitted),
            Rule::Const(permitted) => Shape::Const(permitted),
            Rule::Ref(target) | Rule::DynamicRef(_, target) => {
                Shape::Combined(Combinator::All, vec![self.node(*target)])
            }
            Rule::Combined(combined) => Shape::Combined(
                combined.combinator,
                combined.distinct.iter().take(max_members).map(|&id| self.node(id)).collect(),
            ),
            Rule::Not(excluded) => Shape::Not(self.node(*excluded)),
            Rule::Conditional { .. } => Shape::Conditional,
            // Without `type`, the keywords imply it.
            Rule::Number(_) => Shape::Typed(Type::Number),
            Rule::String(_) => Shape::Typed(Type::String),
            Rule::Array(_) => Shape::Typed(Type::Array),
            Rule::Object(_) => Shape::Typed(Type::Object),
        }
    }

    fn whole_shape(self, max_members: usize) -> Shape<'a> {
        let has_type = matches!(self.node.rules.first(), Some(Rule::Types(_)));
        let belongs_to_type = |rule: &Rule| {
            has_type && matches!(rule, Rule::Number(_) | Rule::String(_) | Rule::Array(_) | Rule::Object(_))
        };
        let rules = (0..).zip(&self.node.rules).filter(|(_, rule)| !belongs_to_type(rule));
        let parts: Vec<_> = rules.map(|(index, _)| Part { aspect: Aspect::Rule(index), ..self }).collect();
        match parts.as_slice() {
            [] => Shape::Any,
            [only] => only.truncated_shape(max_members),
            _ => Shape::Combined(Combinator::All, parts),
        }
    }

    /// Describes the part for a message, as in `string or null`.
    pub fn describe(self) -> String {
        self.describe_within(3)
    }

    fn describe_within(self, levels: usize) -> String {
        const MAX_SHOWN: usize = 7;
        match self.truncated_shape(MAX_SHOWN + 1) {
            Shape::Any => "any value".to_owned(),
            Shape::Never => "no value".to_owned(),
            Shape::Typed(kind) => kind.name().to_owned(),
            Shape::Enum(_) => "enum".to_owned(),
            Shape::Const(permitted) => format!("const {}", excerpt(permitted)),
            Shape::Not(_) => "\"not\"".to_owned(),
            Shape::Conditional => "\"if\"".to_owned(),
            Shape::Combined(combinator, members) if levels == 0 || !(1..=MAX_SHOWN).contains(&members.len()) => {
                combinator.keyword().to_owned()
            }
            Shape::Combined(combinator, members) => {
                let members: Vec<_> = members.iter().map(|member| member.describe_within(levels - 1)).collect();
                excerpt(&members.join(if combinator == Combinator::All { " with " } else { " or " }))
            }
        }
    }
}
