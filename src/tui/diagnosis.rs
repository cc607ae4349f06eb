//! The text of an opened problem: its cause, its effects, the next step and the evidence. This module is pure.

use serde_json::Value;

use super::model::Model;
use super::problems;
use logbus_findings::{Finding, Severity, Since};
use logbus_watch::details::{DetailsRequest, DetailsResponse};
use logbus_watch::format;

/// Maximum number of characters that are shown of a record. `m` shows all of it.
const MAX_RECORD_CHARS: usize = 200;

/// How long a problem with an unknown start must have been seen before that time says anything about it.
const MIN_OBSERVED_MS: u64 = 10_000;

const DAY_MS: i64 = 86_400_000;

/// The role of a paragraph.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Cause(Severity),
    Effect,
    Record,
    Next,
    Since,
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
            Role::Since => "Since",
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
    all.push(paragraph(Role::Next, vec![problem.next.to_string()]));
    all.extend(since(model, problem).map(|text| paragraph(Role::Since, vec![text])));
    if !problem.effects.is_empty() {
        all.push(paragraph(Role::Effect, with_commas(problem.effects.clone())));
    }

    let mut facts = vec![format!("id={}", problem.id)];
    add_facts("", &serde_json::to_value(&problem.evidence).unwrap_or_default(), &mut facts);
    all.push(paragraph(Role::Evidence, with_commas(facts)));
    all
}

/// Describes the start of a problem, and whether it is only the last known state.
fn since(model: &Model, problem: &Finding) -> Option<String> {
    let since = problem.since?;
    let start = if model.cluster.now - since.ms < DAY_MS { format::clock(since.ms) } else { format::time(since.ms) };

    let earlier = if since.or_earlier { " or earlier" } else { "" };
    let state = if problem.is_current { "" } else { "; this is the last known state, which cannot be checked now" };
    Some(format!("{start}{earlier}{state}"))
}

/// Returns the short form of the same, which follows the cause in a list.
pub(super) fn age(model: &Model, problem: &Finding) -> Option<String> {
    let duration = |since: Since| {
        let ms = u64::try_from(model.cluster.now - since.ms).ok()?;
        match since.or_earlier {
            true if ms < MIN_OBSERVED_MS => None,
            true => Some(format!("for ≥{}", format::duration_ms(ms))),
            false => Some(format!("for {}", format::duration_ms(ms.max(1_000)))),
        }
    };

    let state = (!problem.is_current).then(|| "last known state".to_owned());
    let parts = Vec::from_iter(problem.since.and_then(duration).into_iter().chain(state));
    (!parts.is_empty()).then(|| format!("({})", parts.join(", ")))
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
