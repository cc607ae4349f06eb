//! Reports how far `consume` got and what it left out, and derives the exit code.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use super::Args;
use super::ends::Ends;
use super::polling::Ending;
use super::positions::list_offsets;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use logbus_cli_common::commits;
use logbus_cli_common::interrupt::Interrupt;
use logbus_client::At;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{SuggestedCommand, plural};
use logbus_record_io::consume::Totals;
use logbus_record_io::consume::format::Formatter;
use logbus_records::{Decoder, Query};
use logbus_transfer::bounded::Omission;

/// What a read has done, also if it has failed.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) totals: Totals,
    pub(super) ends: Ends,
    /// Whether the read would have ended by itself.
    pub(super) is_bounded: bool,
    /// The partitions that have not reached their end.
    pub(super) unfinished: Vec<At>,
    pub(super) finished_by_others: BTreeSet<At>,
    /// The number of offsets in each partition that were deleted before they were read.
    deleted: BTreeMap<At, u64>,
    pub(super) shortfalls: Vec<Shortfall>,
    /// The group that the read has joined.
    pub(super) group: Option<String>,
    pub(super) commits: Option<commits::Outcome>,
    pub(super) committed: Vec<(At, i64)>,
    /// The command that reverts the commits.
    pub(super) undo: Option<SuggestedCommand>,
    /// Keeps listening until the command ends, so that a second signal can still end it.
    pub(super) interrupt: Option<Interrupt>,
}

impl Outcome {
    /// Counts the deleted offsets that are before the partition's end.
    pub(super) fn add_deleted(&mut self, at: At, offsets: Range<i64>) {
        let end = self.ends.offsets.get(&at).map_or(offsets.end, |end| offsets.end.min(*end));
        *self.deleted.entry(at).or_default() += (end - offsets.start).max(0).unsigned_abs();
    }

    /// Prints what was read, and where the group continues after a failure.
    pub(super) fn print_summary(&self, query: &Query, is_ok: bool, elapsed: Duration) {
        let totals = &self.totals;
        let count = display::grouped(totals.records as i64);
        let elapsed = display::duration(elapsed);
        if !is_ok && totals.records == 0 {
            // The command has failed before it printed anything.
        } else if query.is_empty() {
            note!("read {} ({}) in {elapsed}", plural(count, "record"), display::size(totals.bytes as i64));
        } else {
            note!("found {count} of {} in {elapsed}", plural(display::grouped(totals.scanned as i64), "record"));
        }

        if !is_ok && let Some(position) = self.group_position() {
            note!("note: {position}");
        }
    }

    /// Reports what the read left out or could not decode, and returns the exit code.
    pub(super) fn report(
        self,
        args: &Args,
        ending: Ending,
        query: &Query,
        decoder: &Decoder,
    ) -> Result<Exit, CliError> {
        let mut reporter = Reporter::new(&Output::default());
        Omission::deleted(&self.deleted).iter().for_each(|omission| reporter.add(omission.shortfall()));
        self.shortfalls.iter().for_each(|shortfall| reporter.add(shortfall.clone()));
        self.report_decoding(&mut reporter, args, query, decoder)?;

        // `| head` is no error, so it gets a note. But the exit code says that a bounded read is not whole.
        if ending == Ending::Closed || self.commits == Some(commits::Outcome::Closed) && ending != Ending::Interrupted {
            if let Some(position) = self.group_position() {
                note!("note: the output was closed, so {position}");
            } else if self.is_bounded && !args.quiet {
                note!("note: the output was closed before the end of the read");
            }
            return Ok(reporter.finish()?.or(if self.is_bounded { Exit::Partly } else { Exit::Done }));
        }

        if args.max_messages.is_none_or(|max| self.totals.records < max) {
            self.ends.report(&mut reporter);
        }
        if !self.finished_by_others.is_empty() && !args.quiet {
            note!("note: other members of the group have read {}", list_partitions(self.finished_by_others.iter()));
        }

        match self.early_end(ending).or_else(|| self.missing_commit()) {
            Some(shortfall) if self.is_bounded => reporter.add(shortfall),
            Some(shortfall) if !args.quiet => note!("note: {}", shortfall.fact),
            _ => {}
        }
        reporter.finish()
    }

    fn report_decoding(
        &self,
        reporter: &mut Reporter,
        args: &Args,
        query: &Query,
        decoder: &Decoder,
    ) -> Result<(), CliError> {
        let hint = if query.fields.is_empty() {
            "read a record with -f json and without --key to see its key"
        } else {
            "read a record without --field to see its fields and their values"
        };
        query.unusable_fields().into_iter().for_each(|fact| reporter.add(Shortfall::new(Part::Records, fact, hint)));

        if self.totals.unsearchable > 0 {
            reporter.add(Omission::Uncompared(args.topics.join(", "), Some(self.totals.unsearchable)).shortfall());
            return Ok(());
        }

        // JSON has the bytes and the error of such a record. Without a schema or a format, bytes are what is expected.
        if decoder.failures() > 0
            && args.format != Formatter::Json
            && (decoder.has_schemas() || decoder.has_formats() || args.decoding.registry_url(&args.connect)?.is_some())
        {
            let count = display::grouped(decoder.failures() as i64);
            let fact = format!("{count} of the keys and values could not be decoded, and were printed as bytes");
            reporter.add(Shortfall::new(
                Part::Records,
                fact,
                "`-f json` shows their offsets, and --raw decodes nothing",
            ));
        }
        Ok(())
    }

    /// Describes an end that has left records of a bounded read unread.
    fn early_end(&self, ending: Ending) -> Option<Shortfall> {
        let records = plural(display::grouped(self.totals.records as i64), "record");
        let unfinished = list_partitions(self.unfinished.iter());
        let (fact, hint) = match ending {
            Ending::Interrupted if self.is_bounded => {
                let hint = self.group_position().unwrap_or_else(|| "run it again for all records".to_owned());
                (format!("the read was interrupted after {records}, before its end"), hint)
            }
            Ending::Idle if !self.unfinished.is_empty() => (
                format!("--idle has ended the read after {records}, before the end of {unfinished}"),
                "`--until end` reads the records that exist now".to_owned(),
            ),
            Ending::LeftToOthers => {
                let lag = SuggestedCommand::new("lag").arg(self.group.as_deref().unwrap_or_default());
                (
                    format!("other members of the group have {unfinished}, and have not committed up to the end"),
                    format!("`{lag}` shows their progress, and a longer --timeout waits for it"),
                )
            }
            _ => return None,
        };
        Some(Shortfall::new(Part::Records, fact, hint))
    }

    fn missing_commit(&self) -> Option<Shortfall> {
        let cause = match self.commits? {
            commits::Outcome::Committed => return None,
            commits::Outcome::Closed | commits::Outcome::Unread => "the reader of the output has not taken them",
            commits::Outcome::Prevented => "a rebalance or an outage has prevented that",
        };
        let fact = format!("the last records are not committed and will be read again, because {cause}");
        Some(Shortfall::new(Part::Groups, fact, self.group_position().unwrap_or_default()))
    }

    fn group_position(&self) -> Option<String> {
        let group = self.group.as_ref().filter(|_| !self.committed.is_empty())?;
        Some(format!("group {group} continues with {}", list_offsets(&self.committed)))
    }
}

fn list_partitions<'a>(partitions: impl Iterator<Item = &'a At>) -> String {
    logbus_actions::list(partitions.map(|(topic, partition)| format!("{topic}-{partition}")))
}
