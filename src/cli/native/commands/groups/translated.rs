//! The output about translated group offsets, for `backup restore` and `copy`.

use crate::actions::print_undo_file;
use crate::connection::block_on;
use crate::display;
use crate::error::{CliError, Exit};
use crate::table::Table;
use logbus_actions::journal::Journal;
use logbus_actions::record_undo_files;
use logbus_actions::{Context, Report, Undo};
use logbus_client::Cluster;
use logbus_model::{Warning, plural};
use logbus_ops::groups::translated::{GroupTranslation, TranslationState};

/// Returns a table after an empty line, with a row for each group or, if `wide` is set, for each offset.
pub(crate) fn render(groups: &[GroupTranslation], wide: bool) -> String {
    let per_offset = ["GROUP", "STATE", "TOPIC", ">P", ">SOURCE OFFSET", ">NEW OFFSET"];
    let mut table = Table::new(if wide { &per_offset } else { &["GROUP", "STATE", ">PARTITIONS"] });
    for group in groups {
        let state = match group.state {
            TranslationState::Planned => "to commit",
            TranslationState::Committed => "committed",
            TranslationState::Unchanged => "unchanged",
            TranslationState::Skipped => "skipped",
        };
        let start = || [group.group.clone(), state.to_owned()].into_iter();
        if !wide {
            table.row(start().chain([group.offsets.len().to_string()]));
            continue;
        }
        for each in &group.offsets {
            let offsets = [each.source_offset, each.offset].map(display::grouped);
            table.row(start().chain([each.topic.clone(), each.partition.to_string()]).chain(offsets));
        }
    }
    if table.is_empty() { String::new() } else { format!("\n{}", table.render()) }
}

/// Records the commits for `logbus undo`, and reports the groups that were not moved. Returns [`Exit::Partly`] if a
/// group was skipped.
pub(crate) fn report_problems(destination: &Cluster, groups: &[GroupTranslation]) -> Result<Exit, CliError> {
    let files = Vec::from_iter(groups.iter().filter_map(|group| group.undo_file.clone()));
    let context = Context { journal: Journal::of_user(), ..Context::new(destination.clone()) };
    let mut report = Report { has_changes: !files.is_empty(), ..Report::default() };
    let title = format!("commit the translated offsets of {}", plural(files.len(), "group"));
    block_on(record_undo_files(&context, title, &files, &mut report))?;
    crate::note::warnings(&report.warnings);
    let undos = Vec::from_iter(files.into_iter().map(Undo::Offsets));
    if let Some(hint) = report.undo_hint() {
        note!("{hint}");
        undos.iter().for_each(print_undo_file);
    } else {
        undos.iter().filter_map(Undo::hint).for_each(|hint| note!("{hint}"));
    }
    for group in groups {
        if let count @ 1.. = group.ahead().count() {
            let name = &group.group;
            let partitions = plural(count, "partition");
            let text = format!("group {name} already has later offsets in {partitions}, and keeps them");
            crate::note::warning(&Warning::observation(text));
        }
    }
    let reason = |group: &GroupTranslation| Some(format!("{}: {}", group.group, group.reason.as_ref()?));
    let skipped: Vec<String> = groups.iter().filter_map(reason).collect();
    if skipped.is_empty() {
        return Ok(Exit::Done);
    }
    CliError::failed(format!("cannot set the offsets of {}", plural(skipped.len(), "group")))
        .with_details(skipped)
        .with_hint(
            "remove each cause, such as consumers in the destination or a missing ACL, then run the same command again",
        )
        .print();
    Ok(Exit::Partly)
}
