//! Validates a value against a schema. `format` and the `content` keywords are annotations, and are not checked.

mod assertions;

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::budget::{Budget, Exhausted};
use super::graph::{ArrayRules, Combinator, Combined, Graph, NodeId, ObjectRules, ROOT, ResourceId, Rule};
use super::pattern::MatchError;
use super::text::excerpt;
use crate::{DataError, MAX_DEPTH};

/// Maximum number of subschemas that are applied inside one another.
const MAX_NESTING: usize = 6 * MAX_DEPTH;
/// The budget for any value.
const BASE_STEPS: usize = 1_000_000;
/// The additional budget for each value inside it.
const STEPS_PER_VALUE: usize = 500;

/// Returns the first reason why the value is not valid.
pub(crate) fn validate(graph: &Graph, value: &Value) -> Result<(), DataError> {
    let too_deep = || DataError::new(format!("the value is nested more than {MAX_DEPTH} levels deep"));
    let steps = BASE_STEPS + steps_for(value, MAX_DEPTH).ok_or_else(too_deep)?;
    let run = |explain| {
        let mut validator = Validator { graph, explain, budget: Budget::new(steps), scope: Vec::new() };
        validator.check(ROOT, value, &mut Evaluated(None))
    };
    // Valid values fail many branches of `anyOf` and `oneOf` too, so messages are only built in a second run.
    run(false).or_else(|_| run(true)).map_err(|failure| failure.error)
}

/// Returns whether a subschema accepts a value, and charges the work to `budget`.
pub(crate) fn accepts(graph: &Graph, node: NodeId, value: &Value, budget: &mut Budget) -> bool {
    let lent = std::mem::replace(budget, Budget::new(0));
    let mut validator = Validator { graph, explain: false, budget: lent, scope: Vec::new() };
    let is_valid = validator.check(node, value, &mut Evaluated(None)).is_ok();
    *budget = validator.budget;
    is_valid
}

/// Returns the budget that a value adds, or `None` if it has more than `levels` levels.
fn steps_for(value: &Value, levels: usize) -> Option<usize> {
    let inner = match value {
        Value::String(text) => Some(4 * text.len()),
        Value::Array(items) => {
            let levels = levels.checked_sub(1)?;
            items.iter().map(|item| steps_for(item, levels)).sum()
        }
        Value::Object(object) => {
            let levels = levels.checked_sub(1)?;
            object.values().map(|item| steps_for(item, levels)).sum()
        }
        _ => Some(0),
    };
    Some(STEPS_PER_VALUE + inner?)
}

struct Failure {
    error: DataError,
    cause: Cause,
    /// The number of fields and indexes in the path.
    depth: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Cause {
    Type,
    /// A `const` or an `enum`.
    Constant,
    Constraint,
    /// Validation could not finish, so the value is neither valid nor invalid.
    Aborted,
}

impl Failure {
    fn new(cause: Cause, reason: String) -> Box<Failure> {
        Box::new(Failure { error: DataError::new(reason), cause, depth: 0 })
    }

    /// Ranks the failure of a branch by how likely the value was meant for that branch.
    fn relevance(&self) -> usize {
        match (self.cause, self.depth) {
            (Cause::Type, 0) => 0,
            // A constant property usually is the tag that selects a branch.
            (Cause::Constant, 0 | 1) => 1,
            (_, depth) => 2 + depth,
        }
    }
}

impl From<Exhausted> for Box<Failure> {
    fn from(_: Exhausted) -> Box<Failure> {
        let reason = "validation takes too many steps; simplify the schema's references, combined schemas or patterns";
        Failure::new(Cause::Aborted, reason.to_owned())
    }
}

impl From<MatchError> for Box<Failure> {
    fn from(error: MatchError) -> Box<Failure> {
        match error {
            MatchError::Exhausted => Exhausted.into(),
            MatchError::Unusable(reason) => Failure::new(Cause::Aborted, reason),
        }
    }
}

type Checked<T = ()> = Result<T, Box<Failure>>;

/// The positions of the items or properties that were evaluated, if an `unevaluated` keyword needs them.
struct Evaluated(Option<Vec<usize>>);

impl Evaluated {
    fn add(&mut self, position: usize) {
        if let Some(positions) = &mut self.0 {
            positions.push(position);
        }
    }

    /// Returns whether each of `length` positions was evaluated.
    fn flags(&self, length: usize) -> Vec<bool> {
        let mut flags = vec![false; length];
        self.0.iter().flatten().for_each(|&position| flags[position] = true);
        flags
    }
}

#[derive(Clone, Copy)]
enum Step<'a> {
    Field(&'a str),
    Item(usize),
}

struct Validator<'a> {
    graph: &'a Graph,
    /// Whether failures get a reason and a path.
    explain: bool,
    budget: Budget,
    /// The resource of each subschema that is being applied, outermost first.
    scope: Vec<ResourceId>,
}

impl Validator<'_> {
    fn require(&self, holds: bool, cause: Cause, reason: impl FnOnce() -> String) -> Checked {
        if holds { Ok(()) } else { Err(Failure::new(cause, if self.explain { reason() } else { String::new() })) }
    }

    fn fail(&self, reason: impl FnOnce() -> String) -> Checked {
        self.require(false, Cause::Constraint, reason)
    }

    /// Prepends a step to the path of a failure.
    fn at(&self, step: Step, mut result: Checked) -> Checked {
        if let (Err(failure), true) = (&mut result, self.explain) {
            let error = std::mem::replace(&mut failure.error, DataError::new(""));
            failure.depth += 1;
            failure.error = match step {
                Step::Field(name) => error.in_field(&excerpt(name)),
                Step::Item(index) => error.in_item(index),
            };
        }
        result
    }

    /// Applies a subschema. If the value is valid, adds to `evaluated`.
    fn check(&mut self, id: NodeId, value: &Value, evaluated: &mut Evaluated) -> Checked {
        let node = &self.graph.nodes[id];
        self.budget.spend(1 + node.rules.len())?;
        if self.scope.len() == MAX_NESTING {
            return Err(too_nested());
        }
        let is_needed = match node.rules.as_slice() {
            [.., Rule::Array(array)] | [.., Rule::Array(array), _] if value.is_array() => array.unevaluated.is_some(),
            [.., Rule::Object(object)] => object.unevaluated.is_some(),
            _ => false,
        };
        let mut own = Evaluated((is_needed || evaluated.0.is_some()).then(Vec::new));
        let mut result = Ok(());
        self.scope.push(node.resource);
        for rule in &node.rules {
            result = self.rule(rule, value, &mut own);
            if result.is_err() {
                break;
            }
        }
        self.scope.pop();
        if let (Ok(()), Some(all), Some(own)) = (&result, &mut evaluated.0, own.0) {
            self.budget.spend(own.len() / 16)?;
            all.extend(own);
        }
        result
    }

    /// Applies a subschema that the value does not have to match, and returns its failure.
    fn attempt(&mut self, id: NodeId, value: &Value, evaluated: &mut Evaluated) -> Checked<Option<Box<Failure>>> {
        match self.check(id, value, evaluated) {
            Err(failure) if failure.cause == Cause::Aborted => Err(failure),
            result => Ok(result.err()),
        }
    }

    fn child(&mut self, step: Step, id: NodeId, value: &Value) -> Checked {
        let result = self.check(id, value, &mut Evaluated(None));
        self.at(step, result)
    }

    fn rule(&mut self, rule: &Rule, value: &Value, evaluated: &mut Evaluated) -> Checked {
        match (rule, value) {
            (Rule::Ref(target), _) => self.check(*target, value, evaluated),
            (Rule::DynamicRef(name, target), _) => self.dynamic_reference(name, *target, value, evaluated),
            (Rule::Combined(combined), _) => self.combined(combined, value, evaluated),
            (Rule::Not(excluded), _) => match self.attempt(*excluded, value, &mut Evaluated(None))? {
                Some(_) => Ok(()),
                None => self.fail(|| "the value matches a schema that \"not\" excludes".to_owned()),
            },
            (Rule::Conditional { condition, then, otherwise }, _) => {
                let branch = if self.attempt(*condition, value, evaluated)?.is_none() { then } else { otherwise };
                branch.map_or(Ok(()), |branch| self.check(branch, value, evaluated))
            }
            (Rule::Array(rules), Value::Array(items)) => self.array(rules, items, evaluated),
            (Rule::Object(rules), Value::Object(object)) => self.object(rules, value, object, evaluated),
            _ => self.assertion(rule, value),
        }
    }

    fn dynamic_reference(&mut self, name: &str, target: NodeId, value: &Value, evaluated: &mut Evaluated) -> Checked {
        self.budget.spend(self.scope.len() / 16 * (1 + name.len() / 64))?;
        let outermost = self.scope.iter().find_map(|&resource| self.graph.dynamic_anchors[resource].get(name));
        self.check(outermost.copied().unwrap_or(target), value, evaluated)
    }

    fn combined(&mut self, combined: &Combined, value: &Value, evaluated: &mut Evaluated) -> Checked {
        let mut matched = None;
        let mut failures = Vec::new();
        for (index, &member) in combined.members.iter().enumerate() {
            match (self.attempt(member, value, evaluated)?, combined.combinator, matched) {
                (Some(failure), Combinator::All, _) => return Err(failure),
                (Some(failure), ..) => failures.push(*failure),
                (None, Combinator::Any, _) if evaluated.0.is_none() => return Ok(()),
                (None, Combinator::One, Some(first)) => {
                    return self
                        .fail(|| format!("the value matches oneOf/{first} and oneOf/{index}, but must match one"));
                }
                (None, ..) => matched = Some(index),
            }
        }
        if matched.is_some() || combined.combinator == Combinator::All {
            return Ok(());
        }
        self.no_match(combined.combinator, failures)
    }

    /// Returns the failure of the branch that the value was most likely meant for.
    fn no_match(&self, combinator: Combinator, mut failures: Vec<Failure>) -> Checked {
        failures.sort_by_key(|failure| std::cmp::Reverse(failure.relevance()));
        let best = failures.first().map(Failure::relevance);
        failures.retain(|failure| Some(failure.relevance()) == best);
        let keyword = combinator.keyword();
        match failures.as_slice() {
            [_] => Err(Box::new(failures.remove(0))),
            [] => self.fail(|| format!("the schema's {keyword} is empty, so it allows no value")),
            [first, ..] => {
                let cause = if first.depth == 0 { first.cause } else { Cause::Constraint };
                self.require(false, cause, || {
                    let shown = failures.iter().take(3).map(|failure| excerpt(&failure.error.to_string()));
                    let more = if failures.len() > 3 { "; …" } else { "" };
                    format!("no schema of {keyword} matches ({}{more})", shown.collect::<Vec<_>>().join("; "))
                })
            }
        }
    }

    fn array(&mut self, rules: &ArrayRules, items: &[Value], evaluated: &mut Evaluated) -> Checked {
        self.count(&rules.length, items.len(), "item")?;
        for (index, item) in items.iter().enumerate() {
            let Some(schema) = rules.tuple.get(index).copied().or(rules.additional).or(rules.items) else { break };
            self.child(Step::Item(index), schema, item)?;
            evaluated.add(index);
        }
        self.unique(rules, items)?;
        self.contains(rules, items, evaluated)?;
        let members = items.iter().enumerate().map(|(index, item)| (Step::Item(index), item));
        self.unevaluated(rules.unevaluated, members, evaluated)
    }

    fn unique(&mut self, rules: &ArrayRules, items: &[Value]) -> Checked {
        let mut seen = HashMap::new();
        for (index, item) in items.iter().enumerate().take_while(|_| rules.unique) {
            self.budget.spend(1)?;
            if let Some(first) = seen.insert(self.identity(item)?, index) {
                let repeated = self.fail(|| format!("the items must be unique, but this one equals item {first}"));
                return self.at(Step::Item(index), repeated);
            }
        }
        Ok(())
    }

    fn contains(&mut self, rules: &ArrayRules, items: &[Value], evaluated: &mut Evaluated) -> Checked {
        let Some(schema) = rules.contains else { return Ok(()) };
        let mut count = 0;
        for (index, item) in items.iter().enumerate() {
            if self.attempt(schema, item, &mut Evaluated(None))?.is_none() {
                count += 1;
                if rules.contains_evaluates {
                    evaluated.add(index);
                }
            }
        }
        self.count(&rules.contains_count, count, "\"contains\" match")
    }

    fn object(
        &mut self,
        rules: &ObjectRules,
        value: &Value,
        object: &Map<String, Value>,
        evaluated: &mut Evaluated,
    ) -> Checked {
        // Properties come before `required`, so that a wrong tag rules out a branch of `oneOf` first.
        for (position, (name, member)) in object.iter().enumerate() {
            if self.property(rules, name, member)? {
                evaluated.add(position);
            }
        }
        self.presence(rules, object)?;
        for (name, &schema) in &rules.dependent_schemas {
            self.budget.spend_on_text(name)?;
            if object.contains_key(name) {
                self.check(schema, value, evaluated)?;
            }
        }
        self.unevaluated(rules.unevaluated, object.iter().map(|(name, member)| (Step::Field(name), member)), evaluated)
    }

    /// Validates one property, and returns whether any subschema applied to it.
    fn property(&mut self, rules: &ObjectRules, name: &str, value: &Value) -> Checked<bool> {
        self.budget.spend_on_text(name)?;
        let mut schemas = Vec::new();
        for (pattern, schema) in &rules.patterns {
            if pattern.is_match(name, &mut self.budget)? {
                schemas.push(*schema);
            }
        }
        if let Some(schema) = rules.names {
            self.property_name(schema, name)?;
        }
        let declared = rules.properties.get(name);
        if declared.is_none() && schemas.is_empty() {
            let Some(schema) = rules.additional else { return Ok(false) };
            self.undeclared(Step::Field(name), schema, value)?;
        }
        for &schema in declared.into_iter().chain(&schemas) {
            self.child(Step::Field(name), schema, value)?;
        }
        Ok(true)
    }

    fn property_name(&mut self, schema: NodeId, name: &str) -> Checked {
        let Some(failure) = self.attempt(schema, &name.into(), &mut Evaluated(None))? else { return Ok(()) };
        self.at(Step::Field(name), self.fail(|| format!("the property name is not valid: {}", failure.error)))
    }

    fn undeclared(&mut self, step: Step, schema: NodeId, value: &Value) -> Checked {
        if matches!((step, self.graph.nodes[schema].rules.as_slice()), (Step::Field(_), [Rule::Never])) {
            return self.at(step, self.fail(|| "the schema has no such property, and allows no others".to_owned()));
        }
        self.child(step, schema, value)
    }

    fn presence(&mut self, rules: &ObjectRules, object: &Map<String, Value>) -> Checked {
        for name in &rules.required {
            self.budget.spend_on_text(name)?;
            if !object.contains_key(name) {
                return self.at(Step::Field(name), self.fail(|| "this required property is missing".to_owned()));
            }
        }
        for (trigger, names) in &rules.dependent_required {
            self.budget.spend_on_text(trigger)?;
            for name in names.iter().take_while(|_| object.contains_key(trigger)) {
                self.budget.spend(1 + (trigger.len() + name.len()) / 64)?;
                if !object.contains_key(name) {
                    let reason = || format!("this property is required when {} is present", excerpt(trigger));
                    return self.at(Step::Field(name), self.fail(reason));
                }
            }
        }
        self.count(&rules.size, object.len(), "property")
    }

    fn unevaluated<'v>(
        &mut self,
        schema: Option<NodeId>,
        members: impl ExactSizeIterator<Item = (Step<'v>, &'v Value)>,
        evaluated: &mut Evaluated,
    ) -> Checked {
        let Some(schema) = schema else { return Ok(()) };
        let flags = evaluated.flags(members.len());
        for (position, (step, member)) in members.enumerate().filter(|(position, _)| !flags[*position]) {
            self.undeclared(step, schema, member)?;
            evaluated.add(position);
        }
        Ok(())
    }
}

fn too_nested() -> Box<Failure> {
    let reason = format!("more than {MAX_NESTING} subschemas are nested here; check the schema for a cycle of $ref");
    Failure::new(Cause::Aborted, reason)
}
