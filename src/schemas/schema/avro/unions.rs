//! Chooses the branch of a union for a bare JSON value.
//!
//! The choice depends only on a scalar itself, or on the keys of an object. So the encoder never backtracks, and the
//! decoder can decide while streaming whether a value must be wrapped as `{"branch": value}` to keep its branch.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::encode::{self, Notation};
use super::logical::Logical;
use super::types::{Branch, Kind, Type, Wrap};
use logbus_model::SortRows as _;

/// In a larger union, a value that may be ambiguous is always wrapped, because checking it would be slow.
const MAX_CHECKED_BRANCHES: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Bare(usize),
    /// The value is an object whose only key names this branch.
    Wrapped(usize),
}

/// Chooses a branch. If the value fits none, returns the closest one, whose error is the most helpful.
pub(crate) fn choose(types: &[Type], branches: &[Branch], value: &Value) -> Option<Choice> {
    if let Value::Object(object) = value {
        return choose_by_keys(types, branches, &object.keys().map(String::as_str).collect::<Vec<_>>());
    }
    let ranked = branch_types(types, branches).filter_map(|(index, branch)| Some((rank(branch, value)?, index)));
    let mut candidates: Vec<_> = ranked.collect();
    candidates.sort_unstable();
    let fits = |(_, index): &&(u8, usize)| {
        candidates.len() == 1
            || encode::scalar(&types[branches[*index].type_id], value, Notation::Readable, &mut Vec::new()).is_ok()
    };
    candidates.iter().find(fits).or(candidates.first()).map(|&(_, index)| Choice::Bare(index))
}

/// Chooses a branch for an object with these distinct keys.
pub(crate) fn choose_by_keys(types: &[Type], branches: &[Branch], keys: &[&str]) -> Option<Choice> {
    if let [key] = keys
        && let Some(index) = find_by_name(types, branches, key)
    {
        return Some(Choice::Wrapped(index));
    }
    let ranked = branch_types(types, branches).filter_map(|(index, branch)| {
        let record = match &branch.kind {
            Kind::Record(record) => Some(record),
            _ => None,
        };
        let fields = || keys.iter().filter_map(|key| record?.field(key));
        let unknown_keys = keys.len() - fields().count();
        let required = fields().filter(|field| field.default.is_none()).count();
        let has_simple_name = matches!((keys, &branch.name), ([key], Some(name)) if name.simple() == *key);
        Some(match record {
            Some(record) if unknown_keys == 0 && keys.len() == record.fields.len() => (0, Choice::Bare(index)),
            Some(record) if unknown_keys == 0 && required == record.required => (1, Choice::Bare(index)),
            None if matches!(branch.kind, Kind::Map(_)) => (2, Choice::Bare(index)),
            _ if has_simple_name && unknown_keys == 1 => (3, Choice::Wrapped(index)),
            Some(_) => (4 + unknown_keys, Choice::Bare(index)),
            None => return None,
        })
    });
    ranked.min_by_key(|&(rank, _)| rank).map(|(_, choice)| choice)
}

pub(crate) fn find_by_name(types: &[Type], branches: &[Branch], name: &str) -> Option<usize> {
    branches.iter().position(|branch| types[branch.type_id].branch_name() == name)
}

fn branch_types<'a>(types: &'a [Type], branches: &'a [Branch]) -> impl Iterator<Item = (usize, &'a Type)> {
    branches.iter().map(|branch| &types[branch.type_id]).enumerate()
}

/// Ranks a type for a value that is not an object. The lowest rank wins, and then the first branch.
fn rank(branch: &Type, value: &Value) -> Option<u8> {
    Some(match (value, &branch.kind, branch.logical) {
        (Value::Null, Kind::Null, _) | (Value::Bool(_), Kind::Boolean, _) | (Value::Array(_), Kind::Array(_), _) => 0,
        (Value::Number(number), Kind::Int | Kind::Long, _) if number.is_f64() => 4,
        (Value::Number(_), Kind::Int | Kind::Long, logical) => u8::from(logical.is_some()),
        (Value::Number(number), Kind::Float, _) if !number.as_f64().is_some_and(is_exact_as_float) => 3,
        (Value::Number(number), Kind::Float | Kind::Double, _) if number.is_f64() => 0,
        (Value::Number(_), Kind::Float | Kind::Double, _)
        | (Value::Number(_), _, Some(Logical::Decimal { .. } | Logical::BigDecimal)) => 2,
        (Value::String(_), Kind::String | Kind::Enum(_), _) | (Value::String(_), _, Some(_)) => 0,
        // Many ordinary words are valid base64.
        (Value::String(_), Kind::Bytes | Kind::Fixed(_) | Kind::Float | Kind::Double, _) => 1,
        _ => return None,
    })
}

/// Returns whether a number prints the same after it was stored in a float.
fn is_exact_as_float(number: f64) -> bool {
    format!("{:e}", number as f32).parse() == Ok(number)
}

/// Sets [`Branch::wrap`] in every union.
pub(crate) fn plan_wrapping(types: &mut [Type]) {
    let shapes = shapes(types);
    for id in 0..types.len() {
        let Kind::Union(branches) = &types[id].kind else { continue };
        let plan = plan(types, branches, &shapes);
        if let Kind::Union(branches) = &mut types[id].kind {
            branches.iter_mut().zip(plan).for_each(|(branch, wrap)| branch.wrap = wrap);
        }
    }
}

/// Numbers the types, so that records with the same set of field names have the same number.
fn shapes(types: &[Type]) -> Vec<usize> {
    let mut first_with_names = HashMap::new();
    let shape = |(id, this): (usize, &Type)| {
        let Kind::Record(record) = &this.kind else { return id };
        let mut names: Vec<String> = record.positions.keys().cloned().collect();
        names.sort_rows();
        *first_with_names.entry(names).or_insert(id)
    };
    types.iter().enumerate().map(shape).collect()
}

fn plan(types: &[Type], branches: &[Branch], shapes: &[usize]) -> Vec<Wrap> {
    let all = || branch_types(types, branches).map(|(_, branch)| branch);
    let mut contested = vec![Value::from(0), Value::from("")];
    contested.retain(|sample| all().filter(|branch| rank(branch, sample).is_some()).count() > 1);
    let names: HashSet<&str> = all().map(Type::branch_name).collect();
    let if_ambiguous = if branches.len() > MAX_CHECKED_BRANCHES { Wrap::Always } else { Wrap::IfAmbiguous };
    let mut seen_shapes = HashSet::new();
    let wrap = |branch: &Branch| match &types[branch.type_id] {
        Type { kind: Kind::Record(record), .. } => {
            let looks_wrapped = matches!(&record.fields[..], [only] if names.contains(only.name.as_str()));
            if seen_shapes.insert(shapes[branch.type_id]) && !looks_wrapped { Wrap::Never } else { Wrap::Always }
        }
        Type { kind: Kind::Map(_), .. } => if_ambiguous,
        scalar if contested.iter().any(|sample| rank(scalar, sample).is_some()) => if_ambiguous,
        _ => Wrap::Never,
    };
    branches.iter().map(wrap).collect()
}
