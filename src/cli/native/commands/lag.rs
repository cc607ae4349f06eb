//! `logbus lag`.

use std::time::Duration;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::partial_result::PartialResult;
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, ErrorKind, Visibility};
use logbus_findings::forecasts::ExpiringBacklog;
use logbus_findings::{Finding, GROUP_SAMPLE, GroupVerdict};
use logbus_model::{SortRows as _, SuggestedCommand, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::Deliveries;
use logbus_ops::lag::{self, Lags, TopicDeliveries, TopicLag, Verdict};

/// Show consumer lag and the estimated time to catch up
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Groups to show [default: all]
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Show all groups (the default)
    #[arg(long, conflicts_with = "groups")]
    all: bool,
    /// How long to measure consumption; 0 omits OUT/S and the estimates based on it [default: 6s for named groups, 1s
    /// for all groups, and then 6s for those with a backlog]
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

const ALL_SAMPLE: Duration = Duration::from_secs(1);

/// A row of the JSON output.
#[derive(Serialize)]
struct LagRow<'a> {
    #[serde(flatten)]
    row: &'a TopicLag,
    /// The records that are known to be unread. `--max` applies to this.
    min_unread: i64,
    unknown_partitions: usize,
    /// Set for a share group whose brokers report it.
    deliveries: Option<Deliveries>,
    /// The group's problem on this topic.
    finding: Option<Finding>,
    /// The forecast that retention deletes the unread records.
    forecast: Option<Finding>,
}

impl<'a> LagRow<'a> {
    fn new(row: &'a TopicLag, deliveries: &TopicDeliveries, expiring: &[ExpiringBacklog]) -> LagRow<'a> {
        let deliveries = deliveries.get(&(row.group.clone(), row.topic.clone())).copied().flatten();
        let finding = GroupVerdict::of_rows(&row.group, std::slice::from_ref(row)).finding();
        let forecast =
            expiring.iter().find(|b| b.group == row.group && b.topic == row.topic).map(ExpiringBacklog::finding);
        LagRow {
            row,
            min_unread: row.min_unread(),
            unknown_partitions: row.unknown_partitions(),
            deliveries,
            finding,
            forecast,
        }
    }
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let groups = (!self.groups.is_empty()).then(|| self.groups.clone());
        // A user who names a group wants its consumption rate. A user who lists all groups wants a quick overview.
        let sample = self.sample.unwrap_or(if groups.is_some() { GROUP_SAMPLE } else { ALL_SAMPLE });
        let activity = format!("measuring consumption for {}", display::duration(sample));
        let has_limit = self.max.is_some() || self.max_time.is_some();
        let is_overview = self.sample.is_none() && groups.is_none();
        let operation = |cluster: Cluster| async move {
            let (mut lags, deliveries) = lag::lag_with_deliveries(&cluster, groups.as_deref(), sample).await?;
            if is_overview {
                logbus_findings::confirm_lags(&cluster, &mut lags, GROUP_SAMPLE).await?;
            }
            let has_denied = lags.untold.iter().any(|(_, error)| error.kind() == ErrorKind::Denied);
            // "Within the limit" and "no group has offsets" are statements about all groups.
            let is_verdict = groups.is_none() && (has_limit || lags.rows.is_empty() || has_denied);
            let visibility = if is_verdict { cluster.visibility().await? } else { Visibility::COMPLETE };
            let gap = visibility.ignoring_cluster().gap();
            if has_limit && gap.is_none() && !visibility.cluster {
                note!("note: without Describe on the cluster, a group that a deny rule hides would go unnoticed");
            }
            let expiring = logbus_findings::expiring_backlogs(&cluster, &lags).await;
            Ok::<_, OpsError>((lags, deliveries, expiring, gap))
        };
        let ((Lags { mut rows, untold: mut silent }, deliveries, expiring, gap), evidence) =
            self.connect.run_with_evidence(&activity, operation)?;
        let mut missing = PartialResult::from_evidence(&evidence);
        if gap.is_some() {
            // With Describe on the cluster, the list has other people's groups too.
            silent.retain(|(_, error)| error.kind() != ErrorKind::Denied);
        }
        if let Some(gap) = gap.as_ref().filter(|_| has_limit) {
            missing.add_hidden(gap, "name the groups to check");
        }
        silent.into_iter().for_each(|(subject, error)| missing.add(&subject, error));
        for group in rows.chunk_by(|a, b| a.group == b.group) {
            missing.add_partitions(&group[0].group, group.iter().flat_map(|row| &row.partitions).map(|p| &p.standing));
        }
        rows.sort_rows_by_key(|row| {
            std::cmp::Reverse((row.unknown_partitions() > 0, min_lag_ms(row), row.min_unread()))
        });
        if !rows.is_empty() || !self.output.is_table() {
            let names = || rows.iter().map(|r| r.group.clone()).collect();
            let shown: Vec<LagRow<'_>> = rows.iter().map(|row| LagRow::new(row, &deliveries, &expiring)).collect();
            self.output.show("lag", &shown, names, |_, style| table(&shown, style))?;
        }
        if self.output.is_table() {
            print_forecasts(&expiring);
        }
        if missing.is_empty() && self.output.is_table() {
            self.print_hints(&rows, gap.is_some());
        }
        let exit = missing.finish(!rows.is_empty());
        if !has_limit {
            return Ok(exit);
        }
        let hint = "`logbus groups describe GROUP` shows the lag of each partition";
        let fails = |what: String| Err(CliError::failed(what).with_exit(Exit::ConditionFails).with_hint(hint));
        let (over, unproven) =
            (|row: &&TopicLag| self.exceeds_limit(row), |row: &&TopicLag| self.is_indeterminate(row));
        let over_limit = rows.iter().filter(over).count();
        if over_limit > 0 {
            return fails(format!("lag is above the limit in {over_limit} of {}", plural(rows.len(), "row")));
        }
        if let Some(row) = rows.iter().find(unproven) {
            return fails(format!(
                "cannot determine whether the lag of group {} on topic {} is within the limit",
                row.group, row.topic
            ));
        }
        // A group without offsets has no rows, so the checks above cannot catch it.
        if let Some(name) = self.groups.iter().find(|name| rows.iter().all(|row| row.group != **name)) {
            return if exit == Exit::Done { fails(format!("group {name} has no committed offsets")) } else { Ok(exit) };
        }
        Ok(exit)
    }

    fn print_hints(&self, rows: &[TopicLag], is_partial_view: bool) {
        if rows.is_empty() && self.groups.is_empty() {
            let visible = if is_partial_view { " that this principal may describe" } else { "" };
            note!("no group{visible} has committed offsets");
        }
        for name in self.groups.iter().filter(|name| rows.iter().all(|row| row.group != **name)) {
            note!("group {} has no committed offsets and no subscription, so its lag is unknown", cell(name));
        }
        if let Some(row) = rows.iter().find(|row| matches!(row.verdict, Verdict::Rebalancing { .. })) {
            note!("hint: consumers of {} may exceed max.poll.interval.ms, or keep restarting", cell(&row.group));
        }
        if let Some(row) = rows.iter().find(|row| matches!(row.verdict, Verdict::Stalled | Verdict::Rebalancing { .. }))
        {
            note!("next: {}", SuggestedCommand::new("explain group").arg(&row.group));
        }
        let needs_longer_sample = |row: &&TopicLag| row.verdict.is_standstill() && row.verdict != Verdict::Stalled;
        if let Some(row) = rows.iter().find(needs_longer_sample).filter(|_| self.sample.is_none()) {
            note!("next: {}", SuggestedCommand::new("lag").arg(&row.group).flag("--sample 1m"));
        }
    }

    /// Returns whether the lag is known to exceed a limit.
    fn exceeds_limit(&self, row: &TopicLag) -> bool {
        let records = self.max.is_some_and(|max| row.min_unread() > max);
        let time = self.max_time.is_some_and(|max| min_lag_ms(row).is_some_and(|ms| ms as u128 > max.as_millis()));
        records || time
    }

    /// Returns whether the lag cannot be compared with the limits. Unavailable partitions are reported separately.
    fn is_indeterminate(&self, row: &TopicLag) -> bool {
        let has_no_time = |p: &lag::PartitionVerdict| p.lag_ms.is_none() && p.lag.is_some_and(|lag| lag > 0);
        row.is_past_end() || self.max_time.is_some() && row.partitions.iter().any(has_no_time)
    }
}

fn print_forecasts(expiring: &[ExpiringBacklog]) {
    const MAX_SHOWN: usize = 5;
    for Finding { cause, effects, .. } in expiring.iter().take(MAX_SHOWN).map(ExpiringBacklog::finding) {
        note!("warning: {}:\n  {}", cell(&cause), effects.join(", "));
    }
    if expiring.len() > MAX_SHOWN {
        note!("warning: -o json lists {}", plural(expiring.len() - MAX_SHOWN, "more forecast"));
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

fn table(rows: &[LagRow<'_>], style: Style) -> Table {
    let mut table = Table::new(&["GROUP", "TOPIC", ">LAG REC", ">LAG TIME", ">IN/S", ">OUT/S", "DRAINS IN", "VERDICT"]);
    for LagRow { row, deliveries, .. } in rows {
        table.row([
            row.group.clone(),
            row.topic.clone(),
            or_at_least(row.lag, Some(row.min_unread()), |n| style.count(n), style),
            or_at_least(row.lag_ms, min_lag_ms(row), |ms| style.duration(Duration::from_secs(ms as u64 / 1000)), style),
            display::or_empty(row.in_rate, |rate| style.rate(rate)),
            display::or_empty(row.out_rate, |rate| style.rate(rate)),
            match row.drains_in_s {
                Some(seconds) => style.duration(Duration::from_secs(seconds.ceil().min(1e12) as u64)),
                None if row.verdict.lasts() => "never".into(),
                None => display::EMPTY.into(),
            },
            deliveries.map_or_else(|| row.reason(), |deliveries| format!("{}; {deliveries}", row.reason())),
        ]);
    }
    table
}
