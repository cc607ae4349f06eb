//! `logbus lag`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use crate::commands::groups::unreadable;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::{Reporter, hidden_part};
use crate::style::Style;
use crate::table::Table;
use crate::wrap::wrapped;
use logbus_cli_common::terminal::cell;
use logbus_client::shortfall::Part;
use logbus_client::{ClientError, Cluster, ErrorKind, Topics};
use logbus_findings::forecasts::ExpiringBacklog;
use logbus_findings::group::{declare, delete_offsets, describe_limit};
use logbus_findings::{Finding, GroupVerdict, Kind, Next};
use logbus_lag::{AgeSource, Assessment, Condition, Doubt, Policy, Status, Supervision};
use logbus_model::{ErrorCode, SortRows as _, SuggestedCommand, format, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::Deliveries;
use logbus_ops::lag::{PartitionVerdict, TopicDeliveries, TopicLag};
use logbus_ops::topic_patterns::is_pattern;
use logbus_watch::lag::{self, MAX_SAMPLE, Measurement, Query, Sample};

/// Show consumer lag and the estimated time to catch up
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Groups to show, by name or by a pattern with * and ? [default: all]
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Show all groups (the default)
    #[arg(long, conflicts_with = "groups")]
    all: bool,
    /// Show only this topic or those that match a pattern with * and ?, for the groups that read it
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// How long to measure consumption; 0 omits OUT/S [default: only until each verdict is decided, for at most 6s]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    sample: Option<Duration>,
    /// Exit with code 5 if a lag is above this many records
    #[arg(long, value_name = "RECORDS")]
    max: Option<i64>,
    /// Exit with code 5 if a time lag is above this duration
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    max_time: Option<Duration>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// A row of the JSON output.
#[derive(Serialize)]
struct LagRow<'a> {
    #[serde(flatten)]
    row: &'a TopicLag,
    /// Whether the profile ignores the group.
    ignored: bool,
    /// How `lag_ms` was measured.
    lag_ms_source: Option<AgeSource>,
    /// The records that are known to be unread.
    min_unread: i64,
    unknown_partitions: usize,
    /// Set for a share group whose brokers report it.
    deliveries: Option<Deliveries>,
    /// The group's problems on this topic.
    findings: Vec<Finding>,
    /// The forecast that retention deletes the unread records.
    forecast: Option<Finding>,
    #[serde(flatten)]
    supervision: Supervision,
    #[serde(skip)]
    text: String,
}

impl<'a> LagRow<'a> {
    fn new(
        row: &'a TopicLag,
        verdict: &GroupVerdict,
        deliveries: &TopicDeliveries,
        expiring: &[ExpiringBacklog],
        policy: &Policy,
    ) -> LagRow<'a> {
        let deliveries = deliveries.get(&(row.group.clone(), row.topic.clone())).copied().flatten();
        let forecast =
            expiring.iter().find(|b| b.group == row.group && b.topic == row.topic).map(ExpiringBacklog::finding);
        let ignored = policy.ignores(&row.group);
        let oldest = row.assessments.iter().filter_map(|verdict| verdict.age).max_by_key(|age| age.ms);
        let parts = [
            ignored.then(|| "ignored".to_owned()),
            Some(row.describe()),
            describe_limit(row.assessments.iter(), policy.expectation(&row.group)),
            deliveries.map(|deliveries| deliveries.to_string()),
        ];
        LagRow {
            row,
            ignored,
            lag_ms_source: oldest.filter(|_| row.lag_ms > Some(0)).map(|age| age.source),
            min_unread: row.min_unread(),
            unknown_partitions: row.unknown_partitions(),
            deliveries,
            findings: verdict.findings.clone(),
            forecast,
            supervision: row.supervision(policy),
            text: Vec::from_iter(parts.into_iter().flatten()).join("; "),
        }
    }
}

impl Args {
    /// Runs the command.
    pub fn run(mut self) -> Result<Exit, CliError> {
        self.groups = crate::patterns::groups(&self.connect, self.groups)?;
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let groups = (!self.groups.is_empty()).then(|| self.groups.clone());
        let sample = self.sample.map_or(Sample::UntilDecided(MAX_SAMPLE), Sample::Fixed);
        let config = &self.connect.lag_policy_with_connect()?;
        let activity = match self.sample {
            Some(time) => format!("measuring consumption for {}", display::duration(time)),
            None => "waiting for commits".to_owned(),
        };
        let has_limit = self.max.is_some() || self.max_time.is_some();
        let topic = self.topic.as_deref();
        let topics = &crate::patterns::topics(&self.connect, Vec::from_iter(self.topic.clone()))?;
        let named_topic = topic.filter(|topic| !is_pattern(topic));
        let operation = |cluster: Cluster| async move {
            if let Some(topic) = named_topic {
                check_exists(&cluster, topic).await?;
            }

            let loaded = config.load(&cluster).await;
            let policy = &loaded.policy;
            let query = Query { topics, policy, needs_causes: true, ..Query::of(groups.as_deref(), sample) };
            let (lags, view) = tokio::join!(lag::measure(&cluster, query), cluster.visibility());
            let (lags, mut view) = (lags?, view?);
            view.all_groups |= groups.is_some();
            view.all_topics |= named_topic.is_some();
            Ok::<_, OpsError>((lags, view, loaded))
        };
        let ((lags, view, loaded), evidence) = self.connect.run_with_evidence(&activity, operation)?;
        let keys = lags.rows.iter().map(|row| (row.group.clone(), row.topic.clone()));
        let verdicts = BTreeMap::from_iter(keys.zip(lags.row_verdicts()));
        let Measurement { mut rows, mut shortfalls, deliveries, expiring, forecast_shortfalls, .. } = lags;

        reporter.add_evidence(&evidence);
        forecast_shortfalls.into_iter().for_each(|shortfall| reporter.note(shortfall));
        let policy = &unreadable::policy(loaded, reporter);
        if !view.all_groups {
            // With Describe on the cluster, the list has other people's groups too.
            shortfalls.retain(|shortfall| shortfall.kind() != ErrorKind::Denied);
        }
        // "Within the limit" is a verdict about all groups, unless they are named.
        let is_verdict = has_limit && self.groups.is_empty();
        let gap = view.ignoring_cluster().gap();
        match &gap {
            Some(gap) if is_verdict => reporter.add_hidden(hidden_part(view), gap, "name the groups to check"),
            None if is_verdict && !view.cluster => {
                note!("note: without Describe on the cluster, a group that a deny rule hides would go unnoticed");
            }
            _ => reporter.note_view(view.ignoring_cluster()),
        }
        shortfalls.into_iter().for_each(|shortfall| reporter.add(shortfall));
        for group in rows.chunk_by(|a, b| a.group == b.group) {
            let partitions = group.iter().flat_map(|row| &row.partitions).map(|p| &p.standing);
            if let Some(error) = unreadable::partitions(&group[0].group, partitions) {
                reporter.add_error(Part::Partitions, error);
            }
        }

        let verdict_of = |row: &TopicLag| &verdicts[&(row.group.clone(), row.topic.clone())];
        rows.sort_rows_by_key(|row| {
            let is_running = !policy.ignores(&row.group) && !row.condition.is_inactive();
            std::cmp::Reverse((is_running, row.unknown_partitions() > 0, min_lag_ms(row), row.min_unread()))
        });
        if !rows.is_empty() || !self.output.is_table() {
            let names = || rows.iter().map(|r| r.group.clone()).collect();
            let shown: Vec<LagRow<'_>> =
                rows.iter().map(|row| LagRow::new(row, verdict_of(row), &deliveries, &expiring, policy)).collect();
            reporter.show("lag", &shown, names, |is_wide, style| table(&shown, is_wide, style))?;
            if !has_limit && self.output.is_table() && !self.output.is_wide() && !self.output.is_arranged() {
                print_roles(&rows, policy);
                print_declaration(&rows, policy);
            }
        }
        if self.output.is_table() {
            print_causes(rows.iter().map(verdict_of));
            print_forecasts(&expiring);
        }
        if reporter.is_complete() && self.output.is_table() {
            self.print_hints(&rows, gap.is_some());
        }
        reporter.set_has_result(!rows.is_empty());
        if !has_limit {
            return Ok(());
        }
        let hint = "`logbus groups describe GROUP` shows the lag of each partition";
        let fails = |what: String| Err(CliError::failed(what).with_exit(Exit::ConditionFails).with_hint(hint));
        // A group that the user names is checked even if the profile ignores it.
        let checked = || rows.iter().filter(|row| !self.groups.is_empty() || !policy.ignores(&row.group));
        let over_limit = checked().filter(|row| self.exceeds_limit(row)).count();
        if over_limit > 0 {
            return fails(format!("lag is above the limit in {over_limit} of {}", plural(rows.len(), "row")));
        }
        if let Some(row) = checked().find(|row| self.is_indeterminate(row)) {
            return fails(format!(
                "cannot determine whether the lag of group {} on topic {} is within the limit",
                row.group, row.topic
            ));
        }
        if !reporter.is_complete() {
            return Ok(());
        }
        if let Some(topic) = topic.filter(|_| rows.is_empty()) {
            return fails(format!("no group has offsets for topic {topic}"));
        }
        // A group without offsets has no rows, so the checks above cannot catch it.
        if let Some(name) = self.groups.iter().find(|name| rows.iter().all(|row| row.group != **name)) {
            return fails(format!("group {name} has no committed offsets"));
        }
        Ok(())
    }

    fn print_hints(&self, rows: &[TopicLag], is_partial_view: bool) {
        let visible = if is_partial_view { " that this principal may describe" } else { "" };
        match (self.topic.as_deref(), rows.is_empty()) {
            _ if !self.groups.is_empty() => {}
            (None, true) => note!("no group{visible} has committed offsets"),
            (Some(topic), true) => note!("no group{visible} subscribes to {0} or has offsets for it", cell(topic)),
            _ => {}
        }
        let about = self.topic.as_ref().map(|topic| format!(" for {}", cell(topic))).unwrap_or_default();
        for name in self.groups.iter().filter(|name| rows.iter().all(|row| row.group != **name)) {
            note!("group {} has no committed offsets and no subscription{about}, so its lag is unknown", cell(name));
        }
        if let Some(row) = rows.iter().find(|row| row.condition == Condition::Unsubscribed && row.state == "Stable") {
            note!("hint: if the group has left the topic for good, run `{}`", delete_offsets(&row.group, &row.topic));
        }
        let needs_longer_sample = |row: &&TopicLag| row.condition == Condition::Pending && row.members > 0;
        if let Some(row) = rows.iter().find(needs_longer_sample).filter(|_| self.sample.is_none()) {
            note!("next: {}", SuggestedCommand::new("lag").arg(&row.group).flag("--sample 1m"));
        }
    }

    /// Returns whether the lag is known to exceed a limit.
    fn exceeds_limit(&self, row: &TopicLag) -> bool {
        let records = self.max.is_some_and(|max| row.limited().map(PartitionVerdict::min_unread).sum::<i64>() > max);
        let oldest_ms = row.limited().filter_map(|p| p.lag_ms).max();
        let time = self.max_time.zip(oldest_ms).is_some_and(|(max, ms)| ms as u128 > max.as_millis());
        records || time
    }

    /// Returns whether the lag cannot be compared with the limits. Unavailable partitions are reported separately.
    fn is_indeterminate(&self, row: &TopicLag) -> bool {
        let has_no_time = |p: &PartitionVerdict| p.lag_ms.is_none() && p.lag.is_some_and(|lag| lag > 0);
        row.is_past_end() || self.max_time.is_some() && row.limited().any(has_no_time)
    }
}

/// Fails for a mistyped or hidden topic, which would otherwise look like one that no group reads.
async fn check_exists(cluster: &Cluster, topic: &str) -> Result<(), OpsError> {
    let metadata = cluster.metadata(Topics::Named(&[topic.to_owned()])).await?;
    let code = metadata.topics.get(topic).map_or(ErrorCode::UnknownTopicOrPartition, |found| found.error);
    Ok(ClientError::check(code.code(), None, || format!("topic {topic}"))?)
}

/// Lists the groups that have a role, with their limits, because a default table with those columns would not fit a terminal.
fn print_roles(rows: &[TopicLag], policy: &Policy) {
    const MAX_NAMES: usize = 3;

    let mut assessments: BTreeMap<&str, Vec<&Assessment>> = BTreeMap::new();
    for row in rows.iter().filter(|row| !policy.ignores(&row.group)) {
        assessments.entry(&row.group).or_default().extend(&row.assessments);
    }

    let mut groups_by_role: BTreeMap<(&str, i64), Vec<&str>> = BTreeMap::new();
    for (group, partitions) in assessments {
        let supervision = Supervision::of(policy.expectation(group), partitions);
        if supervision.role.is_none() {
            continue;
        }
        groups_by_role.entry((supervision.role_text(), supervision.limit_ms)).or_default().push(group);
    }

    for ((role, limit_ms), groups) in groups_by_role {
        let mut names = groups[..groups.len().min(MAX_NAMES)].join(", ");
        if groups.len() > MAX_NAMES {
            names = format!("{names} and {} more (-o wide)", groups.len() - MAX_NAMES);
        }
        note!("{}: role {role}, limit {}", cell(&names), format::millis(limit_ms));
    }
}

/// Shows how to declare the first group that fails or warns for want of a role.
fn print_declaration(rows: &[TopicLag], policy: &Policy) {
    for row in rows.iter().filter(|row| !policy.ignores(&row.group)) {
        let failing = row.assessments.iter().filter(|verdict| verdict.failure.is_some());
        let oldest = failing.max_by_key(|verdict| verdict.age.map(|age| age.ms));
        if let Some(hint) = oldest.and_then(|oldest| declare::hint(&row.group, oldest, policy.expectation(&row.group)))
        {
            return note!("hint: {}", cell(&hint.to_string()));
        }

        if let Some(doubtful) = row.assessments.iter().find(|verdict| verdict.doubt == Some(Doubt::Undeclared)) {
            return note!("hint: {}\nnext: {}", declare::OTHER_ROLES, declare::advice(&row.group, doubtful));
        }
    }
}

/// Shows why the first few groups are behind, and what ends that.
fn print_causes<'a>(verdicts: impl Iterator<Item = &'a GroupVerdict>) {
    const MAX_GROUPS: usize = 3;

    let has_problem = |verdict: &&GroupVerdict| {
        verdict.findings.iter().any(|found| !found.is_guess()) || verdict.condition == Condition::Rebalancing
    };
    let mut seen = BTreeSet::new();
    for verdict in verdicts.filter(has_problem).filter(|verdict| seen.insert(&verdict.group)).take(MAX_GROUPS) {
        if let Some(cause) = verdict.cause.as_ref().filter(|_| verdict.condition.status() >= Status::Warn) {
            if let Some(sentence) = &cause.sentence {
                print_wrapped("cause: ", &format!("{}: {sentence}", verdict.group));
            }
            if let Some(caution) = &cause.caution {
                print_wrapped("note: ", caution);
            }
            print_next(&cause.next);
        }
        if let Some(loss) = verdict.findings.iter().find(|found| found.id.kind == Kind::UnreadDeleted) {
            print_next(&loss.next);
        }
    }
}

fn print_wrapped(label: &str, text: &str) {
    note!("{}", wrapped(label, text, 2).trim_end());
}

fn print_next(next: &Next) {
    if next.has_command() {
        note!("next: {}", cell(&next.to_string()));
    } else {
        print_wrapped("next: ", &next.to_string());
    }
}

fn print_forecasts(expiring: &[ExpiringBacklog]) {
    const MAX_SHOWN: usize = 5;
    for Finding { cause, effects, next, .. } in expiring.iter().take(MAX_SHOWN).map(ExpiringBacklog::finding) {
        crate::note::warning(&logbus_model::Warning::observation(format!(
            "{}:\n  {}",
            cell(&cause),
            effects.join(", ")
        )));
        print_next(&next);
    }
    if expiring.len() > MAX_SHOWN {
        note!("note: -o json lists {}", plural(expiring.len() - MAX_SHOWN, "more forecast"));
    }
}

/// Returns the age of the oldest unread record in the partitions that responded.
fn min_lag_ms(row: &TopicLag) -> Option<i64> {
    row.partitions.iter().filter_map(|p| p.lag_ms).max()
}

/// Formats a value, or its lower bound if the value is unknown. CSV has only plain numbers, so there the cell stays
/// empty.
fn or_at_least(exact: Option<i64>, min: Option<i64>, show: impl Fn(i64) -> String, style: Style) -> String {
    match (exact, min) {
        (None, Some(min @ 1..)) if !style.is_exact() => format!("≥ {}", show(min)),
        _ => display::or_empty(exact, show),
    }
}

fn drain_time(row: &TopicLag, style: Style) -> String {
    match (row.drains_in_ms, row.condition) {
        (Some(ms), _) => style.duration(Duration::from_secs(ms.unsigned_abs().div_ceil(1000))),
        (None, Condition::FallingBehind | Condition::Stalled | Condition::Rebalancing) => "never".into(),
        (None, _) => display::EMPTY.into(),
    }
}

fn table(rows: &[LagRow<'_>], is_wide: bool, style: Style) -> Table {
    let mut columns = vec!["GROUP", "TOPIC", ">LAG REC", ">LAG TIME", ">IN/S", ">OUT/S", "DRAINS IN", "VERDICT"];
    if is_wide {
        columns.extend(["ROLE", ">LIMIT"]);
    }

    let mut table = Table::new(&columns);
    for LagRow { row, text, supervision, ignored, .. } in rows {
        let mut cells = vec![
            row.group.clone(),
            row.topic.clone(),
            or_at_least(row.lag, Some(row.min_unread()), |n| style.count(n), style),
            or_at_least(row.lag_ms, min_lag_ms(row), |ms| style.duration(Duration::from_secs(ms as u64 / 1000)), style),
            display::or_empty(row.records_in_per_second, |rate| style.rate(rate)),
            display::or_empty(row.records_out_per_second, |rate| style.rate(rate)),
            drain_time(row, style),
            text.clone(),
        ];
        if is_wide && *ignored {
            cells.extend(["ignored".to_owned(), String::new()]);
        } else if is_wide {
            cells.push(supervision.role_name().unwrap_or_default().to_owned());
            cells.push(style.duration(Duration::from_millis(supervision.limit_ms.unsigned_abs())));
        }
        table.row(cells);
    }
    table
}
