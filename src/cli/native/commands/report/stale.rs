//! `logbus report stale`.

use std::path::PathBuf;
use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::shortfall::Part;
use logbus_model::{TimestampMs, plural, shell_quoted};
use logbus_ops::report::stale::{self, Kind, Stale, StaleReason};

const CAVEAT_PREFIX: &str = "; but ";

/// Find topics and groups that appear to be unused
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A topic is stale if it received no records within --older-than and no group member consumes it,
with or without committing offsets. A group is stale if it has no members and its topics were
deleted, receive no records, or have records that it has not consumed. If the subscriptions of
any group are unknown, no topic is reported as stale.

A group whose offsets keep moving is in use, even without members. The script comments out what may
still be in use: compacted topics, topics without records, and groups with offsets and their topics,
unless the last commit is known to be older than that time. It stops at a topic that is in use again.
Check before you delete: a cluster does not report consumers that commit nothing, the creation time
of an empty topic, or when a record arrived. A topic that was just filled with old timestamps looks stale.

Examples:
  logbus report stale --older-than 90d
  logbus report stale --script delete.sh         write a deletion script to review and run"
)]
pub(crate) struct Args {
    /// Report topics that received no records for this long
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = display::parse_duration)]
    older_than: Duration,
    /// Write a shell script that deletes the stale topics and groups
    #[arg(long, value_name = "FILE")]
    script: Option<PathBuf>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let older = i64::try_from(self.older_than.as_millis()).unwrap_or(i64::MAX);
        let now = TimestampMs::now().0;
        let report = self.connect.run(|cluster| async move { stale::stale(&cluster, older, now).await })?;
        let knows_subscriptions = report.shortfalls().iter().all(|shortfall| shortfall.part != Part::Groups);
        let found = reporter.take(report);

        if let Some(path) = &self.script {
            std::fs::write(path, script(&found, older, &self.connect.script_options()?))
                .map_err(|e| CliError::file("write", path, &e))?;
            note!("wrote {}: review it before you run it", path.display());
            if found.iter().any(|item| item.kind == Kind::Topic && caveat(item).is_none()) {
                note!("warning: a topic also looks stale if it was filled with old timestamps");
            }
        }

        if !found.is_empty() || !self.output.is_table() {
            let names = || found.iter().map(|item| item.name.clone()).collect();
            reporter.show("stale", &found, names, |_, style| table(&found, style))?;
        } else if reporter.is_complete() {
            print_out("No stale topics or groups found.\n")?;
        }
        if !knows_subscriptions {
            note!("no topics are reported as stale, because the subscriptions of some groups are unknown");
        }
        Ok(())
    }
}

fn caveat(stale: &Stale) -> Option<&'static str> {
    let compacted = "it is compacted or its configs are hidden, so it may store schemas, connector state or similar";
    stale.doubt.or(stale.compacted.then_some(compacted))
}

const fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Topic => "topic",
        Kind::Group => "group",
    }
}

fn reason(item: &Stale, style: Style) -> String {
    let caveat = caveat(item).map(|caveat| format!("{CAVEAT_PREFIX}{caveat}")).unwrap_or_default();
    format!("{}{caveat}", reason_text(&item.why, style))
}

fn reason_text(why: &StaleReason, style: Style) -> String {
    match why {
        StaleReason::Idle => "no recent timestamps, no consumers".to_owned(),
        StaleReason::NoRecords => "no records, no consumers".to_owned(),
        StaleReason::TopicsGone => "no members, its topics were deleted".to_owned(),
        StaleReason::LeftBehind { lag } => format!("no members, {} behind", plural(style.count(*lag), "record")),
        StaleReason::NothingToRead => "no members, no new records in its topics".to_owned(),
        StaleReason::Nothing => "no members, no offsets".to_owned(),
    }
}

fn table(found: &[Stale], style: Style) -> Table {
    let mut table = Table::new(&["KIND", "NAME", "LAST RECORD", ">SIZE", "WHY"]);
    let now = TimestampMs::now().0;
    for item in found {
        table.row([
            kind(item.kind).to_owned(),
            item.name.clone(),
            display::or_empty(item.last_record_ms, |ms| style.ago(ms, now)),
            display::or_empty(item.bytes, |bytes| style.size(bytes)),
            reason(item, style),
        ]);
    }
    table
}

/// Returns a script with one delete command per resource, each below its reason. `cluster` contains the connection
/// options. Commands for resources that may still be in use are commented out.
fn script(found: &[Stale], older_than_ms: i64, cluster: &str) -> String {
    let has_topics = found.iter().any(|item| item.kind == Kind::Topic && caveat(item).is_none());
    let mut text = if has_topics { recheck(older_than_ms, cluster) } else { String::new() };
    for item in found {
        let name = shell_quoted(&item.name);
        let comment = if caveat(item).is_some() { "# " } else { "" };
        let arguments = if item.name.starts_with('-') {
            format!("{cluster} --execute -- {name}")
        } else {
            format!(" {name}{cluster} --execute")
        };
        let is_checked = item.kind == Kind::Topic && caveat(item).is_none();
        let check = if is_checked { format!("still_stale {name}\n") } else { String::new() };
        text.push_str(&format!(
            "# {}\n{check}{comment}logbus {}s delete{arguments}\n",
            reason(item, Style::Human),
            kind(item.kind)
        ));
    }
    // Control characters are quoted as $'\x0a', which not every sh supports.
    let shell = if text.contains("$'\\x") { "bash" } else { "sh" };
    format!("#!/bin/{shell}\nset -eu\n{text}")
}

/// Defines `still_stale`, because a script runs long after its report. CSV has a quote before a leading hyphen.
fn recheck(older_than_ms: i64, cluster: &str) -> String {
    format!(
        r#"stale=$(logbus report stale --older-than {older_than_ms}ms -o csv --columns kind,name,why{cluster}) || [ $? = 4 ]
stale=$(printf '%s\n' "$stale" | grep -Fv '{CAVEAT_PREFIX}' | cut -d, -f1,2)
still_stale() {{
    printf '%s\n' "$stale" | grep -Fqx -e "topic,$1" -e "topic,'$1" && return
    echo "error: topic $1 is gone, or may be in use again; write this script again" >&2
    exit 1
}}
"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_includes_reasons_and_quotes_names() {
        let group = Stale {
            kind: Kind::Group,
            name: "it's".into(),
            why: StaleReason::Nothing,
            last_record_ms: None,
            bytes: None,
            compacted: false,
            doubt: None,
        };
        let topic = Stale {
            kind: Kind::Topic,
            name: "_schemas".into(),
            why: StaleReason::Idle,
            compacted: true,
            ..group.clone()
        };
        let script = |found: &[Stale], cluster| script(found, 0, cluster);
        let named = |name: &str| script(&[Stale { name: name.into(), ..group.clone() }], "");
        assert!(named("--help").ends_with("\nlogbus groups delete --execute -- '--help'\n"));
        assert!(named("a\nb").starts_with("#!/bin/bash\n"));
        assert_eq!(
            script(&[group], " -b 'b:9'"),
            "#!/bin/sh\nset -eu\n# no members, no offsets\nlogbus groups delete 'it'\\''s' -b 'b:9' --execute\n"
        );
        assert!(script(&[topic], "").ends_with("\n# logbus topics delete '_schemas' --execute\n"));
    }
}
