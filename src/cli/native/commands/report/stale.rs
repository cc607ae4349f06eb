//! `logbus report stale`.

use std::path::PathBuf;
use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::partial_result::PartialResult;
use crate::style::Style;
use crate::table::Table;
use logbus_model::{TimestampMs, plural, shell_quoted};
use logbus_ops::report::stale::{self, Kind, Report, Stale, StaleReason};

/// Find topics and groups that appear to be unused
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A topic is stale if it received no records within --older-than and no group member consumes it,
with or without committing offsets. A group is stale if it has no members and its topics were
deleted, receive no records, or have records that it has not consumed. If the subscriptions of
any group are unknown, no topic is reported as stale.

Check before you delete: a cluster does not report consumers without a group, the time of a
group's last commit, or the creation time of an empty topic.

Examples:
  logbus report stale --older-than 90d
  logbus report stale --script delete.sh         write a deletion script to review and run"
)]
pub struct Args {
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
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let older = i64::try_from(self.older_than.as_millis()).unwrap_or(i64::MAX);
        let now = TimestampMs::now().0;
        let Report { stale: found, untold: failures } =
            self.connect.run(|cluster| async move { stale::stale(&cluster, older, now).await })?;
        let mut partial = PartialResult::default();
        failures.into_iter().for_each(|(subject, error)| partial.add(&subject, error));
        if let Some(path) = &self.script {
            std::fs::write(path, script(&found, &self.connect.script_options()?))
                .map_err(|e| CliError::file("write", path, &e))?;
            note!("wrote {}: review it before you run it", path.display());
        }
        let is_complete = partial.is_empty();
        if !found.is_empty() || !self.output.is_table() {
            let names = || found.iter().map(|item| item.name.clone()).collect();
            self.output.show("stale", &found, names, |_, style| table(&found, style))?;
        } else if is_complete {
            print_out("No stale topics or groups found.\n")?;
        }
        if !is_complete {
            note!("no topics are reported as stale, because the subscriptions of some groups are unknown");
        }
        Ok(partial.finish(true))
    }
}

const fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Topic => "topic",
        Kind::Group => "group",
    }
}

/// Formats the reason why a resource is stale, with a caveat for compacted topics.
fn reason(item: &Stale, style: Style) -> String {
    let caveat = if item.compacted {
        "; but it is compacted or its configs are hidden, so it may store schemas, connector state or similar"
    } else {
        ""
    };
    format!("{}{caveat}", reason_text(&item.why, style))
}

fn reason_text(why: &StaleReason, style: Style) -> String {
    match why {
        StaleReason::Idle => "no recent records, no consumers".to_owned(),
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
/// options. Commands for compacted topics are commented out, because those may still be in use.
fn script(found: &[Stale], cluster: &str) -> String {
    let mut text = String::new();
    for item in found {
        let name = shell_quoted(&item.name);
        let comment = if item.compacted { "# " } else { "" };
        let arguments = if item.name.starts_with('-') {
            format!("{cluster} --yes -- {name}")
        } else {
            format!(" {name}{cluster} --yes")
        };
        text.push_str(&format!(
            "# {}\n{comment}logbus {}s delete{arguments}\n",
            reason(item, Style::Human),
            kind(item.kind)
        ));
    }
    // Control characters are quoted as $'\x0a', which not every sh supports.
    let shell = if text.contains("$'\\x") { "bash" } else { "sh" };
    format!("#!/bin/{shell}\nset -eu\n{text}")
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
        };
        let topic = Stale {
            kind: Kind::Topic,
            name: "_schemas".into(),
            why: StaleReason::Idle,
            compacted: true,
            ..group.clone()
        };
        let named = |name: &str| script(&[Stale { name: name.into(), ..group.clone() }], "");
        assert!(named("--help").ends_with("\nlogbus groups delete --yes -- '--help'\n"));
        assert!(named("a\nb").starts_with("#!/bin/bash\n"));
        assert_eq!(
            script(&[group], " -b 'b:9'"),
            "#!/bin/sh\nset -eu\n# no members, no offsets\nlogbus groups delete 'it'\\''s' -b 'b:9' --yes\n"
        );
        assert!(script(&[topic], "").ends_with("\n# logbus topics delete '_schemas' --yes\n"));
    }
}
