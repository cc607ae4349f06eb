//! The `REGEXP` operator. Compiling and matching cannot be interrupted, so a statement's limits bound each call.

use std::borrow::Cow;
use std::sync::Arc;

use parking_lot::Mutex;
use regex_automata::Input;
use regex_automata::meta::{Cache, Regex};
use regex_automata::nfa::thompson::WhichCaptures;
use regex_syntax::ParserBuilder;
use regex_syntax::hir::{Hir, HirKind};
use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use rusqlite::types::ValueRef;

use crate::execution::Execution;
use crate::memory::Reservation;
use crate::slow_functions::MAX_WORK;
use crate::{Limits, Result, SqlError};

/// Maximum size of a pattern, for statements with limits. Parsing can take 3 kB for each byte.
const MAX_PATTERN_BYTES: usize = 4 << 10;

pub(crate) fn register(
    connection: &Connection,
    flags: FunctionFlags,
    execution: Arc<Execution>,
) -> rusqlite::Result<()> {
    connection.create_scalar_function("regexp", 2, flags, move |context| {
        let (Some(source), Some(subject)) = (text(context.get_raw(0)), text(context.get_raw(1))) else {
            return Ok(None);
        };
        let abort = |error| execution.abort(error);
        execution.check().map_err(abort)?;
        let pattern = match context.get_aux::<Mutex<Pattern>>(0)? {
            Some(pattern) => pattern,
            None => {
                context.set_aux(0, Mutex::new(Pattern::compile(&source, execution.engine.limits).map_err(abort)?))?
            }
        };
        pattern.lock().is_match(&subject).map(Some).map_err(abort)
    })
}

fn text(value: ValueRef<'_>) -> Option<Cow<'_, [u8]>> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(number) => Some(number.to_string().into_bytes().into()),
        ValueRef::Real(number) => Some(format!("{number:?}").into_bytes().into()),
        ValueRef::Text(bytes) | ValueRef::Blob(bytes) => Some(bytes.into()),
    }
}

struct Pattern {
    regex: Regex,
    cache: Cache,
    /// The size of the longest text to match, if the statement has limits.
    max_text_bytes: Option<usize>,
    memory: Reservation,
}

impl Pattern {
    fn compile(source: &[u8], limits: Option<Limits>) -> Result<Pattern> {
        if limits.is_some() && source.len() > MAX_PATTERN_BYTES {
            return Err(SqlError::LimitExceeded(format!(
                "a REGEXP pattern is longer than {} KiB",
                MAX_PATTERN_BYTES >> 10
            )));
        }
        let invalid = |message| SqlError::Invalid { message, hint: None };
        let source = str::from_utf8(source).map_err(|_| invalid("a REGEXP pattern is not UTF-8".to_owned()))?;
        let parsed =
            ParserBuilder::new().utf8(false).build().parse(source).map_err(|error| invalid(error.to_string()))?;
        // With capture groups, a search would need memory for each group in each state.
        let config = Regex::config().utf8_empty(false).which_captures(WhichCaptures::Implicit);
        let regex = Regex::builder().configure(config).build_from_hir(&parsed).map_err(|_| {
            SqlError::invalid(
                "a REGEXP pattern is too large to compile",
                "use lower repetition counts, or ASCII classes such as [a-z]",
            )
        })?;
        let max_text_bytes = limits.map(|_| MAX_WORK / expanded_length(&parsed).max(1));
        Ok(Pattern { cache: regex.create_cache(), regex, max_text_bytes, memory: Reservation::new(limits) })
    }

    fn is_match(&mut self, text: &[u8]) -> Result<bool> {
        if self.max_text_bytes.is_some_and(|max| text.len() > max) {
            return Err(SqlError::LimitExceeded("the arguments of REGEXP are too large".to_owned()));
        }
        let found = self.regex.search_half_with(&mut self.cache, &Input::new(text).earliest(true));
        if self.max_text_bytes.is_some() {
            self.memory.grow_to(self.regex.memory_usage() + self.cache.memory_usage())?;
        }
        Ok(found.is_some())
    }
}

/// Returns the length of a pattern with its repetitions written out, which bounds the work for each byte of text.
fn expanded_length(pattern: &Hir) -> usize {
    match pattern.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(repeat) => {
            expanded_length(&repeat.sub).saturating_mul(repeat.max.unwrap_or(repeat.min).max(1) as usize)
        }
        other => other.subs().iter().map(expanded_length).fold(1, usize::saturating_add),
    }
}
