//! `logbus groups reset-offsets`.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use rustix::fs::{FileType, fstat};

use super::describe_command;
use crate::actions::print_notes;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::groups::{OffsetChanges, Reset, ResetOffsets};
use logbus_actions::{Mode, Report};
use logbus_client::Cluster;
use logbus_model::{TimestampMs, plural};
use logbus_ops::groups::origin::Origin;
use logbus_ops::groups::reset::{self, ResetPlan, ResetTo, Scope};
use logbus_ops::groups::{describe_one, offsets_file, saved};
use logbus_ops::times;

/// Reset a group's offsets; shows the plan unless --execute is given
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus groups reset-offsets billing --topic orders --to-earliest
  logbus groups reset-offsets billing --topic orders:0,1 --to-datetime 2026-11-22T00:00:00Z --execute
  logbus groups reset-offsets billing --all-topics --to-current --export > offsets.csv
  logbus groups reset-offsets billing --topic orders --to-latest --evict --yes

`logbus undo` reverts a reset.")]
pub(crate) struct Args {
    /// Consumer group
    group: String,
    /// Topic to reset, as TOPIC or TOPIC:0,1,2; may be repeated [default: the group's only topic]
    #[arg(short = 't', long = "topic", value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    /// Reset every topic for which the group has committed offsets
    #[arg(long, conflicts_with = "topics")]
    all_topics: bool,
    #[command(flatten)]
    to: To,
    /// Only show the change, and fail if active members would block it
    #[arg(long, conflicts_with_all = ["execute", "yes"])]
    dry_run: bool,
    /// Apply the change; without this flag, only show it
    #[arg(long)]
    execute: bool,
    /// Create the group if it does not exist
    #[arg(long)]
    create: bool,
    /// Accept a file from another cluster or a recreated topic, and a consumer with assign() that may still commit
    #[arg(long)]
    force: bool,
    /// Remove the group's members first, because an active group cannot be reset. Running consumers rejoin and start at
    /// the new offsets
    #[arg(long)]
    evict: bool,
    /// Apply a change with --evict, for which --execute only lists the members to remove
    #[arg(short, long)]
    yes: bool,
    /// Path of the undo file, which is written before any change [default: a new file in LOGBUS_UNDO_DIR or
    /// ~/.local/state/logbus/undo]
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// Print the plan as CSV for --from-file
    #[arg(long)]
    export: bool,
    /// Append the cluster and topic IDs to the CSV, which Apache Kafka's tools then cannot read
    #[arg(long, requires = "export")]
    with_ids: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct To {
    /// Reset to the earliest offset
    #[arg(long)]
    to_earliest: bool,
    /// Reset to the latest offset
    #[arg(long)]
    to_latest: bool,
    /// Keep the current offsets; useful with --export
    #[arg(long)]
    to_current: bool,
    /// Reset every partition to this offset
    #[arg(long, value_name = "OFFSET")]
    to_offset: Option<i64>,
    /// Shift offsets by N records, backward if N is negative
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    shift_by: Option<i64>,
    /// Reset to the first record at or after this time, such as `yesterday 14:00` or `2h ago`; UTC unless it has a zone
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    to_datetime: Option<String>,
    /// Reset to this long ago, such as 2h or, in ISO 8601, P1DT2H
    #[arg(long, value_name = "DURATION", value_parser = times::parse_lookback)]
    by_duration: Option<Duration>,
    /// Reset to the offsets in a CSV file of TOPIC,PARTITION,OFFSET lines
    #[arg(long, value_name = "FILE")]
    from_file: Option<PathBuf>,
}

impl To {
    /// Returns the text of `--from-file`.
    fn read_file(&self) -> Result<Option<String>, CliError> {
        let Some(path) = &self.from_file else { return Ok(None) };
        offsets_file::read(path).map(Some).map_err(|error| CliError::file("read", path, &error))
    }

    /// Returns the IDs in the text of the offsets file, or else those in its extended attribute.
    fn origin(&self, text: &str) -> Origin {
        let in_text = Origin::parse(text);
        match &self.from_file {
            Some(path) if in_text == Origin::default() => Origin::from_attribute(path),
            _ => in_text,
        }
    }

    fn target(&self, group: &str, file: Option<&str>) -> Result<ResetTo, CliError> {
        let now = TimestampMs::now().0;
        Ok(if self.to_earliest {
            ResetTo::Earliest
        } else if self.to_latest {
            ResetTo::Latest
        } else if self.to_current {
            ResetTo::Current
        } else if let Some(offset) = self.to_offset {
            ResetTo::Offset(offset)
        } else if let Some(records) = self.shift_by {
            ResetTo::ShiftBy(records)
        } else if let Some(text) = &self.to_datetime {
            ResetTo::Time(TimestampMs(times::parse_cutoff_time(text, now).map_err(CliError::usage)?))
        } else if let Some(duration) = self.by_duration {
            ResetTo::Time(TimestampMs(now - duration.as_millis() as i64))
        } else if let Some(text) = file {
            let rows = offsets_file::parse(text, group)?;
            note_unused_rows(rows.of_other_groups.into_iter().map(|(other, _)| other).collect(), "other groups");
            ResetTo::Each(rows.offsets)
        } else {
            return Err(CliError::usage("no reset target given: add an option such as --to-earliest"));
        })
    }
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        crate::patterns::refuse_group_pattern(&self.connect, &self.group)?;

        let file = self.to.read_file()?;
        let to = self.to.target(&self.group, file.as_deref())?;
        let scope = match self.selected_scope(&to) {
            Some(scope) => scope,
            None => self.connect.run(async |cluster| self.default_scope(&cluster).await)?,
        };

        if let ResetTo::Each(offsets) = &to
            && !self.topics.is_empty()
        {
            let unselected = offsets.keys().filter(|(topic, partition)| !self.selects(topic, *partition));
            note_unused_rows(
                unselected.map(|(topic, _)| topic.clone()).collect(),
                "partitions that --topic leaves out",
            );
        }

        // Reject invalid output options before anything is changed.
        let empty = ResetPlan { group: self.group.clone(), state: String::new(), moves: Vec::new() };
        self.output.validate(&empty, |_, _| Table::new(&Reset::COLUMNS))?;

        // An eviction disrupts running consumers, so --execute is not enough for it.
        let is_confirmed = self.yes || (self.execute && !self.evict);
        let origin = file.map(|text| self.to.origin(&text)).filter(|origin| *origin != Origin::default());
        let (report, reset) =
            self.connect.act(ResetOffsets { origin, ..self.reset(scope, to) }, Mode::preview_unless(is_confirmed))?;

        if self.execute && !is_confirmed && report.has_changes {
            return self.preview_eviction();
        }
        self.print(report, &reset)
    }

    fn reset(&self, scope: Scope, to: ResetTo) -> ResetOffsets {
        ResetOffsets {
            evict: self.evict,
            creates: self.create,
            is_forced: self.force,
            undo_file: self.backup.clone(),
            ..ResetOffsets::new(self.group.clone(), scope, to)
        }
    }

    fn selects(&self, topic: &str, partition: i32) -> bool {
        self.topics
            .iter()
            .any(|(name, only)| name == topic && only.as_ref().is_none_or(|only| only.contains(&partition)))
    }

    /// Returns the partitions that the options select. An offsets file names its own.
    fn selected_scope(&self, to: &ResetTo) -> Option<Scope> {
        if !self.topics.is_empty() {
            Some(Scope::Topics(self.topics.clone()))
        } else if self.all_topics || matches!(to, ResetTo::Each(_)) {
            Some(Scope::Committed)
        } else {
            None
        }
    }

    /// Prints the planned or applied reset, and returns the exit code.
    fn print(&self, mut report: Report, reset: &Reset) -> Result<Exit, CliError> {
        let plan = &reset.plan;

        // The first line is the report's summary. The others go to stderr if a program reads stdout.
        let remarks = report.lines.split_off(1);
        if self.export || !self.output.is_table() {
            for line in &remarks {
                note!("{line}");
            }
        }

        if self.export {
            print_out(&reset::to_csv(plan))?;
            self.export_origin(plan)?;
            return Ok(print_notes(&report));
        }

        let names = || plan.moves.iter().map(|change| format!("{}-{}", change.topic, change.partition)).collect();
        self.output.show("reset-offsets", plan, names, |_, style| reset.table(style))?;

        // The plan is useful before the consumers are stopped, so active members fail only an explicit --dry-run.
        if self.dry_run
            && report.has_changes
            && let Some(error) = report.blocked.take()
        {
            return Err(error.into());
        }

        let exit = print_notes(&report);
        if self.output.is_table() {
            for line in &remarks {
                print_out(&format!("{line}\n"))?;
            }
            print_out(&summary(
                &reset.changes,
                self.execute || self.yes,
                if self.evict { "--yes" } else { "--execute" },
            ))?;
        }
        Ok(exit)
    }

    /// Returns the topic for which the group has offsets, if there is exactly one.
    async fn default_scope(&self, cluster: &Cluster) -> Result<Scope, CliError> {
        let saved = saved::save(cluster, &self.group, None).await?;
        let topics = BTreeSet::from_iter(saved.offsets.into_iter().map(|offset| offset.topic));

        match topics.first() {
            // The action says whether the group exists.
            None => Ok(Scope::Committed),
            Some(topic) if topics.len() == 1 => Ok(Scope::Topics(vec![(topic.clone(), None)])),
            _ => Err(CliError::usage("no topics given: add --topic NAME or --all-topics")
                .with_hint(format!("`{}` shows the group's topics", describe_command(&self.group)))),
        }
    }

    /// Returns the IDs of the cluster and of the plan's topics.
    fn origin_of(&self, plan: &ResetPlan) -> Result<Origin, CliError> {
        let mut topics: Vec<String> = plan.moves.iter().map(|change| change.topic.clone()).collect();
        topics.dedup();
        self.connect.run(|cluster| async move { Origin::of(&cluster, &topics).await })
    }

    /// Records where exported offsets came from. Other programs read the CSV, so by default it goes into an extended
    /// attribute of the file.
    fn export_origin(&self, plan: &ResetPlan) -> Result<(), CliError> {
        if self.with_ids {
            return print_out(&self.origin_of(plan)?.to_lines());
        }

        let is_file = fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        if is_file && !self.origin_of(plan)?.set_attribute(io::stdout()) {
            note!("hint: the file cannot store the cluster and topic IDs as an attribute; --with-ids adds them");
        }
        Ok(())
    }

    /// Lists the members that `--evict` would remove. Like every disruptive change, it needs confirmation.
    fn preview_eviction(&self) -> Result<Exit, CliError> {
        let group = self.group.clone();
        let described =
            self.connect.run(|cluster| async move { Ok::<_, CliError>(describe_one(&cluster, &group).await?) })?;

        let mut members = String::new();
        for member in &described.members {
            let host = member.host.trim_start_matches('/');
            members.push_str(&format!("{}  {host}  client {}\n", member.id, member.client_id));
        }

        print_out(&format!(
            "{members}would remove these members from group {}. Nothing was changed: add --yes to remove them.\n",
            self.group
        ))?;
        Ok(Exit::Done)
    }
}

/// Counts the rows of an offsets file that the reset does not use. Each is given by the name that excludes it.
fn note_unused_rows(names: Vec<String>, what: &str) {
    if !names.is_empty() {
        let rows = plural(names.len(), "row");
        let names = logbus_actions::list(BTreeSet::from_iter(names));
        note!("note: the file also has {rows} for {what}: {}", logbus_cli_common::terminal::line_for_err(&names));
    }
}

fn summary(changes: &OffsetChanges, is_executed: bool, flag: &str) -> String {
    let effect = changes.effect();
    match is_executed {
        true if changes.skipped_and_replayed() == (0, 0) => format!("done: {effect}.\n"),
        true => format!("done: the group will {effect}.\n"),
        false if changes.changed().next().is_none() => format!("would {effect}.\n"),
        false => format!("would {effect}. Nothing was changed: add {flag} to apply.\n"),
    }
}
