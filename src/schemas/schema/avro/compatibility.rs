//! Checks whether one schema can read the data of another, with the verdicts of Java's `SchemaCompatibility`.
//!
//! The first pass decides each pair of types once. The second pass explains the pairs that failed. Both keep their own
//! stack, because a chain of pairs can be much longer than either schema is deep.

use std::collections::{HashMap, HashSet};

use super::types::{Branch, Field, Kind, Name, Record, Type, TypeId};
use super::{Schema, text};
use crate::Incompatibility;
use logbus_model::SortRows as _;

/// Maximum number of types, fields, aliases and symbols to compare. The work can be quadratic in the schemas' size.
const MAX_STEPS: usize = 2_000_000;
const MAX_REPORTED: usize = 100;
const MAX_PATH_SEGMENTS: usize = 32;

/// The reader's type and the writer's.
type Pair = (TypeId, TypeId);

pub(crate) fn check(reader: &Schema, writer: &Schema) -> Vec<Incompatibility> {
    let mut checker = Checker {
        reader: &reader.types,
        writer: &writer.types,
        verdicts: HashMap::new(),
        branch_indexes: HashMap::new(),
        steps: 0,
    };
    let root = (reader.root, writer.root);
    checker.decide(root).and_then(|()| checker.explain(root)).unwrap_or_else(|fatal| vec![fatal])
}

/// A step from a pair of types to a pair inside them.
#[derive(Clone, Copy)]
enum Segment<'a> {
    Field(&'a str),
    Items,
    Values,
    Branch,
}

/// A reason why a pair fails, whatever the pairs inside it do.
enum Problem<'a> {
    Type,
    Name,
    Size { reader: usize, writer: usize },
    Symbols(Vec<&'a str>),
    MissingField(&'a Field),
    MissingBranch,
}

#[derive(Default)]
struct Comparison<'a> {
    problems: Vec<Problem<'a>>,
    inner: Vec<(Segment<'a>, Pair)>,
    /// Whether one compatible inner pair is enough. Otherwise all must be compatible.
    needs_only_one: bool,
}

struct Checker<'a> {
    reader: &'a [Type],
    writer: &'a [Type],
    /// Whether each pair is compatible. A pair in progress counts as compatible, which ends the recursion.
    verdicts: HashMap<Pair, bool>,
    /// The branches of the reader's unions, by each name that they can read. Unnamed branches are under `""`.
    branch_indexes: HashMap<TypeId, HashMap<&'a str, Vec<usize>>>,
    steps: usize,
}

impl<'a> Checker<'a> {
    fn decide(&mut self, root: Pair) -> Result<(), Incompatibility> {
        self.verdicts.insert(root, true);
        let mut stack = vec![(root, self.compare(root)?, 0)];
        while let Some((pair, comparison, next)) = stack.last_mut() {
            if let Some(&(_, inner)) = comparison.inner.get(*next) {
                match self.verdicts.get(&inner) {
                    Some(true) if comparison.needs_only_one => *next = comparison.inner.len(),
                    Some(_) => *next += 1,
                    None => {
                        self.verdicts.insert(inner, true);
                        stack.push((inner, self.compare(inner)?, 0));
                    }
                }
                continue;
            }
            let mut inner = comparison.inner.iter().map(|(_, inner)| self.verdicts.get(inner) == Some(&true));
            let inner_passes = if comparison.needs_only_one { inner.any(|ok| ok) } else { inner.all(|ok| ok) };
            self.verdicts.insert(*pair, inner_passes && comparison.problems.is_empty());
            stack.pop();
        }
        Ok(())
    }

    fn compare(&mut self, (reader_id, writer_id): Pair) -> Result<Comparison<'a>, Incompatibility> {
        let reader = &self.reader[reader_id];
        let writer = &self.writer[writer_id];
        let mut found = Comparison::default();
        if let (Some(reader_name), Some(writer_name)) = (&reader.name, &writer.name)
            && reader.kind.keyword() == writer.kind.keyword()
        {
            self.steps += reader_name.aliases.len();
            if reader_name.simple() != writer_name.simple()
                && !aliases(reader_name).any(|name| name == writer_name.full)
            {
                found.problems.push(Problem::Name);
            }
        }
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                found.inner.extend(branches.iter().map(|branch| (Segment::Branch, (reader_id, branch.type_id))));
            }
            (Kind::Union(branches), _) => {
                let candidates = self.candidates(reader_id, branches, writer);
                found.inner.extend(candidates.into_iter().map(|id| (Segment::Branch, (id, writer_id))));
                found.needs_only_one = true;
            }
            (Kind::Array(reader), Kind::Array(writer)) => found.inner.push((Segment::Items, (*reader, *writer))),
            (Kind::Map(reader), Kind::Map(writer)) => found.inner.push((Segment::Values, (*reader, *writer))),
            (Kind::Record(fields), Kind::Record(written)) => {
                self.compare_fields(reader, fields, written, &mut found)?
            }
            (&Kind::Fixed(reader), &Kind::Fixed(writer)) if reader != writer => {
                found.problems.push(Problem::Size { reader, writer });
            }
            (Kind::Enum(reader), Kind::Enum(writer)) if reader.default.is_none() => {
                self.steps += writer.symbols.len();
                let symbols = writer.symbols.iter().map(String::as_str);
                let missing: Vec<_> = symbols.filter(|symbol| !reader.positions.contains_key(*symbol)).collect();
                if !missing.is_empty() {
                    found.problems.push(Problem::Symbols(missing));
                }
            }
            (Kind::Long, Kind::Int)
            | (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::Bytes, Kind::String)
            | (Kind::String, Kind::Bytes) => {}
            (reader, writer) if reader.keyword() == writer.keyword() => {}
            _ => found.problems.push(Problem::Type),
        }
        self.steps += 1 + found.inner.len() + found.problems.len();
        if self.steps > MAX_STEPS {
            let message = format!("the schemas are too complex to compare in {MAX_STEPS} steps");
            return Err(Incompatibility { kind: "SCHEMA_TOO_COMPLEX", message });
        }
        Ok(found)
    }

    fn compare_fields(
        &mut self,
        owner: &Type,
        reader: &'a Record,
        writer: &'a Record,
        found: &mut Comparison<'a>,
    ) -> Result<(), Incompatibility> {
        for field in &reader.fields {
            self.steps += 1 + field.aliases.len();
            let mut matches = [&field.name].into_iter().chain(&field.aliases).filter_map(|name| writer.field(name));
            match (matches.next(), matches.next()) {
                (None, _) if field.default.is_some() => {}
                (None, _) => found.problems.push(Problem::MissingField(field)),
                (Some(written), None) => {
                    found.inner.push((Segment::Field(&field.name), (field.type_id, written.type_id)))
                }
                // Java throws an exception, which a registry reports as an incompatibility.
                (Some(first), Some(second)) => {
                    let name = &field.name;
                    let owner = owner.describe();
                    let first = &first.name;
                    let second = &second.name;
                    let message = format!(
                        "the reader's field {name} of {owner} matches both {first} and {second} in the writer; \
                         remove an alias"
                    );
                    return Err(Incompatibility { kind: "AMBIGUOUS_FIELD_ALIAS", message });
                }
            }
        }
        Ok(())
    }

    /// Returns the branches of the reader's union whose name does not rule them out, in their order.
    fn candidates(&mut self, union: TypeId, branches: &[Branch], writer: &Type) -> Vec<TypeId> {
        let types = self.reader;
        let index = self.branch_indexes.entry(union).or_insert_with(|| {
            let mut index: HashMap<&str, Vec<usize>> = HashMap::new();
            for (position, branch) in branches.iter().enumerate() {
                let name = types[branch.type_id].name.as_deref();
                for key in name.into_iter().flat_map(aliases).chain([name.map_or("", Name::simple)]) {
                    self.steps += 1;
                    index.entry(key).or_default().push(position);
                }
            }
            index
        });
        let keys = writer.name.as_ref().map_or(["", ""], |name| [name.simple(), &name.full]);
        let mut positions: Vec<usize> = keys.iter().filter_map(|key| index.get(key)).flatten().copied().collect();
        positions.sort_rows();
        positions.dedup();
        positions.into_iter().map(|position| branches[position].type_id).collect()
    }

    fn explain(&mut self, root: Pair) -> Result<Vec<Incompatibility>, Incompatibility> {
        let mut reported = Vec::new();
        let mut seen = HashSet::new();
        let mut path = Vec::new();
        let mut stack = vec![(0, Segment::Branch, root, false)];
        while let Some((depth, segment, pair, in_union)) = stack.pop() {
            if self.verdicts.get(&pair) != Some(&false) || !seen.insert((pair, in_union)) {
                continue;
            }
            path.truncate(depth);
            path.push(segment);
            // The first pass has already limited the total.
            self.steps = 0;
            let Comparison { mut problems, mut inner, needs_only_one } = self.compare(pair)?;
            if needs_only_one {
                // Only a branch of the writer's kind, such as the record in an optional field, has more to report.
                let keyword = self.writer[pair.1].kind.keyword();
                inner.retain(|(_, (branch, _))| self.reader[*branch].kind.keyword() == keyword);
                if inner.is_empty() {
                    problems.push(Problem::MissingBranch);
                }
            }
            for problem in problems.iter().take(MAX_REPORTED - reported.len()) {
                let (kind, message) = self.report(problem, pair, &path);
                // Java reports everything below a reader's union as a missing branch.
                reported.push(Incompatibility { kind: if in_union { "MISSING_UNION_BRANCH" } else { kind }, message });
            }
            let in_union = in_union || needs_only_one;
            stack.extend(inner.into_iter().rev().map(|(segment, inner)| (depth + 1, segment, inner, in_union)));
        }
        Ok(reported)
    }

    fn report(&self, problem: &Problem, (reader, writer): Pair, path: &[Segment]) -> (&'static str, String) {
        let mut path = path.to_vec();
        let reader = self.reader[reader].describe();
        let writer = self.writer[writer].describe();
        let (kind, reason) = match problem {
            Problem::Type => ("TYPE_MISMATCH", format!("the reader's {reader} cannot read the writer's {writer}")),
            Problem::Name => {
                ("NAME_MISMATCH", format!("the reader's {reader} has no alias for the name of the writer's {writer}"))
            }
            Problem::Size { reader: reader_size, writer: writer_size } => (
                "FIXED_SIZE_MISMATCH",
                format!("the reader's {reader} has the size {reader_size}, but the writer's has {writer_size}"),
            ),
            Problem::Symbols(symbols) => {
                let symbols = text::list(symbols.iter().copied());
                (
                    "MISSING_ENUM_SYMBOLS",
                    format!("the reader's {reader} has no default, and lacks the writer's {symbols}"),
                )
            }
            Problem::MissingBranch => {
                ("MISSING_UNION_BRANCH", format!("the reader's union has no branch for the writer's {writer}"))
            }
            Problem::MissingField(field) => {
                path.push(Segment::Field(&field.name));
                let reason = "the writer lacks this field, and the reader has no default for it";
                match &self.reader[field.type_id].kind {
                    // Java has another kind for this case.
                    Kind::Enum(enumeration) if enumeration.default.is_some() => {
                        ("TYPE_MISMATCH", format!("{reason} (the enum's default applies only to unknown symbols)"))
                    }
                    _ => ("READER_FIELD_MISSING_DEFAULT_VALUE", reason.to_owned()),
                }
            }
        };
        match format_path(&path) {
            path if path.is_empty() => (kind, reason),
            path => (kind, format!("field {path}: {reason}")),
        }
    }
}

/// Returns the aliases that can match. Java ignores one without a namespace on a type that has a namespace.
fn aliases(name: &Name) -> impl Iterator<Item = &str> {
    name.aliases.iter().map(String::as_str).filter(|alias| alias.contains('.') || name.namespace().is_empty())
}

/// Formats a path such as `orders[].prices.*.amount`, where `*` represents the keys of a map.
fn format_path(path: &[Segment]) -> String {
    let (skipped, shown) = path.split_at(path.len().saturating_sub(MAX_PATH_SEGMENTS));
    let mut text = String::from(if skipped.is_empty() { "" } else { ".." });
    for segment in shown {
        let dot = if text.is_empty() { "" } else { "." };
        text.extend(match segment {
            Segment::Field(name) => [dot, name],
            Segment::Values => [dot, "*"],
            Segment::Items => ["[]", ""],
            Segment::Branch => ["", ""],
        });
    }
    text
}
