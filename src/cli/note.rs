//! Words for the person at the terminal, on stderr. Nobody may be reading them any more: that is no reason to fail, as
//! the standard macro would, with another exit code than the command's.

use std::collections::BTreeSet;
use std::fmt::Arguments;
use std::io::Write as _;

use parking_lot::Mutex;

use logbus_cli_common::terminal;
use logbus_client::Properties;

/// Writes a line to stderr, and does not mind when nobody reads it.
macro_rules! note {
    ($($words:tt)*) => { $crate::note::line(format_args!($($words)*)) };
}

/// Writes a line; see the module.
pub fn line(words: Arguments<'_>) {
    let words = format!("{words}\n");
    let words = terminal::for_err(&words);
    if !super::watch::keep_note(&words) {
        let _ = std::io::stderr().write_all(words.as_bytes());
    }
}

/// Warns of client settings that will not do what was meant, once each: a command may read its file several times.
pub fn remarks(place: &str, properties: &Properties) {
    static TOLD: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    for remark in properties.remarks() {
        let remark = format!("warning: {place}: {remark}");
        if TOLD.lock().insert(remark.clone()) {
            note!("{remark}");
        }
    }
}
