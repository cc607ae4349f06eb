//! Prints the changes of `plan` and `apply`, and their failures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::subjects::SubjectRow;
use crate::error::CliError;
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::configs::impact;
use logbus_cli_common::terminal;
use logbus_model::CollectRows as _;
use logbus_ops::configs::ResourceType;
use logbus_ops::configs::impact::{Effective, Impact, RecordsAtRisk, ValueChange};
use logbus_ops::manifest::{Action, Change, Kind};

const COLUMNS: [&str; 7] = ["ACTION", "KIND", "NAME", "WHAT", "NOW", "WANTED", "NOTE"];

/// A change with its effects.
#[derive(Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    change: &'a Change,
    /// Value currently in effect, if the manifest adds an override.
    #[serde(skip_serializing_if = "Option::is_none")]
    inherited_now: Option<&'a Effective>,
    /// Value in effect after the manifest deletes an override.
    #[serde(skip_serializing_if = "Option::is_none")]
    inherited_after: Option<&'a Effective>,
    /// Records at risk, listed with the topic's first config change, or else with the first broker config change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    records_at_risk: Vec<&'a RecordsAtRisk>,
    #[serde(skip)]
    value: Option<&'a ValueChange>,
}

/// A row of the JSON output.
#[derive(Serialize)]
#[serde(untagged)]
enum AnyRow<'a> {
    Cluster(&'a Row<'a>),
    Subject(&'a SubjectRow<'a>),
}

fn rows<'a>(changes: &'a [Change], impact: &'a Impact) -> Vec<Row<'a>> {
    let key = |value: &'a ValueChange| match (value.resource.kind, value.resource.name.as_str()) {
        (ResourceType::Topic, name) => (Kind::Topic, name, value.name.as_str()),
        (ResourceType::Broker, "") => (Kind::Broker, "all", value.name.as_str()),
        (ResourceType::Broker, id) => (Kind::Broker, id, value.name.as_str()),
        (_, name) => (Kind::Group, name, value.name.as_str()),
    };
    let values: BTreeMap<_, _> = impact.values.iter().map(|value| (key(value), value)).to_map();
    let mut risks: BTreeMap<&str, Vec<&RecordsAtRisk>> = BTreeMap::new();
    for risk in &impact.at_risk {
        risks.entry(&risk.topic).or_default().push(risk);
    }
    let row = |change: &'a Change| {
        let value = values.get(&(change.kind, change.name.as_str(), change.what.as_str())).copied();
        let records_at_risk = match change.kind {
            Kind::Topic if value.is_some() => {
                risks.get_mut(change.name.as_str()).map(std::mem::take).unwrap_or_default()
            }
            // Changes are sorted with topics first, so what is left comes from a broker default.
            Kind::Broker if value.is_some() => std::mem::take(&mut risks).into_values().flatten().collect(),
            _ => Vec::new(),
        };
        let inherited_now = value.and_then(|value| value.old.as_ref()).filter(|_| change.now.is_none());
        let inherited_after = value.and_then(|value| value.new.as_ref()).filter(|_| change.wanted.is_none());
        Row { change, inherited_now, inherited_after, records_at_risk, value }
    };
    changes.iter().map(row).collect()
}

/// Prints the changes in the chosen format.
pub(super) fn show(
    changes: &[Change],
    subjects: &[SubjectRow<'_>],
    impact: &Impact,
    output: &Output,
    reporter: &mut crate::reporter::Reporter,
) -> Result<(), CliError> {
    if changes.is_empty() && subjects.is_empty() && output.is_table() {
        return print_out("No changes are needed.\n");
    }
    let rows = rows(changes, impact);
    let names = || {
        changes.iter().map(|change| change.name.clone()).chain(subjects.iter().map(|row| row.name.to_owned())).collect()
    };
    let all: Vec<_> = rows.iter().map(AnyRow::Cluster).chain(subjects.iter().map(AnyRow::Subject)).collect();
    reporter.show("changes", &all, names, |wide, _| {
        let mut table = table(&rows, output.is_table());
        for row in subjects {
            let now = row.now.as_deref().unwrap_or_default();
            let wanted = row.wanted.as_deref().unwrap_or_default();
            table.row([action(row.action), "subject", row.name, row.what, now, wanted, ""].map(str::to_owned));
        }
        if !wide && !output.is_arranged() && terminal::can_draw() { fit_to_terminal(table, changes) } else { table }
    })?;
    let actions = changes.iter().map(|change| change.action).chain(subjects.iter().map(|row| row.action));
    let count = |action| actions.clone().filter(|each| *each == action).count();
    if output.is_table() {
        let new = count(Action::Create);
        let other = count(Action::Change);
        let gone = count(Action::Delete);
        print_out(&format!("{new} to create, {other} to change, {gone} to delete\n"))?;
    }
    Ok(())
}

/// Describes failed changes, one line each. The configs of one resource fail together, and share a line.
pub(super) fn failure_lines<'a>(failures: impl IntoIterator<Item = (&'a Change, &'a str)>) -> Vec<String> {
    let failures: Vec<(&Change, &str)> = failures.into_iter().collect();
    let mut properties: BTreeMap<(Kind, &str, &str), String> = BTreeMap::new();
    for (change, reason) in &failures {
        let what = properties.entry((change.kind, &change.name, reason)).or_default();
        what.extend((!change.what.is_empty()).then(|| format!(", {}", change.what)));
    }
    let mut seen = BTreeSet::new();
    let keys = failures.iter().map(|(change, reason)| (change.kind, change.name.as_str(), *reason));
    let line = |key: (Kind, &str, &str)| {
        let what = properties.get(&key).map_or("", String::as_str);
        format!("{} {}{what}: {}", kind(key.0), key.1, key.2)
    };
    keys.filter(|key| seen.insert(*key)).map(line).collect()
}

const fn action(action: Action) -> &'static str {
    match action {
        Action::Create => "+ create",
        Action::Change => "~ change",
        Action::Delete => "- delete",
    }
}

const fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Topic => "topic",
        Kind::Broker => "broker",
        Kind::Group => "group",
        Kind::Quota => "quota",
        Kind::User => "user",
        Kind::Acl => "acl",
    }
}

/// Fits the table to a terminal: a new topic gets a row per property, and an empty NOTE column is left out.
fn fit_to_terminal(table: Table, changes: &[Change]) -> Table {
    let has_notes = changes.iter().any(|change| change.impossible.is_some() || change.outside_owns);
    let columns = if has_notes { COLUMNS.len() } else { COLUMNS.len() - 1 };
    let mut narrow = Table::new(&COLUMNS[..columns]);
    for (index, mut cells) in table.into_parts().1.into_iter().enumerate() {
        cells.truncate(columns);
        let properties = changes.get(index).map(Change::new_topic_properties).unwrap_or_default();
        if properties.is_empty() {
            narrow.row(cells.clone());
        }
        for (name, value) in properties {
            (cells[3], cells[5]) = (name, value);
            narrow.row(cells.clone());
            cells[..3].fill(" ".to_owned());
        }
    }
    narrow
}

/// Builds the table. Inherited values are omitted from CSV, where an empty cell means that there is no override.
fn table(rows: &[Row<'_>], shows_inherited: bool) -> Table {
    let mut table = Table::new(&COLUMNS);
    for row in rows {
        let change = row.change;
        let cell = |own: &Option<String>, inherited: Option<&Effective>| {
            let inherited = row.value.zip(inherited).filter(|_| shows_inherited).map(|(value, inherited)| {
                format!("{} ({})", inherited.value, impact::inherited_from(value, inherited).unwrap_or("inherited"))
            });
            own.clone().or(inherited).unwrap_or_default()
        };
        table.row([
            action(change.action).to_owned(),
            kind(change.kind).to_owned(),
            change.name.clone(),
            change.what.clone(),
            cell(&change.now, row.inherited_now),
            cell(&change.wanted, row.inherited_after),
            match &change.impossible {
                Some(why) => format!("cannot be applied: {why}"),
                None if change.outside_owns => "the resource is outside `owns`".to_owned(),
                None => String::new(),
            },
        ]);
    }
    table
}
