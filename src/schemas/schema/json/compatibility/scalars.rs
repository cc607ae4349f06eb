//! The rules for numbers, strings, enums and constants, and for limits of any kind.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use serde_json::Number;

use super::{Both, Compared, Comparison, Pair, Step};
use crate::json::graph::{Limits, NumberRules, Rule, StringRules};
use crate::json::text::{excerpt, list};
use crate::json::values;

/// For a lower and an upper limit: the keyword, and the kinds for adding and for tightening it.
pub(crate) type LimitNames = [[&'static str; 3]; 2];

const INCLUSIVE: LimitNames =
    [["minimum", "MINIMUM_ADDED", "MINIMUM_INCREASED"], ["maximum", "MAXIMUM_ADDED", "MAXIMUM_DECREASED"]];
const EXCLUSIVE: LimitNames = [
    ["exclusiveMinimum", "EXCLUSIVE_MINIMUM_ADDED", "EXCLUSIVE_MINIMUM_INCREASED"],
    ["exclusiveMaximum", "EXCLUSIVE_MAXIMUM_ADDED", "EXCLUSIVE_MAXIMUM_DECREASED"],
];
const LENGTH: LimitNames = [
    ["minLength", "MIN_LENGTH_ADDED", "MIN_LENGTH_INCREASED"],
    ["maxLength", "MAX_LENGTH_ADDED", "MAX_LENGTH_DECREASED"],
];

impl<'a> Comparison<'a> {
    pub(super) fn limits(&mut self, [min, max]: LimitNames, limits: Both<&Limits>) {
        self.limit(min, Ordering::Greater, limits.map(|limits| limits.min.as_ref()));
        self.limit(max, Ordering::Less, limits.map(|limits| limits.max.as_ref()));
    }

    fn limit(
        &mut self,
        [keyword, added, tightened]: [&'static str; 3],
        tighter: Ordering,
        limit: Both<Option<&Number>>,
    ) {
        let kind = match (limit.writer, limit.reader) {
            (None, Some(_)) => added,
            (Some(writer), Some(reader)) if values::compare(reader, writer) == tighter => tightened,
            _ => return,
        };
        self.report(kind, Step::Here, || difference(keyword, limit));
    }

    pub(super) fn numbers(&mut self, pair: Pair<'a>) {
        let none = NumberRules::default();
        let rules =
            pair.map(|part| part.rule(|rule| if let Rule::Number(rules) = rule { Some(&**rules) } else { None }));
        let rules = rules.map(|rules| rules.unwrap_or(&none));
        self.limits(INCLUSIVE, rules.map(|rules| &rules.inclusive));
        self.limits(EXCLUSIVE, rules.map(|rules| &rules.exclusive));
        let factor = rules.map(|rules| rules.multiple_of.as_ref());
        let kind = match (factor.writer, factor.reader) {
            (_, None) => return,
            (None, Some(_)) => "MULTIPLE_OF_ADDED",
            (Some(writer), Some(reader)) if values::is_multiple(writer, reader) => return,
            (Some(writer), Some(reader)) if values::is_multiple(reader, writer) => "MULTIPLE_OF_EXPANDED",
            (Some(_), Some(_)) => "MULTIPLE_OF_CHANGED",
        };
        self.report(kind, Step::Here, || difference("multipleOf", factor));
    }

    pub(super) fn strings(&mut self, pair: Pair<'a>) -> Compared {
        let none = StringRules::default();
        let rules =
            pair.map(|part| part.rule(|rule| if let Rule::String(rules) = rule { Some(&**rules) } else { None }));
        let rules = rules.map(|rules| rules.unwrap_or(&none));
        self.limits(LENGTH, rules.map(|rules| &rules.length));
        let pattern = rules.map(|rules| rules.pattern.as_ref().map(|pattern| &pattern.source));
        let Some(source) = pattern.reader else { return Ok(()) };
        self.budget.spend_on_text(source)?;
        if pattern.writer != pattern.reader {
            let kind = if pattern.writer.is_some() { "PATTERN_CHANGED" } else { "PATTERN_ADDED" };
            self.report(kind, Step::Here, || difference("pattern", pattern));
        }
        Ok(())
    }

    pub(super) fn enums(&mut self, permitted: Both<&BTreeSet<String>>) -> Compared {
        let Both { writer, reader } = permitted;
        self.spend_on_names(writer.iter().chain(reader))?;
        if !writer.is_subset(reader) {
            let kind = if reader.is_subset(writer) { "ENUM_ARRAY_NARROWED" } else { "ENUM_ARRAY_CHANGED" };
            let reason =
                || format!("the reader's enum lacks {}, which the writer allows", list(writer.difference(reader)));
            self.report(kind, Step::Here, reason);
        }
        Ok(())
    }

    pub(super) fn constants(&mut self, permitted: Both<&String>) -> Compared {
        self.budget.spend_on_text(permitted.reader)?;
        if permitted.writer != permitted.reader {
            self.report("ENUM_ARRAY_CHANGED", Step::Here, || difference("const", permitted.map(Some)));
        }
        Ok(())
    }

    pub(super) fn spend_on_names<'n>(&mut self, mut names: impl Iterator<Item = &'n String>) -> Compared {
        Ok(names.try_for_each(|name| self.budget.spend_on_text(name))?)
    }
}

/// Describes how a keyword differs.
fn difference(keyword: &str, values: Both<Option<impl ToString>>) -> String {
    let Both { writer, reader } = values.map(|value| value.map(|value| excerpt(&value.to_string())));
    let writer = writer.map_or("the writer has none".to_owned(), |value| format!("the writer's is {value}"));
    format!("the reader's {keyword} is {}, but {writer}", reader.unwrap_or_default())
}
