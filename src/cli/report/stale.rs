//! `logbus report stale`.

use std::path::PathBuf;
use std::time::Duration;

use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, say};
use crate::partial_answer::PartialAnswer;
use crate::style::Style;
use crate::table::Table;
use logbus_model::{TimestampMs, shell_quoted};
use logbus_ops::report::stale::{self, Kind, Report, Stale, Why};

/// Show topics and groups that nobody seems to use
#[derive(Debug, clap::Args)]
#[command(after_help = "\
A topic is stale when no record came for so long and no group has members that read it, whether these commit or not; a
group when it has no members and its topics are gone, or nothing comes to them, or it was left behind. While one group
does not tell what it reads, no topic is called stale. Who reads without a group no cluster tells, nor when a group
committed last, nor when a topic was made that holds nothing: look before you delete.

Examples:
  logbus report stale --older-than 90d
  logbus report stale --script delete.sh         a script that would delete them, to be read first")]
pub struct Args {
    /// How long no record came to a topic
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = display::parse_duration)]
    older_than: Duration,
    /// Write a shell script that deletes what was found
    #[arg(long, value_name = "FILE")]
    script: Option<PathBuf>,
    #[command(flatten)]
    connect: Connect,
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
        let Report { stale: found, untold: silent } =
            self.connect.run(|cluster| async move { stale::stale(&cluster, older, now).await })?;
        let mut untold = PartialAnswer::default();
        silent.into_iter().for_each(|(subject, error)| untold.add(&subject, error));
        if let Some(path) = &self.script {
            std::fs::write(path, script(&found, &self.connect.words()?))
                .map_err(|e| CliError::file("write", path, &e))?;
            note!("wrote {}: read it before you run it", path.display());
        }
        let is_whole = untold.is_empty();
        if !found.is_empty() || !self.output.is_table() {
            let names = || found.iter().map(|one| one.name.clone()).collect();
            self.output.show("stale", &found, names, |_, style| table(&found, style))?;
        } else if is_whole {
            say("Everything is in use.\n")?;
        }
        if !is_whole {
            note!("no topic is called stale: not every group tells what it reads");
        }
        Ok(untold.end(true))
    }
}

const fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Topic => "topic",
        Kind::Group => "group",
    }
}

/// Why, and what speaks against it.
fn reason(one: &Stale, style: Style) -> String {
    let but = if one.compacted { "; but it is compacted: schemas, connectors and others keep state so" } else { "" };
    format!("{}{but}", why(&one.why, style))
}

fn why(why: &Why, style: Style) -> String {
    match why {
        Why::Idle => "no record came for long, nobody reads it".to_owned(),
        Why::NoRecords => "holds no record, nobody reads it".to_owned(),
        Why::TopicsGone => "no members, its topics are gone".to_owned(),
        Why::LeftBehind { lag } => format!("no members, {} records behind", style.count(*lag)),
        Why::NothingToRead => "no members, nothing comes to its topics".to_owned(),
        Why::Nothing => "no members, no offsets".to_owned(),
    }
}

fn table(found: &[Stale], style: Style) -> Table {
    let mut table = Table::new(&["KIND", "NAME", "LAST RECORD", ">SIZE", "WHY"]);
    let now = TimestampMs::now().0;
    for one in found {
        table.row([
            kind(one.kind).to_owned(),
            one.name.clone(),
            display::or_empty(one.last_record_ms, |ms| style.ago(ms, now)),
            display::or_empty(one.bytes, |bytes| style.size(bytes)),
            reason(one, style),
        ]);
    }
    table
}

/// The deletions as commands, each below its reason; `cluster` are the options that name it. What may well be in use is
/// left to the reader.
fn script(found: &[Stale], cluster: &str) -> String {
    let mut text = String::new();
    for one in found {
        let name = shell_quoted(&one.name);
        let mark = if one.compacted { "# " } else { "" };
        let arguments = if one.name.starts_with('-') {
            format!("{cluster} --yes -- {name}")
        } else {
            format!(" {name}{cluster} --yes")
        };
        text.push_str(&format!(
            "# {}\n{mark}logbus {}s delete{arguments}\n",
            reason(one, Style::Human),
            kind(one.kind)
        ));
    }
    // Control characters are quoted as $'\x0a', which not every sh reads.
    let shell = if text.contains("$'\\x") { "bash" } else { "sh" };
    format!("#!/bin/{shell}\nset -eu\n{text}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_script_says_why_and_quotes_names() {
        let group = Stale {
            kind: Kind::Group,
            name: "it's".into(),
            why: Why::Nothing,
            last_record_ms: None,
            bytes: None,
            compacted: false,
        };
        let topic =
            Stale { kind: Kind::Topic, name: "_schemas".into(), why: Why::Idle, compacted: true, ..group.clone() };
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
