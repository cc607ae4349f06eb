//! Warnings about checks that the client could not make, and notices. This crate does not print, so the program supplies a handler.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use parking_lot::Mutex;

use logbus_model::Warning;

static HANDLER: OnceLock<fn(&Warning)> = OnceLock::new();
static NOTICE_HANDLER: OnceLock<fn(&str)> = OnceLock::new();

/// Sets the function that receives the warnings of all clients in this process. Only the first call has an effect.
pub fn set_warning_handler(handler: fn(&Warning)) {
    let _ = HANDLER.set(handler);
}

/// Like [`set_warning_handler`], for the notice that names a cluster before it is changed.
pub fn set_notice_handler(handler: fn(&str)) {
    let _ = NOTICE_HANDLER.set(handler);
}

/// Passes a warning to its handler, unless that has received it before.
pub fn warn_once(warning: &Warning) {
    if let Some(handler) = HANDLER.get().filter(|_| is_new(&warning.text)) {
        handler(warning);
    }
}

/// Like [`warn_once`], for a notice.
pub(crate) fn notify_once(message: &str) {
    if let Some(handler) = NOTICE_HANDLER.get().filter(|_| is_new(message)) {
        handler(message);
    }
}

fn is_new(message: &str) -> bool {
    static REPORTED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let mut reported = REPORTED.lock();
    !reported.contains(message) && reported.insert(message.to_owned())
}
