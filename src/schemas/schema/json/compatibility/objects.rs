//! The rules for objects.
//!
//! An object's content model is open if it allows any undeclared property, closed if it allows none, and partially open
//! if undeclared properties have to match a schema.

use super::scalars::LimitNames;
use super::shape::{Part, Shape};
use super::{Both, Compared, Comparison, Pair, Step};
use crate::json::graph::{NodeId, ObjectRules, Rule};
use crate::json::text::{excerpt, list};

const SIZE: LimitNames = [
    ["minProperties", "MIN_PROPERTIES_ADDED", "MIN_PROPERTIES_INCREASED"],
    ["maxProperties", "MAX_PROPERTIES_ADDED", "MAX_PROPERTIES_DECREASED"],
];

/// What an object or a tuple allows beyond its declared members.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum ContentModel {
    Open,
    Partial(NodeId),
    Closed,
}

/// A keyword for undeclared members, and the kinds for forbidding and for restricting them.
pub(crate) struct Undeclared {
    pub keyword: &'static str,
    pub removed: &'static str,
    pub narrowed: &'static str,
}

const ADDITIONAL: Undeclared = Undeclared {
    keyword: "additionalProperties",
    removed: "ADDITIONAL_PROPERTIES_REMOVED",
    narrowed: "ADDITIONAL_PROPERTIES_NARROWED",
};
const UNEVALUATED: Undeclared = Undeclared {
    keyword: "unevaluatedProperties",
    removed: "UNEVALUATED_PROPERTIES_REMOVED",
    narrowed: "UNEVALUATED_PROPERTIES_NARROWED",
};

impl<'a> Comparison<'a> {
    pub(super) fn objects(&mut self, pair: Pair<'a>) -> Compared {
        let none = ObjectRules::default();
        let rules =
            pair.map(|part| part.rule(|rule| if let Rule::Object(rules) = rule { Some(&**rules) } else { None }));
        let rules = rules.map(|rules| rules.unwrap_or(&none));
        self.spend_on_names(rules.writer.properties.keys().chain(rules.reader.properties.keys()))?;
        for (name, &read) in &rules.reader.properties {
            let required = rules.map(|rules| rules.required.contains(name));
            let needs_value = required.reader && !self.has_default(pair.reader.node(read))?;
            let Some(&written) = rules.writer.properties.get(name) else {
                self.added_property(pair, rules.writer, name, read, needs_value)?;
                continue;
            };
            if needs_value && !required.writer {
                self.report("REQUIRED_ATTRIBUTE_ADDED", Step::Property(name), || {
                    "the reader requires it, but the writer does not; make it optional or give it a default".to_owned()
                });
            }
            self.require(Step::Property(name), pair.nodes(written, read))?;
        }
        for (name, &written) in &rules.writer.properties {
            if !rules.reader.properties.contains_key(name) {
                self.removed_property(pair, rules.reader, name, written)?;
            }
        }
        self.dependencies(pair, rules)?;
        self.undeclared(&ADDITIONAL, Step::OtherProperties, pair, rules.map(|rules| rules.additional))?;
        self.undeclared(&UNEVALUATED, Step::OtherProperties, pair, rules.map(|rules| rules.unevaluated))?;
        self.limits(SIZE, rules.map(|rules| &rules.size));
        Ok(())
    }

    fn has_default(&mut self, part: Part<'a>) -> Compared<bool> {
        Ok(part.has_default() || part.resolve(&mut self.budget)?.has_default())
    }

    /// Returns the content model of `owner`, given its schema for undeclared members.
    pub(super) fn content_model(&mut self, owner: Part<'a>, schema: Option<NodeId>) -> Compared<ContentModel> {
        let Some(schema) = schema else { return Ok(ContentModel::Open) };
        Ok(match self.shape(owner.node(schema))? {
            Shape::Any => ContentModel::Open,
            Shape::Never => ContentModel::Closed,
            _ => ContentModel::Partial(schema),
        })
    }

    /// Returns the content model that applies to one undeclared property.
    fn content_model_for(&mut self, owner: Part<'a>, rules: &ObjectRules, name: &str) -> Compared<ContentModel> {
        for (pattern, schema) in &rules.patterns {
            if pattern.is_match(name, &mut self.budget)? {
                return Ok(ContentModel::Partial(*schema));
            }
        }
        self.content_model(owner, rules.additional.or(rules.unevaluated))
    }

    fn added_property(
        &mut self,
        pair: Pair<'a>,
        writer: &ObjectRules,
        name: &str,
        read: NodeId,
        needs_value: bool,
    ) -> Compared {
        let step = Step::Property(name);
        match self.content_model_for(pair.writer, writer, name)? {
            // Confluent's registry treats an object with `patternProperties` as closed for other names.
            ContentModel::Open if writer.patterns.is_empty() => {
                if !matches!(self.shape(pair.reader.node(read))?, Shape::Any) {
                    self.report("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", step, || {
                        "only the reader declares it, and the writer's open content model allows any value there; a \
                         property can only be added if the writer's schema has \"additionalProperties\": false"
                            .to_owned()
                    });
                }
                return Ok(());
            }
            ContentModel::Partial(written) => {
                let kind = "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                let reason = "the reader declares it, but does not accept all that the writer's patternProperties or \
                              additionalProperties allow there";
                self.covered(kind, step, pair.nodes(written, read), reason)?;
            }
            ContentModel::Open | ContentModel::Closed => {}
        }
        if needs_value {
            self.report("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", step, || {
                "the reader requires it, but the writer does not declare it; make it optional or give it a default"
                    .to_owned()
            });
        }
        Ok(())
    }

    fn removed_property(&mut self, pair: Pair<'a>, reader: &ObjectRules, name: &str, written: NodeId) -> Compared {
        let step = Step::Property(name);
        match self.content_model_for(pair.reader, reader, name)? {
            ContentModel::Partial(read) => {
                let kind = "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL";
                let reason = "only the writer declares it, and the reader's patternProperties or additionalProperties \
                              do not accept all of its values";
                self.covered(kind, step, pair.nodes(written, read), reason)?;
            }
            ContentModel::Closed if !matches!(self.shape(pair.writer.node(written))?, Shape::Never) => {
                self.report("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", step, || {
                    "the writer declares it, but the reader does not and has a closed content model; declare it in \
                     the reader as an optional property"
                        .to_owned()
                });
            }
            ContentModel::Open | ContentModel::Closed => {}
        }
        Ok(())
    }

    /// Compares a member that one side declares with the other side's schema for undeclared members.
    pub(super) fn covered(&mut self, kind: &'static str, step: Step, pair: Pair<'a>, reason: &str) -> Compared {
        if !self.is_compatible(pair)? {
            self.report(kind, step, || reason.to_owned());
            self.require(step, pair)?;
        }
        Ok(())
    }

    /// Compares the two schemas for undeclared members.
    pub(super) fn undeclared(
        &mut self,
        names: &Undeclared,
        step: Step,
        pair: Pair<'a>,
        schemas: Both<Option<NodeId>>,
    ) -> Compared {
        let keyword = names.keyword;
        match (self.content_model(pair.writer, schemas.writer)?, self.content_model(pair.reader, schemas.reader)?) {
            (ContentModel::Closed, _) | (_, ContentModel::Open) => {}
            (_, ContentModel::Closed) => self.report(names.removed, Step::Here, || {
                format!("the reader forbids {keyword}, but the writer allows them")
            }),
            (ContentModel::Open, ContentModel::Partial(_)) => self.report(names.narrowed, Step::Here, || {
                format!("the reader restricts {keyword}, but the writer allows any value for them")
            }),
            (ContentModel::Partial(written), ContentModel::Partial(read)) => {
                self.require(step, pair.nodes(written, read))?;
            }
        }
        Ok(())
    }

    fn dependencies(&mut self, pair: Pair<'a>, rules: Both<&ObjectRules>) -> Compared {
        self.spend_on_names(rules.reader.dependent_required.keys().chain(rules.reader.dependent_schemas.keys()))?;
        for (name, read) in &rules.reader.dependent_required {
            let written = rules.writer.dependent_required.get(name);
            self.spend_on_names(read.iter().chain(written.into_iter().flatten()))?;
            let mut added =
                read.iter().filter(|name| written.is_none_or(|written| !written.contains(*name))).peekable();
            let kind = match written {
                _ if added.peek().is_none() => continue,
                None => "DEPENDENCY_ARRAY_ADDED",
                Some(written) if written.is_subset(read) => "DEPENDENCY_ARRAY_EXTENDED",
                Some(_) => "DEPENDENCY_ARRAY_CHANGED",
            };
            self.report(kind, Step::Property(name), || {
                format!("when it is present, the reader also requires {}, but the writer does not", list(added))
            });
        }
        for (name, &read) in &rules.reader.dependent_schemas {
            match rules.writer.dependent_schemas.get(name) {
                Some(&written) => self.require(Step::Here, pair.nodes(written, read))?,
                None => self.report("DEPENDENCY_SCHEMA_ADDED", Step::Here, || {
                    format!("the reader has a dependent schema for {}, but the writer has none", excerpt(name))
                }),
            }
        }
        Ok(())
    }
}
