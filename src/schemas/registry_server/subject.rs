//! Subject names and contexts.
//!
//! A qualified name is `:.context:name`, or just `name` in the default context. A scope is the thing that a config or a
//! mode applies to: a qualified name, or a context's prefix alone. The empty scope is thus the default context.

use crate::error::{Code, Result};

/// The name of the default context.
pub(crate) const DEFAULT_CONTEXT: &str = ".";
/// The scope whose config and mode apply to all contexts.
pub(crate) const ALL_CONTEXTS_SCOPE: &str = ":.__GLOBAL:";
/// The prefix that matches every context in a search.
pub(crate) const ANY_CONTEXT: &str = ":*:";
/// Maximum length of a new subject's qualified name.
const MAX_NAME_BYTES: usize = 1024;

/// Splits a qualified name into its context and the name within it.
pub(crate) fn split(subject: &str) -> (&str, &str) {
    match subject.strip_prefix(':').filter(|rest| rest.starts_with('.')) {
        Some(rest) => rest.split_once(':').unwrap_or((rest, "")),
        None => (DEFAULT_CONTEXT, subject),
    }
}

/// Returns the context of a qualified name.
pub(crate) fn context_of(subject: &str) -> &str {
    split(subject).0
}

/// Returns the qualified form of a name. A name that has its own context keeps it.
pub(crate) fn qualify(context: &str, subject: &str) -> String {
    let (context, name) = if subject.starts_with(":.") { split(subject) } else { (context, subject) };
    if context == DEFAULT_CONTEXT { name.to_owned() } else { format!(":{context}:{name}") }
}

/// Returns the scopes whose settings apply to a scope, the most specific first.
pub(crate) fn scopes(scope: &str) -> [String; 3] {
    [scope.to_owned(), qualify(context_of(scope), ""), ALL_CONTEXTS_SCOPE.to_owned()]
}

/// Returns whether a scope is this subject, or a context that contains it.
pub(crate) fn is_in_scope(subject: &str, scope: &str) -> bool {
    subject == scope || scope == ALL_CONTEXTS_SCOPE || split(scope) == (context_of(subject), "")
}

/// Returns whether a subject matches the `subjectPrefix` parameter.
pub(crate) fn has_prefix(subject: &str, prefix: &str) -> bool {
    let (context, name) = split(subject);
    match prefix.strip_prefix(ANY_CONTEXT) {
        Some(start) => name.starts_with(start),
        None => context == context_of(prefix) && name.starts_with(split(prefix).1),
    }
}

/// Describes a scope for a message.
pub(crate) fn describe(scope: &str) -> String {
    match split(scope) {
        (DEFAULT_CONTEXT, "") => "The registry".to_owned(),
        (context, "") => format!("Context '{context}'"),
        _ => format!("Subject '{scope}'"),
    }
}

/// Validates a scope that is about to get a config or a mode.
pub(crate) fn validate_scope(scope: &str) -> Result<()> {
    let name = split(scope).1;
    let reason = if scope.len() > MAX_NAME_BYTES {
        return Err(Code::InvalidSubject.error(format!("The subject name is longer than {MAX_NAME_BYTES} bytes")));
    } else if scope.chars().any(char::is_control) {
        "it contains a control character"
    } else if name.starts_with(ANY_CONTEXT) || name.starts_with(":.") {
        "it must be NAME or :.CONTEXT:NAME"
    } else if matches!(name, "__GLOBAL" | "__EMPTY") {
        "it is reserved"
    } else {
        return Ok(());
    };
    Err(Code::InvalidSubject.error(format!("The subject name '{}' is invalid: {reason}", scope.escape_debug())))
}

/// Validates a subject that is about to get a schema.
pub(crate) fn validate(subject: &str) -> Result<()> {
    validate_scope(subject)?;
    if split(subject).1.is_empty() || subject.starts_with(ALL_CONTEXTS_SCOPE) {
        let message = format!("'{subject}' cannot have schemas; use a subject such as NAME or :.CONTEXT:NAME");
        return Err(Code::InvalidSubject.error(message));
    }
    Ok(())
}
