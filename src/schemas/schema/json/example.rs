//! Builds an example of a JSON schema. Keywords can interact in any way, so it proposes values and validates them.

mod scalars;

use std::collections::{BTreeSet, HashSet};

use serde_json::{Map, Number, Value};

use super::Schema;
use super::budget::Budget;
use super::graph::{ArrayRules, Combinator, Graph, NodeId, ObjectRules, ROOT, Rule, Type};
use super::validate::accepts;
use crate::example::{self, Bounds};

pub(crate) use scalars::format_example;

/// The budget for validating all proposals.
const VALIDATION_STEPS: usize = 5_000_000;
/// Maximum number of `anyOf`, `oneOf` and `if` that apply to one value.
const MAX_CHOICES: usize = 8;

impl Schema {
    pub(crate) fn example(&self) -> Option<Value> {
        let budget = Budget::new(VALIDATION_STEPS);
        Generator { graph: &self.graph, bounds: Bounds::default(), budget }.value(&[ROOT], 0)
    }
}

/// Everything that applies to one value.
#[derive(Default)]
struct Constraints<'a> {
    rules: Vec<&'a Rule>,
    /// The alternatives of each `anyOf`, `oneOf` and `if`. An alternative is the subschemas that it adds.
    choices: Vec<Vec<Vec<NodeId>>>,
    format_example: Option<&'static str>,
}

impl Constraints<'_> {
    /// Returns the types to try. Null comes last, because it shows nothing.
    fn types(&self) -> Vec<Type> {
        let mut types = Vec::new();
        for rule in &self.rules {
            match rule {
                Rule::Types(declared) => {
                    types.clone_from(declared);
                    break;
                }
                Rule::Object(_) => types.push(Type::Object),
                Rule::Array(_) => types.push(Type::Array),
                Rule::Number(_) => types.push(Type::Number),
                _ => {}
            }
        }
        if types.is_empty() {
            types = vec![Type::String, Type::Number, Type::Boolean, Type::Object, Type::Array, Type::Null];
        }
        types.sort_by_key(|kind| *kind == Type::Null);
        types
    }

    /// Returns the values of a `const` or an `enum`, as JSON.
    fn constants(&self) -> Option<Vec<&String>> {
        self.rules.iter().find_map(|rule| match rule {
            Rule::Const(only) => Some(vec![only]),
            Rule::Enum(permitted) => Some(permitted.iter().take(example::MAX_LENGTH).collect()),
            _ => None,
        })
    }
}

struct Generator<'a> {
    graph: &'a Graph,
    bounds: Bounds,
    budget: Budget,
}

impl<'a> Generator<'a> {
    /// Returns a value that all `nodes` accept. Scalars differ by `variant`, for arrays of unique items.
    fn value(&mut self, nodes: &[NodeId], variant: usize) -> Option<Value> {
        self.bounds.step()?;
        let Some(&first) = nodes.first() else { return self.choose(nodes, 0, variant) };

        self.bounds.enter(first)?;
        let value = self.choose(nodes, 0, variant);
        self.bounds.leave();
        value
    }

    /// Tries the alternatives of the next choice. `nodes` has those of the first `decided` choices.
    fn choose(&mut self, nodes: &[NodeId], decided: usize, variant: usize) -> Option<Value> {
        let constraints = self.constraints(nodes)?;
        let Some(alternatives) = constraints.choices.get(decided).filter(|_| decided < MAX_CHOICES) else {
            return self.propose(nodes, &constraints, variant);
        };

        let mut null = None;
        for alternative in alternatives {
            self.bounds.step()?;
            match self.choose(&[nodes, alternative].concat(), decided + 1, variant) {
                Some(Value::Null) if self.bounds.allows_optional() => null = Some(Value::Null),
                Some(value) => return Some(value),
                None => {}
            }
        }
        null
    }

    /// Collects the rules in the order of `nodes`, so that a further node only appends choices.
    fn constraints(&mut self, nodes: &[NodeId]) -> Option<Constraints<'a>> {
        let mut constraints = Constraints::default();
        let mut seen = HashSet::new();
        let mut pending: Vec<NodeId> = nodes.iter().rev().copied().collect();
        while let Some(id) = pending.pop() {
            self.bounds.step()?;
            if !seen.insert(id) {
                continue;
            }

            let node = &self.graph.nodes[id];
            constraints.format_example = constraints.format_example.or(node.format_example.0);
            for rule in &node.rules {
                match rule {
                    Rule::Ref(target) | Rule::DynamicRef(_, target) => pending.push(*target),
                    Rule::Combined(all) if all.combinator == Combinator::All => pending.extend(&all.distinct),
                    Rule::Combined(any) => {
                        let members = any.distinct.iter().take(example::MAX_LENGTH);
                        constraints.choices.push(members.map(|member| vec![*member]).collect());
                    }
                    Rule::Conditional { condition, then, otherwise } => {
                        let met = [*condition].into_iter().chain(*then).collect();
                        constraints.choices.push(vec![met, otherwise.iter().copied().collect()]);
                    }
                    _ => constraints.rules.push(rule),
                }
            }
        }
        Some(constraints)
    }

    fn propose(&mut self, nodes: &[NodeId], constraints: &Constraints<'a>, variant: usize) -> Option<Value> {
        if let Some(mut constants) = constraints.constants() {
            let first = variant.checked_rem(constants.len())?;
            constants.rotate_left(first);
            return constants.into_iter().find_map(|json| {
                self.bounds.add_text(json)?;
                self.validated(nodes, serde_json::from_str(json).ok()?)
            });
        }

        let rules = &constraints.rules;
        constraints.types().into_iter().find_map(|kind| {
            let scalars = match kind {
                Type::Object => return self.object(nodes, rules),
                Type::Array => return self.array(nodes, rules),
                Type::Null => vec![Value::Null],
                Type::Boolean => vec![(variant > 0).into(), (variant == 0).into()],
                Type::Integer | Type::Number => scalars::numbers(rules, variant),
                Type::String => scalars::strings(rules, constraints.format_example, variant, &mut self.bounds),
            };
            scalars.into_iter().find_map(|value| self.validated(nodes, value))
        })
    }

    fn validated(&mut self, nodes: &[NodeId], value: Value) -> Option<Value> {
        nodes.iter().all(|node| accepts(self.graph, *node, &value, &mut self.budget)).then_some(value)
    }

    /// Proposes an object with every property, and then drops optional ones until it is valid.
    fn object(&mut self, nodes: &[NodeId], rules: &[&'a Rule]) -> Option<Value> {
        let objects: Vec<&ObjectRules> = rules
            .iter()
            .filter_map(|rule| if let Rule::Object(object) = rule { Some(&**object) } else { None })
            .collect();
        let required: BTreeSet<&String> = objects.iter().flat_map(|object| &object.required).collect();
        let declared = objects.iter().flat_map(|object| object.properties.keys());
        let optional = declared.filter(|name| !required.contains(name));

        let mut members = Map::new();
        for name in &required {
            members.insert((*name).clone(), self.property(&objects, name)?);
        }
        let mut added = Vec::new();
        for name in optional {
            if !self.bounds.allows_optional() {
                break;
            }
            if let Some(value) = self.property(&objects, name) {
                members.insert(name.clone(), value);
                added.push(name);
            }
        }

        loop {
            if let Some(valid) = self.validated(nodes, members.clone().into()) {
                return Some(valid);
            }
            self.bounds.step()?;
            members.shift_remove(added.pop()?);
        }
    }

    fn property(&mut self, objects: &[&ObjectRules], name: &str) -> Option<Value> {
        self.bounds.add_text(name)?;
        let schema_in = |object: &&ObjectRules| object.properties.get(name).copied().or(object.additional);
        self.value(&objects.iter().filter_map(schema_in).collect::<Vec<_>>(), 0)
    }

    /// Proposes an array with one item, or with as many as the schema requires.
    fn array(&mut self, nodes: &[NodeId], rules: &[&'a Rule]) -> Option<Value> {
        let arrays: Vec<&ArrayRules> =
            rules.iter().filter_map(|rule| if let Rule::Array(array) = rule { Some(&**array) } else { None }).collect();
        let minimums = arrays.iter().flat_map(|array| [&array.length.min, &array.contains_count.min]);
        let required = minimums.map(|min| length(min.as_ref()).unwrap_or(0)).max().unwrap_or(0);
        let has_contains = arrays.iter().any(|array| array.contains.is_some());
        let shown = usize::from(has_contains || self.bounds.allows_optional());
        let wanted = arrays.iter().map(|array| array.tuple.len()).fold(required.max(shown), usize::max);
        let is_unique = arrays.iter().any(|array| array.unique);

        let mut items = Vec::new();
        for index in 0..wanted.min(example::MAX_LENGTH) {
            let mut schemas = Vec::new();
            for array in &arrays {
                schemas.extend(array.tuple.get(index).copied().or(array.items).or(array.additional));
                schemas.extend(array.contains);
            }
            let Some(item) = self.value(&schemas, if is_unique { index } else { 0 }) else { break };
            items.push(item);
        }
        self.validated(nodes, items.into()).or_else(|| self.validated(nodes, Value::Array(Vec::new())))
    }
}

/// Converts a limit on a length, up to the maximum for examples.
fn length(limit: Option<&Number>) -> Option<usize> {
    let limit = usize::try_from(limit?.as_u64()?).ok()?;
    Some(limit.min(example::MAX_LENGTH))
}
