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
const UNKNOWN_AGE: &str = "its records may have arrived later than their timestamps say, as after a restore";

/// Find topics and groups that appear to be unused
#[derive(Debug, clap::Args)]
#[command(after_help = "A topic is stale if it received no records within --older-than and no client consumes it.
Only logbus brokers report consumers without a group, for the last five minutes. A group is stale
if it has no members and its topics were deleted, receive no records, or have records that it has
not consumed. If the subscriptions of any group are unknown, no topic is reported as stale.

A group whose offsets keep moving is in use, even without members. The script comments out what may
still be in use: compacted topics, topics without records, and groups with offsets and their topics,
unless the last commit is known to be older than that time. It also comments out a topic that a restore
could just have filled with old timestamps, which only LogAppendTime or message.timestamp.before.max.ms
rule out. It stops at a topic that is in use again.

Examples:
  logbus report stale --older-than 90d
  logbus report stale --script delete.sh         write a deletion script to review and run")]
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
            logbus_platform::permissions::write_private(path, script(&found, older, &self.connect.script_options()?))
                .map_err(|e| CliError::file("write", path, &e))?;
            note!("wrote {}: review it before you run it", path.display());
            let disabled = found.iter().filter(|item| caveat(item).is_some() || lacks_age(item)).count();
            if disabled > 0 {
                note!("note: it comments out {} of what may still be in use", plural(disabled, "deletion"));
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

fn lacks_age(stale: &Stale) -> bool {
    stale.kind == Kind::Topic && !stale.has_known_age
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
        let arguments = if item.name.starts_with('-') {
            format!("{cluster} --execute -- {name}")
        } else {
            format!(" {name}{cluster} --execute")
        };

        let before_command = match (item.kind, caveat(item)) {
            (_, Some(_)) => "\n# ".to_owned(),
            (Kind::Group, None) => "\n".to_owned(),
            (Kind::Topic, None) if lacks_age(item) => format!("{CAVEAT_PREFIX}{UNKNOWN_AGE}\n# still_stale {name} && "),
            (Kind::Topic, None) => format!("\nstill_stale {name}\n"),
        };
        let reason = reason(item, Style::Human);
        text.push_str(&format!("# {reason}{before_command}logbus {}s delete{arguments}\n", kind(item.kind)));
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
            has_known_age: false,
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
        let idle = |has_known_age| script(&[Stale { compacted: false, has_known_age, ..topic.clone() }], "");
        assert!(idle(true).ends_with("\nstill_stale '_schemas'\nlogbus topics delete '_schemas' --execute\n"));
        assert!(idle(false).ends_with("\n# still_stale '_schemas' && logbus topics delete '_schemas' --execute\n"));
        assert!(script(&[topic], "").ends_with("\n# logbus topics delete '_schemas' --execute\n"));
    }
}
