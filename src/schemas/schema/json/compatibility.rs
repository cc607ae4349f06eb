//! Decides whether a reader's schema accepts what a writer's schema allows, by the rules of Confluent's registry.
//!
//! The rules compare subschemas in pairs. Every pair is assumed to be compatible until a rule fails for it, and then
//! the pairs that relied on it are evaluated again. This handles cycles of `$ref`, and keeps the work polynomial. A
//! second pass walks the failed pairs to write the messages.

mod arrays;
mod combined;
mod objects;
mod scalars;
mod shape;

use std::collections::{HashMap, HashSet, VecDeque};

use self::shape::{Part, Shape};
use super::budget::{Budget, Exhausted};
use super::graph::{Graph, NodeId, ROOT, Type};
use super::pattern::MatchError;
use super::text::excerpt;
use crate::Incompatibility;

/// The budget of one comparison.
const MAX_STEPS: usize = 3_000_000;
/// The steps for evaluating a pair. They also limit the memory for verdicts.
const STEPS_PER_PAIR: usize = 8;
/// The depth of recursion at which further pairs are queued.
const MAX_RECURSION: usize = 32;
/// Maximum number of incompatibilities that are returned.
const MAX_FINDINGS: usize = 100;
/// The length at which the path in a message is truncated.
const MAX_PATH_BYTES: usize = 400;

/// Returns the reasons why `reader` cannot read what `writer` wrote.
pub(crate) fn check(writer: &Graph, reader: &Graph) -> Vec<Incompatibility> {
    let mut comparison = Comparison {
        budget: Budget::new(MAX_STEPS),
        ids: HashMap::new(),
        verdicts: Vec::new(),
        stale: Vec::new(),
        evaluating: Vec::new(),
        unexplained: VecDeque::new(),
        path: String::new(),
        findings: Vec::new(),
        visited: HashSet::new(),
    };
    if let Err(Aborted(reason)) = comparison.explain(Part::of(writer, ROOT), Part::of(reader, ROOT)) {
        let message = format!("the reader's and the writer's schemas cannot be compared: {reason}");
        comparison.findings.push(Incompatibility { kind: "SCHEMA_TOO_COMPLEX", message });
    }
    comparison.findings
}

/// The reason why a comparison could not finish.
struct Aborted(String);

impl From<Exhausted> for Aborted {
    fn from(_: Exhausted) -> Aborted {
        Aborted("it takes too many steps; simplify them, or set the compatibility level to NONE".to_owned())
    }
}

impl From<MatchError> for Aborted {
    fn from(error: MatchError) -> Aborted {
        match error {
            MatchError::Exhausted => Exhausted.into(),
            MatchError::Unusable(reason) => Aborted(reason),
        }
    }
}

type Compared<T = ()> = Result<T, Aborted>;

/// The same thing in both schemas.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Both<T> {
    writer: T,
    reader: T,
}

impl<T> Both<T> {
    fn map<U>(self, convert: impl Fn(T) -> U) -> Both<U> {
        Both { writer: convert(self.writer), reader: convert(self.reader) }
    }
}

type Pair<'a> = Both<Part<'a>>;

impl<'a> Pair<'a> {
    /// Returns a pair of other nodes from the same two schemas.
    fn nodes(self, writer: NodeId, reader: NodeId) -> Pair<'a> {
        Both { writer: self.writer.node(writer), reader: self.reader.node(reader) }
    }
}

/// The way from a value to the place that a message is about.
#[derive(Clone, Copy)]
enum Step<'a> {
    /// The same value.
    Here,
    Property(&'a str),
    OtherProperties,
    Item(usize),
    Items,
}

struct Verdict<'a> {
    pair: Pair<'a>,
    compatible: bool,
    /// The verdicts that rely on this pair being compatible.
    dependents: Vec<usize>,
    is_stale: bool,
}

struct Comparison<'a> {
    budget: Budget,
    ids: HashMap<Pair<'a>, usize>,
    verdicts: Vec<Verdict<'a>>,
    /// The verdicts that wait to be evaluated.
    stale: Vec<usize>,
    /// The verdicts that are being evaluated, outermost first. While this is empty, rules write messages.
    evaluating: Vec<usize>,
    /// The failed pairs whose messages are not written yet, with their paths.
    unexplained: VecDeque<(Pair<'a>, String)>,
    /// The pairs that were ever in `unexplained`. A definition that is used in many places is explained once.
    visited: HashSet<Pair<'a>>,
    /// The path of the pair whose messages are being written.
    path: String,
    findings: Vec<Incompatibility>,
}

impl<'a> Comparison<'a> {
    fn explain(&mut self, writer: Part<'a>, reader: Part<'a>) -> Compared {
        self.require(Step::Here, Both { writer, reader })?;
        while let Some((pair, path)) = self.unexplained.pop_front().filter(|_| self.findings.len() < MAX_FINDINGS) {
            self.path = path;
            self.apply_rules(pair)?;
        }
        debug_assert_eq!(self.findings.is_empty(), self.verdicts[0].compatible);
        Ok(())
    }

    fn is_explaining(&self) -> bool {
        self.evaluating.is_empty()
    }

    fn resolve(&mut self, pair: Pair<'a>) -> Compared<Pair<'a>> {
        Ok(Both { writer: pair.writer.resolve(&mut self.budget)?, reader: pair.reader.resolve(&mut self.budget)? })
    }

    /// Returns whether a pair is compatible. During an evaluation, `true` may be an assumption.
    fn is_compatible(&mut self, pair: Pair<'a>) -> Compared<bool> {
        let pair = self.resolve(pair)?;
        let id = *self.ids.entry(pair).or_insert(self.verdicts.len());
        if id == self.verdicts.len() {
            let is_stale = self.evaluating.len() == MAX_RECURSION;
            self.verdicts.push(Verdict { pair, compatible: true, dependents: Vec::new(), is_stale });
            if is_stale {
                self.budget.spend(STEPS_PER_PAIR)?;
                self.stale.push(id);
            } else {
                self.evaluate(id)?;
            }
        }
        match self.evaluating.last() {
            Some(&dependent) if self.verdicts[id].compatible => self.verdicts[id].dependents.push(dependent),
            Some(_) => {}
            None => {
                while let Some(stale) = self.stale.pop() {
                    self.verdicts[stale].is_stale = false;
                    self.evaluate(stale)?;
                }
            }
        }
        Ok(self.verdicts[id].compatible)
    }

    fn evaluate(&mut self, id: usize) -> Compared {
        self.budget.spend(STEPS_PER_PAIR)?;
        self.evaluating.push(id);
        self.apply_rules(self.verdicts[id].pair)?;
        self.evaluating.pop();
        Ok(())
    }

    /// Marks the pair that is being evaluated as incompatible, and queues the pairs that relied on it.
    fn fail(&mut self) {
        let Some(&id) = self.evaluating.last() else { return };
        self.verdicts[id].compatible = false;
        for dependent in std::mem::take(&mut self.verdicts[id].dependents) {
            let verdict = &mut self.verdicts[dependent];
            if verdict.compatible && !std::mem::replace(&mut verdict.is_stale, true) {
                self.stale.push(dependent);
            }
        }
    }

    /// Requires an inner pair to be compatible. Its messages are written later.
    fn require(&mut self, step: Step, pair: Pair<'a>) -> Compared {
        let pair = self.resolve(pair)?;
        if !self.is_compatible(pair)? {
            self.fail();
            if self.is_explaining() && self.visited.insert(pair) {
                self.unexplained.push_back((pair, self.path_to(step)));
            }
        }
        Ok(())
    }

    /// Reports that a rule failed.
    fn report(&mut self, kind: &'static str, step: Step, reason: impl FnOnce() -> String) {
        self.fail();
        if self.is_explaining() && self.findings.len() < MAX_FINDINGS {
            let place = match self.path_to(step) {
                path if path.is_empty() => "the top-level value".to_owned(),
                path if path.starts_with('[') => format!("item {path}"),
                path => format!("property {path}"),
            };
            self.findings.push(Incompatibility { kind, message: format!("{place}: {}", reason()) });
        }
    }

    fn path_to(&self, step: Step) -> String {
        let path = &self.path;
        let dot = if self.path.is_empty() { "" } else { "." };
        match step {
            Step::Here => path.clone(),
            _ if path.len() > MAX_PATH_BYTES => format!("{}…", path.trim_end_matches('…')),
            Step::Property(name) => format!("{path}{dot}{}", excerpt(name)),
            Step::OtherProperties => format!("{path}{dot}*"),
            Step::Item(index) => format!("{path}[{index}]"),
            Step::Items => format!("{path}[*]"),
        }
    }

    fn shape(&mut self, part: Part<'a>) -> Compared<Shape<'a>> {
        let shape = part.resolve(&mut self.budget)?.shape();
        if let Shape::Combined(_, members) = &shape {
            self.budget.spend(members.len() / 8)?;
        }
        Ok(shape)
    }

    fn apply_rules(&mut self, pair: Pair<'a>) -> Compared {
        let shapes = Both { writer: self.shape(pair.writer)?, reader: self.shape(pair.reader)? };
        match (&shapes.writer, &shapes.reader) {
            // Confluent's registry does not look inside `if`, `then` and `else`.
            (Shape::Never, _) | (_, Shape::Any) | (Shape::Conditional, Shape::Conditional) => Ok(()),
            (Shape::Typed(Type::Integer | Type::Number), Shape::Typed(Type::Integer | Type::Number)) => {
                if matches!((&shapes.writer, &shapes.reader), (Shape::Typed(Type::Number), Shape::Typed(Type::Integer)))
                {
                    let reason = || "the reader's type is integer, but the writer's is number".to_owned();
                    self.report("TYPE_NARROWED", Step::Here, reason);
                }
                self.numbers(pair);
                Ok(())
            }
            (Shape::Typed(writer), Shape::Typed(reader)) if writer == reader => match reader {
                Type::String => self.strings(pair),
                Type::Array => self.arrays(pair),
                Type::Object => self.objects(pair),
                Type::Null | Type::Boolean | Type::Integer | Type::Number => Ok(()),
            },
            (&Shape::Enum(writer), &Shape::Enum(reader)) => self.enums(Both { writer, reader }),
            (&Shape::Const(writer), &Shape::Const(reader)) => self.constants(Both { writer, reader }),
            (&Shape::Not(writer), &Shape::Not(reader)) => {
                // The writer must exclude everything that the reader excludes, so the roles are swapped.
                if !self.is_compatible(Both { writer: reader, reader: writer })? {
                    let reason = || "the reader's \"not\" excludes values that the writer's does not".to_owned();
                    self.report("NOT_TYPE_EXTENDED", Step::Here, reason);
                }
                Ok(())
            }
            (Shape::Combined(writer, written), Shape::Combined(reader, read)) => {
                self.combined(pair, Both { writer: *writer, reader: *reader }, Both { writer: written, reader: read })
            }
            _ => self.different_shapes(pair, &shapes),
        }
    }
}
