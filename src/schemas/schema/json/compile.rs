//! Compiles the keywords of a schema to a [`Graph`].
//!
//! As in Confluent's registry, unknown keywords, annotations and unused definitions are not checked, and neither are
//! constraints that do no harm, such as a negative `minLength` or an empty `enum`.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use serde_json::{Number, Value};

use super::example::format_example;
use super::graph::{
    ArrayRules, Combinator, Combined, FormatExample, Graph, Limits, Node, NodeId, NumberRules, ObjectRules, Rule,
    StringRules, Type,
};
use super::pattern::Pattern;
use super::resolve::{Document, Draft, Index, Located, Target};
use super::text::excerpt;
use super::{uri, values};
use crate::InvalidSchema;
use logbus_model::CollectRows as _;

/// Maximum number of subschemas that are in use.
const MAX_NODES: usize = 200_000;
/// Maximum number of members of a combined schema that are searched for repetitions, which takes quadratic time.
const MAX_DEDUPLICATED: usize = 64;

type Compiled<T> = Result<T, InvalidSchema>;

/// Compiles the first document, and the parts of the others that it refers to.
pub(crate) fn compile(documents: &[Document]) -> Compiled<Graph> {
    let index = Index::new(documents)?;
    let root = Located { value: &documents[0].root, resource: 0 };
    let mut compiler =
        Compiler { index: &index, at: root, found: Vec::new(), ids: HashMap::new(), patterns: HashMap::new() };
    compiler.node(root)?;
    let mut dynamic_anchors = Vec::new();
    for (id, resource) in index.resources.iter().enumerate() {
        let anchors = resource.dynamic_anchors.iter();
        let nodes =
            anchors.map(|(&name, &value)| Ok((name.to_owned(), compiler.node(Located { value, resource: id })?)));
        let nodes: Compiled<_> = nodes.try_to_map();
        dynamic_anchors.push(nodes?);
    }
    // A queue instead of recursion, because a chain of references can be arbitrarily long.
    let mut nodes = Vec::new();
    while let Some(&next) = compiler.found.get(nodes.len()) {
        compiler.at = next;
        nodes.push(Node {
            rules: compiler.rules()?,
            resource: next.resource,
            has_default: next.value.get("default").is_some(),
            is_connect_bytes: next.value["connect.type"] == "bytes",
            format_example: FormatExample(next.value["format"].as_str().and_then(format_example)),
        });
    }
    Ok(Graph { nodes, dynamic_anchors })
}

struct Compiler<'a> {
    index: &'a Index<'a>,
    /// The subschema that is being compiled.
    at: Located<'a>,
    /// The subschemas found so far, by node id.
    found: Vec<Located<'a>>,
    ids: HashMap<*const Value, NodeId>,
    patterns: HashMap<&'a str, Arc<Pattern>>,
}

impl<'a> Compiler<'a> {
    /// Returns the id of a subschema, and queues it if it is new.
    fn node(&mut self, schema: Located<'a>) -> Compiled<NodeId> {
        if !schema.value.is_object() && !schema.value.is_boolean() {
            return Err(self.expected("a schema (an object or a boolean)", schema.value));
        }
        let id = *self.ids.entry(schema.value).or_insert(self.found.len());
        if id == MAX_NODES {
            return Err(InvalidSchema(format!("the schema has more than {MAX_NODES} subschemas")));
        }
        if id == self.found.len() {
            self.found.push(schema);
        }
        Ok(id)
    }

    fn child(&mut self, value: &'a Value) -> Compiled<NodeId> {
        self.node(self.index.locate(value, self.at.resource))
    }

    fn expected(&self, what: &str, found: &Value) -> InvalidSchema {
        self.index.error(found, "", &format!("expected {what}, found {}", excerpt(&found.to_string())))
    }

    fn draft(&self) -> Draft {
        self.index.resources[self.at.resource].draft
    }

    /// Returns the value of a keyword, unless the draft in use is too old to have it.
    fn get(&self, keyword: &str) -> Option<&'a Value> {
        let value = self.at.value.get(keyword)?;
        let since = match keyword {
            "const" | "contains" | "propertyNames" => Draft::V6,
            "if" => Draft::V7,
            "$recursiveRef" | "dependentRequired" | "dependentSchemas" | "minContains" | "maxContains" => Draft::V2019,
            "unevaluatedItems" | "unevaluatedProperties" => Draft::V2019,
            "$dynamicRef" | "prefixItems" => Draft::V2020,
            _ => Draft::V4,
        };
        (self.draft() >= since).then_some(value)
    }

    fn typed<T>(&self, keyword: &str, what: &str, convert: impl Fn(&'a Value) -> Option<T>) -> Compiled<Option<T>> {
        self.get(keyword).map(|value| convert(value).ok_or_else(|| self.expected(what, value))).transpose()
    }

    fn number(&self, keyword: &str) -> Compiled<Option<Number>> {
        self.typed(keyword, "a number", |value| value.as_number().cloned())
    }

    fn counts(&self, min: &str, max: &str) -> Compiled<Limits> {
        let integer = |value: &Value| value.as_number().filter(|number| values::is_integer(number)).cloned();
        Ok(Limits { min: self.typed(min, "an integer", integer)?, max: self.typed(max, "an integer", integer)? })
    }

    fn entries(&self, keyword: &str) -> Compiled<impl Iterator<Item = (&'a String, &'a Value)> + use<'a>> {
        Ok(self.typed(keyword, "an object", Value::as_object)?.into_iter().flatten())
    }

    fn names(&self, value: &Value) -> Compiled<BTreeSet<String>> {
        let names = value.as_array().ok_or_else(|| self.expected("an array of property names", value))?.iter();
        names.map(|name| name.as_str().map(str::to_owned).ok_or_else(|| self.expected("a string", name))).try_to_set()
    }

    fn schema(&mut self, keyword: &str) -> Compiled<Option<NodeId>> {
        self.get(keyword).map(|value| self.child(value)).transpose()
    }

    fn schemas(&mut self, keyword: &str) -> Compiled<Option<Vec<NodeId>>> {
        let members = self.typed(keyword, "an array of schemas", Value::as_array)?;
        members.map(|members| members.iter().map(|member| self.child(member)).collect()).transpose()
    }

    fn pattern(&mut self, source: &'a str, keyword: &str) -> Compiled<Arc<Pattern>> {
        if let Some(known) = self.patterns.get(source) {
            return Ok(known.clone());
        }
        let pattern =
            Arc::new(Pattern::new(source).map_err(|reason| self.index.error(self.at.value, keyword, &reason))?);
        self.patterns.insert(source, pattern.clone());
        Ok(pattern)
    }

    fn rules(&mut self) -> Compiled<Vec<Rule>> {
        if let Value::Bool(allowed) = self.at.value {
            return Ok(if *allowed { Vec::new() } else { vec![Rule::Never] });
        }
        if self.draft() <= Draft::V7 && self.get("$ref").is_some() {
            // Before 2019-09, the keywords next to a reference are ignored.
            return Ok(self.reference("$ref")?.into_iter().collect());
        }
        let permitted = self.typed("enum", "an array", Value::as_array)?;
        let rules = [
            self.types()?,
            permitted.map(|permitted| Rule::Enum(permitted.iter().map(values::identity).to_set())),
            self.get("const").map(|value| Rule::Const(values::identity(value))),
            self.reference("$ref")?,
            self.reference("$recursiveRef")?,
            self.reference("$dynamicRef")?,
            self.combined(Combinator::All)?,
            self.combined(Combinator::Any)?,
            self.combined(Combinator::One)?,
            self.schema("not")?.map(Rule::Not),
            self.conditional()?,
            unless_empty(self.number_rules()?).map(Rule::Number),
            unless_empty(self.string_rules()?).map(Rule::String),
            unless_empty(self.array_rules()?).map(Rule::Array),
            unless_empty(self.object_rules()?).map(Rule::Object),
        ];
        Ok(rules.into_iter().flatten().collect())
    }

    fn types(&self) -> Compiled<Option<Rule>> {
        let Some(value) = self.get("type") else { return Ok(None) };
        let mut types = Vec::new();
        for name in value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice) {
            let kind = Type::ALL.into_iter().find(|kind| name == kind.name());
            let kind = kind.ok_or_else(|| self.expected(&Type::names(&Type::ALL), name))?;
            if !types.contains(&kind) {
                types.push(kind);
            }
        }
        Ok(Some(Rule::Types(types)))
    }

    fn reference(&mut self, keyword: &str) -> Compiled<Option<Rule>> {
        let Some(reference) = self.typed(keyword, "a string", Value::as_str)? else { return Ok(None) };
        let target = self.index.resolve(reference, self.at.resource);
        let target = match target.map_err(|reason| self.index.error(self.at.value, keyword, &reason))? {
            Target::Subschema(target) => target,
            // The meta-schemas are not bundled, so a value that should be a schema only has its type checked.
            Target::MetaSchema { whole } => return Ok(whole.then(|| Rule::Types(vec![Type::Object, Type::Boolean]))),
        };
        let node = self.node(target)?;
        let name = uri::split_fragment(reference).1;
        let is_dynamic = keyword != "$ref" && self.index.resources[target.resource].dynamic_anchors.contains_key(name);
        Ok(Some(if is_dynamic { Rule::DynamicRef(name.to_owned(), node) } else { Rule::Ref(node) }))
    }

    fn combined(&mut self, combinator: Combinator) -> Compiled<Option<Rule>> {
        let Some(members) = self.schemas(combinator.keyword())? else { return Ok(None) };
        let mut distinct: Vec<NodeId> = Vec::new();
        for &member in &members {
            let is_same = |&other: &NodeId| self.found[other].value == self.found[member].value;
            if members.len() > MAX_DEDUPLICATED || !distinct.iter().any(is_same) {
                distinct.push(member);
            }
        }
        Ok(Some(Rule::Combined(Box::new(Combined { combinator, members, distinct }))))
    }

    fn conditional(&mut self) -> Compiled<Option<Rule>> {
        let Some(condition) = self.schema("if")? else { return Ok(None) };
        Ok(Some(Rule::Conditional { condition, then: self.schema("then")?, otherwise: self.schema("else")? }))
    }

    fn number_rules(&self) -> Compiled<NumberRules> {
        let inclusive = Limits { min: self.number("minimum")?, max: self.number("maximum")? };
        let exclusive = |keyword, inclusive: &Option<Number>| match self.get(keyword) {
            // In draft 4, the keyword is a flag on the inclusive limit.
            Some(Value::Bool(is_exclusive)) => Ok(inclusive.clone().filter(|_| *is_exclusive)),
            _ => self.number(keyword),
        };
        let exclusive = Limits {
            min: exclusive("exclusiveMinimum", &inclusive.min)?,
            max: exclusive("exclusiveMaximum", &inclusive.max)?,
        };
        Ok(NumberRules { inclusive, exclusive, multiple_of: self.number("multipleOf")? })
    }

    fn string_rules(&mut self) -> Compiled<StringRules> {
        let source = self.typed("pattern", "a string", Value::as_str)?;
        let pattern = source.map(|source| self.pattern(source, "pattern")).transpose()?;
        Ok(StringRules { length: self.counts("minLength", "maxLength")?, pattern })
    }

    fn array_rules(&mut self) -> Compiled<ArrayRules> {
        let mut rules = ArrayRules {
            length: self.counts("minItems", "maxItems")?,
            unique: self.typed("uniqueItems", "a boolean", Value::as_bool)?.unwrap_or(false),
            unevaluated: self.schema("unevaluatedItems")?,
            contains: self.schema("contains")?,
            ..ArrayRules::default()
        };
        if let Some(tuple) = self.schemas("prefixItems")? {
            (rules.tuple, rules.additional) = (tuple, self.schema("items")?);
        } else if self.get("items").is_some_and(Value::is_array) {
            rules.tuple = self.schemas("items")?.unwrap_or_default();
            rules.additional = self.schema("additionalItems")?;
        } else {
            rules.items = self.schema("items")?;
        }
        if rules.contains.is_some() {
            rules.contains_count = self.counts("minContains", "maxContains")?;
            rules.contains_count.min.get_or_insert(1.into());
            rules.contains_evaluates = self.draft() >= Draft::V2020;
        }
        Ok(rules)
    }

    fn object_rules(&mut self) -> Compiled<ObjectRules> {
        let mut rules = ObjectRules {
            size: self.counts("minProperties", "maxProperties")?,
            properties: self.schemas_by_name("properties")?,
            patterns: Vec::new(),
            additional: self.schema("additionalProperties")?,
            unevaluated: self.schema("unevaluatedProperties")?,
            names: self.schema("propertyNames")?,
            required: self.get("required").map(|names| self.names(names)).transpose()?.unwrap_or_default(),
            dependent_required: BTreeMap::new(),
            dependent_schemas: self.schemas_by_name("dependentSchemas")?,
        };
        for (source, schema) in self.entries("patternProperties")? {
            rules.patterns.push((self.pattern(source, "patternProperties")?, self.child(schema)?));
        }
        for (name, names) in self.entries("dependentRequired")? {
            rules.dependent_required.insert(name.clone(), self.names(names)?);
        }
        for (name, dependency) in self.entries("dependencies")? {
            if dependency.is_array() {
                rules.dependent_required.entry(name.clone()).or_default().extend(self.names(dependency)?);
            } else if !rules.dependent_schemas.contains_key(name) {
                rules.dependent_schemas.insert(name.clone(), self.child(dependency)?);
            }
        }
        Ok(rules)
    }

    fn schemas_by_name(&mut self, keyword: &str) -> Compiled<BTreeMap<String, NodeId>> {
        self.entries(keyword)?.map(|(name, schema)| Ok((name.clone(), self.child(schema)?))).try_to_map()
    }
}

fn unless_empty<T: Default + PartialEq>(rules: T) -> Option<Box<T>> {
    (rules != T::default()).then(|| Box::new(rules))
}
