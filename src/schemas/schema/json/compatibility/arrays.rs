//! The rules for arrays. A tuple has a content model, like an object.

use super::objects::{ContentModel, Undeclared};
use super::scalars::LimitNames;
use super::shape::Shape;
use super::{Both, Compared, Comparison, Pair, Step};
use crate::json::graph::{ArrayRules, Rule};

const LENGTH: LimitNames =
    [["minItems", "MIN_ITEMS_ADDED", "MIN_ITEMS_INCREASED"], ["maxItems", "MAX_ITEMS_ADDED", "MAX_ITEMS_DECREASED"]];
const CONTAINS: LimitNames = [
    ["minContains", "MIN_CONTAINS_ADDED", "MIN_CONTAINS_INCREASED"],
    ["maxContains", "MAX_CONTAINS_ADDED", "MAX_CONTAINS_DECREASED"],
];
const ADDITIONAL: Undeclared = Undeclared {
    keyword: "additional items",
    removed: "ADDITIONAL_ITEMS_REMOVED",
    narrowed: "ADDITIONAL_ITEMS_NARROWED",
};
const UNEVALUATED: Undeclared = Undeclared {
    keyword: "unevaluatedItems",
    removed: "UNEVALUATED_ITEMS_REMOVED",
    narrowed: "UNEVALUATED_ITEMS_NARROWED",
};

impl<'a> Comparison<'a> {
    pub(super) fn arrays(&mut self, pair: Pair<'a>) -> Compared {
        let none = ArrayRules::default();
        let rules =
            pair.map(|part| part.rule(|rule| if let Rule::Array(rules) = rule { Some(&**rules) } else { None }));
        let rules = rules.map(|rules| rules.unwrap_or(&none));
        match (rules.writer.items, rules.reader.items) {
            (Some(written), Some(read)) => self.require(Step::Items, pair.nodes(written, read))?,
            (None, read) if self.content_model(pair.reader, read)? != ContentModel::Open => {
                let reason = || "the reader has one schema for all items, but the writer does not".to_owned();
                self.report("SCHEMA_ADDED", Step::Items, reason);
            }
            _ => {}
        }
        self.tuples(pair, rules)?;
        self.undeclared(&ADDITIONAL, Step::Items, pair, rules.map(|rules| rules.additional))?;
        self.undeclared(&UNEVALUATED, Step::Items, pair, rules.map(|rules| rules.unevaluated))?;
        self.limits(LENGTH, rules.map(|rules| &rules.length));
        self.limits(CONTAINS, rules.map(|rules| &rules.contains_count));
        if rules.reader.unique && !rules.writer.unique {
            let reason = || "the reader requires unique items, but the writer does not".to_owned();
            self.report("UNIQUE_ITEMS_ADDED", Step::Here, reason);
        }
        Ok(())
    }

    fn tuples(&mut self, pair: Pair<'a>, rules: Both<&ArrayRules>) -> Compared {
        let rest = rules.map(|rules| rules.additional.or(rules.unevaluated));
        let writer = self.content_model(pair.writer, rest.writer)?;
        let reader = self.content_model(pair.reader, rest.reader)?;
        for index in 0..rules.writer.tuple.len().max(rules.reader.tuple.len()) {
            self.budget.spend(1)?;
            let step = Step::Item(index);
            let item = rules.map(|rules| rules.tuple.get(index).copied());
            match (item.writer, item.reader, writer, reader) {
                (Some(written), Some(read), ..) => self.require(step, pair.nodes(written, read))?,
                (None, Some(read), ContentModel::Open, _)
                    if !matches!(self.shape(pair.reader.node(read))?, Shape::Any) =>
                {
                    self.report("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", step, || {
                        "the reader's tuple declares it, but the writer does not and has an open content model; an \
                         item can only be added if the writer's tuple forbids additional items"
                            .to_owned()
                    });
                }
                (None, Some(read), ContentModel::Partial(written), _) => {
                    let kind = "ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                    let reason = "the reader declares it, but does not accept all of the writer's additional items";
                    self.covered(kind, step, pair.nodes(written, read), reason)?;
                }
                (Some(written), None, _, ContentModel::Partial(read)) => {
                    let kind = "ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                    let reason = "only the writer declares it, and the reader does not accept it as an additional item";
                    self.covered(kind, step, pair.nodes(written, read), reason)?;
                }
                (Some(written), None, _, ContentModel::Closed)
                    if !matches!(self.shape(pair.writer.node(written))?, Shape::Never) =>
                {
                    self.report("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", step, || {
                        "the writer's tuple declares it, but the reader's does not and forbids additional items"
                            .to_owned()
                    });
                }
                _ => {}
            }
        }
        Ok(())
    }
}
