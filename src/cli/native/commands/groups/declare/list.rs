//! Lists every group with its role, its limit and their source.

use std::time::Duration;

use serde::Serialize;

use super::super::unreadable;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_client::{Cluster, DECLARATIONS_TOPIC, ErrorKind, glob_matches};
use logbus_lag::{Declaration, DeclaredRole, Origin, Policy, Role, Supervision};
use logbus_model::SortRows as _;
use logbus_ops::OpsError;
use logbus_ops::lag::TopicLag;
use logbus_watch::lag::{self, Depth, Measurement, Query, Sample};

/// A group, or a declaration that matches none.
#[derive(Serialize)]
struct Row {
    group: Option<String>,
    role: Option<DeclaredRole>,
    limit_ms: Option<i64>,
    /// `profile`, `cluster`, `learned`, `built-in` or `none`.
    source: &'static str,
    /// The name or the pattern that gives the role.
    pattern: Option<String>,
}

pub(super) fn run(connect: &ConnectionArgs, output: &Output) -> Result<Exit, CliError> {
    Reporter::new(output).read(connect.clone(), |reporter| report(connect, reporter))
}

fn report(connect: &ConnectionArgs, reporter: &mut Reporter) -> Result<(), CliError> {
    let config = &connect.lag_policy()?;
    let operation = |cluster: Cluster| async move {
        let loaded = config.load(&cluster).await;
        let query =
            Query { policy: &loaded.policy, depth: Depth::Roles, ..Query::of(None, Sample::Fixed(Duration::ZERO)) };
        let measured = lag::measure(&cluster, query).await?;

        let view = cluster.visibility().await?;
        let access =
            if view.all_topics { Ok(()) } else { cluster.check_not_hidden(&[DECLARATIONS_TOPIC.to_owned()]).await };
        Ok::<_, OpsError>((loaded, measured, view, access))
    };
    let ((loaded, measured, view, access), evidence) = connect.run_with_evidence("reading the groups", operation)?;

    reporter.add_evidence(&evidence);
    reporter.note_view(view.ignoring_cluster());
    if let Err(error) = access {
        let hint = format!("the cluster's declarations need Read on topic {DECLARATIONS_TOPIC}");
        reporter.add_error(Part::Groups, CliError::from(error).with_hint(hint));
    }
    let policy = unreadable::policy(loaded, reporter);

    let mut rows = group_rows(&measured, &policy);
    // A group that could not be read may be the one that a declaration matches.
    if measured.shortfalls.is_empty() {
        rows.extend(unmatched(&rows, &policy));
    }
    for shortfall in measured.shortfalls {
        // With Describe on the cluster, the list has other people's groups too.
        if view.all_groups || shortfall.kind() != ErrorKind::Denied {
            reporter.add(shortfall);
        }
    }

    let names = || rows.iter().filter_map(|row| row.group.clone()).collect();
    reporter.show("group-roles", &rows, names, |_, _| table(&rows))
}

fn group_rows(measured: &Measurement, policy: &Policy) -> Vec<Row> {
    let with_topics = measured.by_group().map(|lags| group_row(&lags[0].group, lags, policy));
    let without_topics = measured.without_topics.iter().map(|group| group_row(group, &[], policy));

    let mut rows = Vec::from_iter(with_topics.chain(without_topics));
    rows.sort_rows_by(|a, b| a.group.cmp(&b.group));
    rows
}

fn group_row(group: &str, lags: &[TopicLag], policy: &Policy) -> Row {
    let supervision = Supervision::of(policy.expectation(group), lags.iter().flat_map(|lag| &lag.assessments));
    let is_ignored = policy.ignores(group);
    let role = match supervision.role {
        _ if is_ignored => Some(DeclaredRole::Ignored),
        Some(Role::Service) => Some(DeclaredRole::Service),
        Some(Role::Job) => Some(DeclaredRole::Job),
        None => None,
    };

    let (source, pattern) = match policy.origin(group) {
        Some(Origin::BuiltIn) => ("built-in", None),
        Some(Origin::Config(glob)) => ("profile", Some(glob)),
        Some(Origin::Cluster(pattern)) => ("cluster", pattern),
        None if role.is_some() => ("learned", None),
        None => ("none", None),
    };
    let limit_ms = (!is_ignored).then_some(supervision.limit_ms);
    Row { group: Some(group.to_owned()), role, limit_ms, source, pattern: pattern.map(str::to_owned) }
}

/// Returns a row for each declaration that matches no group.
fn unmatched(groups: &[Row], policy: &Policy) -> Vec<Row> {
    let configured = policy.configured().into_iter().map(|declared| ("profile", declared));
    let declared = policy.declarations().map(|declared| ("cluster", declared.clone()));

    let mut rows = Vec::new();
    for (source, (pattern, Declaration { role, limit_ms })) in configured.chain(declared) {
        if !groups.iter().filter_map(|row| row.group.as_ref()).any(|group| glob_matches(&pattern, group)) {
            rows.push(Row { group: None, role: Some(role), limit_ms, source, pattern: Some(pattern) });
        }
    }
    rows
}

fn table(rows: &[Row]) -> Table {
    let mut table = Table::new(&["GROUP", "ROLE", ">LIMIT", "SOURCE", "DECLARED AS"]);
    for row in rows {
        table.row(vec![
            row.group.clone().unwrap_or_else(|| "(no match)".to_owned()),
            row.role.map(DeclaredRole::name).unwrap_or_default().to_owned(),
            row.limit_ms.map(Declaration::format_limit).unwrap_or_default(),
            row.source.to_owned(),
            row.pattern.clone().unwrap_or_default(),
        ]);
    }
    table
}
