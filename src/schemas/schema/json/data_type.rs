//! Converts a JSON schema to a [`DataType`].

use super::Schema;
use super::graph::{Combinator, NodeId, ObjectRules, ROOT, Rule, Type};
use crate::data_type::{DataType, Expansion, Field};

impl Schema {
    pub(crate) fn data_type(&self) -> DataType {
        self.convert(ROOT, &mut Expansion::default())
    }

    fn convert(&self, id: NodeId, expansion: &mut Expansion) -> DataType {
        // The rules for arrays and objects come last, and are more specific than `type`.
        let mut rules = self.graph.nodes[id].rules.iter().rev();
        expansion.nested(id, |inner| rules.find_map(|rule| self.of_rule(rule, inner)).unwrap_or(DataType::Any))
    }

    fn of_rule(&self, rule: &Rule, expansion: &mut Expansion) -> Option<DataType> {
        match rule {
            Rule::Object(object) if !object.properties.is_empty() => Some(self.of_object(object, expansion)),
            Rule::Array(array) => Some(DataType::Array(self.convert(array.items?, expansion).into())),
            Rule::Ref(target) => Some(self.convert(*target, expansion)),
            Rule::Combined(combined) if combined.combinator != Combinator::All => {
                let mut present = combined.distinct.iter().filter(|member| !self.is_null(**member));
                let only = present.next().filter(|_| present.next().is_none())?;
                Some(self.convert(*only, expansion))
            }
            Rule::Types(types) => {
                let mut present = types.iter().filter(|kind| **kind != Type::Null);
                match present.next().filter(|_| present.next().is_none())? {
                    Type::Boolean => Some(DataType::Boolean),
                    Type::Integer => Some(DataType::Long),
                    Type::Number => Some(DataType::Double),
                    Type::String => Some(DataType::String),
                    Type::Array => Some(DataType::Array(DataType::Any.into())),
                    Type::Object | Type::Null => None,
                }
            }
            _ => None,
        }
    }

    fn of_object(&self, object: &ObjectRules, expansion: &mut Expansion) -> DataType {
        let fields = object.properties.iter().map(|(name, id)| Field {
            name: name.clone(),
            data_type: self.convert(*id, expansion),
            is_nullable: !object.required.contains(name) || !self.has_type(*id, |types| !types.contains(&Type::Null)),
        });
        DataType::Record(fields.collect())
    }

    fn is_null(&self, id: NodeId) -> bool {
        self.has_type(id, |types| types == [Type::Null])
    }

    fn has_type(&self, id: NodeId, test: impl Fn(&[Type]) -> bool) -> bool {
        self.graph.nodes[id].rules.iter().any(|rule| matches!(rule, Rule::Types(types) if test(types)))
    }
}
