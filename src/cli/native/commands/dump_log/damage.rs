//! Reports damage on stderr, whatever the output format, and derives the exit code from it.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;

use crate::error::Exit;
use logbus_cli_common::terminal::line_for_err;
use logbus_log::check::{Problem, ProblemKind, Unverified};
use logbus_model::{SuggestedCommand, plural};

/// The problems of one run, and its exit code.
#[derive(Default)]
pub(super) struct Damage {
    /// Whether a path could not be read at all.
    pub(super) has_failed: bool,
    pub(super) has_problems: bool,
    /// The number of replicas in which something could not be verified.
    unverified: BTreeMap<Unverified, usize>,
}

impl Damage {
    pub(super) const fn exit(&self) -> Exit {
        match (self.has_failed, self.has_problems) {
            (true, _) => Exit::Failed,
            (false, true) => Exit::Partly,
            (false, false) => Exit::Done,
        }
    }

    /// Prints problems, with one hint for each run of them that has the same remedy. `has_records` is set if the command
    /// has printed the intact records.
    pub(super) fn report<'a>(
        &mut self,
        problems: impl IntoIterator<Item = &'a Problem>,
        has_records: bool,
        out: &mut dyn Write,
        err: &mut dyn Write,
    ) -> io::Result<()> {
        let problems: Vec<&Problem> = problems.into_iter().collect();
        self.has_problems |= !problems.is_empty();
        self.has_failed |= problems.iter().any(|problem| problem.kind == ProblemKind::Unreadable);

        for run in problems.chunk_by(|a, b| remedy(a) == remedy(b) && a.file.parent() == b.file.parent()) {
            // On a terminal, the errors follow the output that they refer to.
            out.flush()?;
            for problem in run {
                writeln!(err, "error: {}", line_for_err(&problem.to_string()))?;
            }
            writeln!(err, "hint: {}", line_for_err(&hint(run[0], has_records)))?;
        }
        Ok(())
    }

    pub(super) fn add_unverified(&mut self, unverified: impl IntoIterator<Item = Unverified>) {
        for what in unverified {
            *self.unverified.entry(what).or_default() += 1;
        }
    }

    /// Prints what a check of `replicas` directories did not examine.
    pub(super) fn print_limits(&mut self, replicas: usize, are_compared: bool, err: &mut dyn Write) -> io::Result<()> {
        writeln!(err, "note: not examined:")?;
        for (what, count) in std::mem::take(&mut self.unverified) {
            let scope = if replicas > 1 { format!(" ({})", plural(count, "replica")) } else { String::new() };
            writeln!(err, "  {}{scope}", what.explanation())?;
        }

        writeln!(err, "  the records inside valid batches; --deep-iteration decodes them")?;
        if !are_compared {
            writeln!(err, "  whether the topic ID and the records match other replicas; see --compare")?;
        }
        Ok(())
    }
}

#[derive(PartialEq, Eq)]
enum Remedy {
    FixAccess,
    ReplaceRecords,
    RebuildIndexes,
    RemoveSnapshot,
    CompareEpochs,
    RebuildEpochs,
    ReplaceFile,
    FindReplica,
    FinishCompaction,
}

fn remedy(problem: &Problem) -> Remedy {
    match problem.kind {
        ProblemKind::Unreadable => Remedy::FixAccess,
        ProblemKind::MissingIndex | ProblemKind::WrongIndex => Remedy::RebuildIndexes,
        ProblemKind::WrongSnapshot => Remedy::RemoveSnapshot,
        ProblemKind::WrongEpoch => Remedy::CompareEpochs,
        ProblemKind::CorruptEpochs => Remedy::RebuildEpochs,
        ProblemKind::MissingReplica => Remedy::FindReplica,
        ProblemKind::UnfinishedCompaction => Remedy::FinishCompaction,
        _ if problem.is_in_log() => Remedy::ReplaceRecords,
        _ => Remedy::ReplaceFile,
    }
}

fn hint(problem: &Problem, has_records: bool) -> String {
    const RUNBOOK: &str = "docs/runbooks/corrupt-partition.md";
    let dump = |path: &Path| SuggestedCommand::new("dump-log").arg(path.display());
    let dir = problem.file.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));

    match remedy(problem) {
        Remedy::FixAccess => {
            "run the command as the broker's user, and check the kernel's log for disk errors".to_owned()
        }
        Remedy::ReplaceRecords if has_records => {
            format!("the intact records were printed; {RUNBOOK} has the next steps")
        }
        Remedy::ReplaceRecords => {
            let around = dump(&problem.file).flag("--print-data-log");
            let around = around.option("--from-offset", problem.offset.0.saturating_sub(10).max(0));
            format!("`{around}` prints the records around it; {RUNBOOK} has the next steps")
        }
        Remedy::RebuildIndexes => format!("stop the broker, and run `{}`", dump(dir).flag("--rebuild-indexes")),
        Remedy::RemoveSnapshot => {
            "stop the broker, and move the snapshot out of the directory; the broker replays the log instead".to_owned()
        }
        Remedy::CompareEpochs => {
            format!("no checksum shows which of the two is right; replace the replica ({RUNBOOK})")
        }
        Remedy::RebuildEpochs => {
            "no record is affected; a logbus broker rebuilds this file from the batches at its next start".to_owned()
        }
        Remedy::FindReplica => {
            "put the directory back before the broker starts, or let it copy another replica".to_owned()
        }
        Remedy::FinishCompaction => "start the broker and stop it again, which finishes the compaction".to_owned(),
        Remedy::ReplaceFile => format!("{RUNBOOK} says how to replace the file"),
    }
}
