//! The text of an opened problem: its cause, its effects, the next step and the evidence. This module is pure.

use serde_json::Value;

use super::model::Model;
use super::problems;
use logbus_findings::{Finding, Severity};
use logbus_watch::details::{DetailsRequest, DetailsResponse};
use logbus_watch::format;

/// Maximum number of characters that are shown of a record. `m` shows all of it.
const MAX_RECORD_CHARS: usize = 200;

/// The role of a paragraph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Cause(Severity),
    Effect,
    Record,
    Next,
    Evidence,
}

impl Role {
    pub(super) const fn label(self) -> &'static str {
        match self {
            Role::Cause(Severity::Fail) => "FAIL",
            Role::Cause(Severity::Warn) => "WARN",
            Role::Effect => "Effects",
            Role::Record => "Record",
            Role::Next => "Next",
            Role::Evidence => "Evidence",
        }
    }
}

/// A paragraph. Its pieces are kept whole where a line is wide enough.
pub(super) struct Paragraph {
    pub(super) role: Role,
    pub(super) pieces: Vec<String>,
}

/// Returns the paragraphs, the most important first.
pub(super) fn paragraphs(model: &Model, problem: &Finding) -> Vec<Paragraph> {
    let paragraph = |role, pieces| Paragraph { role, pieces };
    let mut all = vec![paragraph(Role::Cause(problem.severity), vec![problem.cause.clone()])];

    all.extend(blocking_record(model, problem).map(|text| paragraph(Role::Record, vec![text])));
    all.push(paragraph(Role::Next, vec![problem.next.clone()]));
    if !problem.effects.is_empty() {
        all.push(paragraph(Role::Effect, with_commas(problem.effects.clone())));
    }

    let mut facts = vec![format!("id={}", problem.id)];
    add_facts("", &serde_json::to_value(&problem.evidence).unwrap_or_default(), &mut facts);
    all.push(paragraph(Role::Evidence, with_commas(facts)));
    all
}

/// Ends each piece but the last with a comma.
pub(super) fn with_commas(mut pieces: Vec<String>) -> Vec<String> {
    pieces.iter_mut().rev().skip(1).for_each(|piece| piece.push(','));
    pieces
}

/// Describes the record that blocks a group, once it has been read.
fn blocking_record(model: &Model, problem: &Finding) -> Option<String> {
    let request = DetailsRequest::Records(problems::blocking_record(model, &problem.id)?);
    let details = model.details.as_ref().filter(|details| details.request == request)?;

    let record = match details.response.as_ref()? {
        Ok(DetailsResponse::Records(records, _)) => records.iter().min_by_key(|record| record.offset)?,
        Ok(_) => return None,
        Err(why) => return Some(format!("cannot read it: {why}")),
    };
    let start_of = |text: &Option<String>| match text {
        Some(text) if text.chars().count() > MAX_RECORD_CHARS => {
            text.chars().take(MAX_RECORD_CHARS).chain(['…']).collect()
        }
        Some(text) => text.clone(),
        None => "null".to_owned(),
    };

    let time = format::clock(record.time);
    Some(format!("offset {}, {time}, key {}: {}", record.offset, start_of(&record.key), start_of(&record.value)))
}

/// Adds each value of the evidence, with its name in the JSON of `health`.
fn add_facts(name: &str, value: &Value, facts: &mut Vec<String>) {
    match value {
        Value::Null | Value::Bool(false) => {}
        Value::Object(fields) => {
            for (field, value) in fields {
                add_facts(&if name.is_empty() { field.clone() } else { format!("{name}.{field}") }, value, facts);
            }
        }
        Value::String(text) => facts.push(format!("{name}={text}")),
        Value::Number(number) if let Some(number) = number.as_f64().filter(|_| number.is_f64()) => {
            facts.push(format!("{name}={}", (number * 100.0).round() / 100.0));
        }
        other => facts.push(format!("{name}={other}")),
    }
}
