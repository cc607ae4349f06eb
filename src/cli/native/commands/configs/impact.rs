//! Shows the effects of config changes, for `configs`, `topics`, `plan` and `apply`.

use crate::error::CliError;
use crate::output::{Output, print_out};
use logbus_actions::configs::impact::{min_isr_warning, removal_warning};
use logbus_model::Warning;
use logbus_ops::configs::impact::Impact;

/// Prints the warnings of an impact. In a table preview, the records at risk are part of the result and go to stdout.
pub(crate) fn warn(impact: &Impact, output: &Output, is_preview: bool) -> Result<(), CliError> {
    match removal_warning(impact).map(|warning| warning.line()) {
        Some(text) if is_preview && output.is_table() && !output.is_arranged() => print_out(&format!("{text}\n"))?,
        Some(text) => note!("{text}"),
        None => {}
    }

    let effects = impact.notes.iter().map(Warning::effect).chain(min_isr_warning(&impact.min_isr));
    effects.chain(impact.no_effect.iter().map(Warning::unused)).for_each(|warning| crate::note::warning(&warning));
    Ok(())
}
