//! Warnings about checks that the client could not make. This crate does not print, so the program supplies a handler.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use parking_lot::Mutex;

static HANDLER: OnceLock<fn(&str)> = OnceLock::new();

/// Sets the function that receives the warnings of all clients in this process. Only the first call has an effect.
pub fn set_warning_handler(handler: fn(&str)) {
    let _ = HANDLER.set(handler);
}

/// Passes a message to the handler, unless it has received that message before.
pub(crate) fn warn_once(message: &str) {
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let Some(handler) = HANDLER.get() else { return };
    let is_new = REPORTED.lock().insert(message.to_owned());
    if is_new {
        handler(message);
    }
}
