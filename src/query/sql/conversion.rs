//! The conversions that make two values comparable, or a value fit for arithmetic.
//!
//! SQLite sorts every number before any text, and reads text that is not a number as 0. So `typing` converts each
//! operand whose type depends on the records. A conversion is exact, or it fails, or it marks the result as partial.

use std::borrow::Cow;
use std::ops::Range;

use foldhash::{HashMap, HashSet};
use parking_lot::Mutex;

use crate::execution::Execution;
use crate::{Result, SqlError, Value, number, time};
use logbus_model::Warning;

/// Maximum number of characters of a value in a message.
const MAX_QUOTED_CHARS: usize = 40;
/// The most digits that a program prints for a double.
const MAX_DOUBLE_DIGITS: usize = 17;
/// The digits of the milliseconds from 2001 to 2286. Other text may be a year, a date without dashes, or seconds.
const MILLISECOND_DIGITS: usize = 13;
/// The numbers that are the seconds of a time from 1973 to 2286. As milliseconds, they would end in April 1970.
const SECONDS: Range<f64> = 1e8..1e10;
/// The numbers that may be a date, as days since 1970 or as in 20261122.
const DAYS: Range<f64> = 1e4..SECONDS.start;
/// The milliseconds of 10000-01-02, which is after 9999-12-31 in every time zone. As microseconds, they are in 1978.
const MAX_MILLISECONDS: f64 = 253_402_387_200_000.0;
/// The last Julian day that SQLite's date functions accept.
const MAX_JULIAN_DAY: f64 = 5_373_484.5;
const NAME_FORMAT: &str = "if it is a binary number, name its format with --key-format or --value-format";

/// A conversion. NULL always stays NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Conversion {
    /// To a number.
    Number,
    /// To a number for a test of equality. Other text stays unchanged, with a warning.
    NumberOrText,
    /// Like `NumberOrText`, and also reads `true` and `false`.
    Boolean,
    /// To a number that is true unless it is 0. It reads `true` and `false`, and refuses other words.
    Condition,
    /// To one of SQLite's numbers. It reports a loss of digits.
    Arithmetic,
    /// Like `Arithmetic`, for an operation that needs the last digits of an integer.
    IntegerArithmetic,
    /// To milliseconds, with their fraction.
    Time,
    /// Like `Time`, for a value whose unit nothing declares. It refuses a number whose size shows another unit.
    UndeclaredTime,
    /// Checks a number of milliseconds that may be small, as a duration is. It refuses only one that is too large.
    TimeOrDuration,
    /// Checks a number that is compared with a time in seconds.
    Seconds,
    /// To whole milliseconds.
    Milliseconds,
    /// Like `Milliseconds`, and reports a date, whose differences are expected in days.
    Difference,
    /// Like `Time`, but other text stays unchanged.
    TimeOrText,
    /// To text.
    Text,
    /// Like `Text`, for a test of equality with digits. It reports what may be a binary number.
    Digits,
    /// Like `Text`, and a time gets its [`time::canonical`] text.
    TimeText,
    /// Like `TimeText`, for a test of equality with a time. It reports a number.
    EqualTime,
    /// Like `TimeText`, for a sort. It reports anything else.
    SortedTime,
    /// Like `SortedTime`, for `<` and `>`. It refuses a number, and turns a word into NULL.
    ComparedTime,
    /// To a number, only if the text is how that number is printed.
    Group,
    /// Fails if the values with this label include both numbers and text. Times become canonical.
    Uniform,
    /// Prepares a numeric column for a join with another: SQLite itself converts the text that it can.
    JoinedWithNumber,
    /// Prepares a numeric column for a join with a text column.
    JoinedWithText,
    /// Checks a text column that is joined with a numeric column.
    TextInJoin,
    /// Checks the operand of a cast to INTEGER.
    Cast,
    /// Reads the names of NaN and the infinities, which a cast would turn into 0.
    CastToReal,
    /// Checks the argument of a date function, and spells a time so that SQLite can read it.
    DateArgument,
}

/// The state of a statement's conversions.
#[derive(Default)]
pub struct ConversionState {
    /// The labels that each problem was reported for.
    reported: Mutex<HashMap<(&'static str, bool), HashSet<String>>>,
    /// For each label of [`Conversion::Uniform`], whether its first value was a number.
    is_number: Mutex<HashMap<String, bool>>,
}

impl Conversion {
    /// The conversions by their number in SQL.
    pub(crate) const ALL: [Conversion; 27] = {
        use Conversion::*;
        [
            Number,
            NumberOrText,
            Boolean,
            Condition,
            Arithmetic,
            IntegerArithmetic,
            Time,
            UndeclaredTime,
            TimeOrDuration,
            Seconds,
            Milliseconds,
            Difference,
            TimeOrText,
            Text,
            Digits,
            TimeText,
            EqualTime,
            SortedTime,
            ComparedTime,
            Group,
            Uniform,
            JoinedWithNumber,
            JoinedWithText,
            TextInJoin,
            Cast,
            CastToReal,
            DateArgument,
        ]
    };

    /// Converts a value, or returns `None` if it stays unchanged. `label` gives the user's expression, for messages.
    pub(crate) fn apply<'l>(
        self,
        value: &Value<'_>,
        label: &dyn Fn() -> Cow<'l, str>,
        execution: &Execution,
    ) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        let site = Site { conversion: self, value, label, execution };
        match (self, value) {
            (_, Value::Null) => Ok(None),
            (Text, _) => Ok(as_text(value)),
            (Digits, _) => Ok(site.of_digits()),
            (TimeText | EqualTime | SortedTime | ComparedTime, _) => {
                canonical_time(value).map_or_else(|| site.of_no_time(), |time| Ok(Some(time)))
            }
            (Uniform, _) => site.check_uniform().map(|()| canonical_time(value)),
            (Cast | CastToReal, Value::Text(text)) if is_not_finite(text) => Ok(text.parse().ok().map(Value::Real)),
            (Cast | CastToReal, Value::Text(text)) if number::parse(text).is_none() => {
                let hint = "write to_number({}), which is NULL for other text";
                site.doubt("which is not a number, so the cast reads only its leading digits", hint);
                Ok(None)
            }
            (CastToReal, _) => Ok(None),
            (Milliseconds | Difference, Value::Real(ms)) => Ok(Some(Value::Integer(*ms as i64))),
            (UndeclaredTime, _) => {
                let time = Time.apply(value, label, execution)?;
                // Text has passed the stricter check of its digits.
                if !matches!(value, Value::Text(_)) {
                    site.check_milliseconds()?;
                }
                Ok(time)
            }
            (TimeOrDuration, _) if size(value).is_some_and(|size| size >= MAX_MILLISECONDS) => {
                site.check_milliseconds().map(|()| None)
            }
            (Seconds, _) if size(value).is_some_and(|size| size >= MAX_MILLISECONDS / 1000.0) => Err(site.fail(
                "which is too large for a time in seconds, but is compared with one",
                "compare it with ago('1h') or epoch_ms(…), which are in milliseconds",
            )),
            (DateArgument, _) if size(value).is_some_and(|size| size > MAX_JULIAN_DAY) => Err(site.fail(
                "but a date function reads a number as a Julian day",
                "write iso_time({}) for milliseconds, or add the modifier 'unixepoch' for seconds",
            )),
            (DateArgument, Value::Text(text)) => Ok(time::for_sqlite(text).map(|time| Value::Text(time.into()))),
            (DateArgument | TimeOrDuration | Seconds, _) | (_, Value::Integer(_) | Value::Real(_)) => Ok(None),
            (Group | TimeOrText | JoinedWithNumber | Cast, Value::Blob(_)) => Ok(None),
            (_, Value::Blob(_)) => site.of_other(),
            (_, Value::Exact(text) | Value::Text(text)) => site.of_text(text),
        }
    }
}

/// Fails if the size of a number shows that it is not the milliseconds that `tumble` needs.
pub(crate) fn check_event_time(value: &Value<'_>, column: &str, execution: &Execution) -> Result<()> {
    let site = Site { conversion: Conversion::UndeclaredTime, value, label: &|| column.into(), execution };
    site.check_unit(|_| {
        "tumble needs milliseconds or ISO 8601; GROUP BY an expression of {} instead, \
         or convert it to another topic with INSERT"
    })
}

/// Returns the size of a number, or of one in text. The extremes of a 64-bit integer mean "never" in any unit.
fn size(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Integer(i64::MIN | i64::MAX) | Value::Null | Value::Blob(_) => None,
        Value::Integer(number) => Some(*number as f64),
        Value::Real(number) => Some(*number).filter(|number| number.is_finite()),
        Value::Exact(digits) => digits.parse().ok(),
        Value::Text(text) => size(&number::parse(text)?),
    }
}

fn as_text(value: &Value<'_>) -> Option<Value<'static>> {
    number::text(value).map(|text| Value::Text(text.into()))
}

fn canonical_time(value: &Value<'_>) -> Option<Value<'static>> {
    let Value::Text(text) = value else { return None };
    time::parse(text).map(|time| Value::Text(time::canonical(time).into()))
}

/// JSON has no such numbers, so they are decoded to strings. SQLite turns NaN into NULL.
fn is_not_finite(text: &str) -> bool {
    matches!(text, "NaN" | "Infinity" | "-Infinity")
}

/// One application of a conversion.
struct Site<'a, 'l> {
    conversion: Conversion,
    value: &'a Value<'a>,
    label: &'a dyn Fn() -> Cow<'l, str>,
    execution: &'a Execution,
}

impl Site<'_, '_> {
    fn check_milliseconds(&self) -> Result<()> {
        self.check_unit(|hint| hint)
    }

    /// Checks a number that is used as milliseconds. `hint` can replace the advice for an expression.
    fn check_unit(&self, hint: fn(&'static str) -> &'static str) -> Result<()> {
        match size(self.value) {
            Some(size) if size.abs() >= MAX_MILLISECONDS => Err(self.fail(
                "which is too large for a time in milliseconds",
                hint("write {} / 1000 for microseconds, or {} / 1000000 for nanoseconds"),
            )),
            Some(size) if SECONDS.contains(&size) => Err(self.fail(
                "which looks like seconds, but is used as a time in milliseconds",
                hint("write {} * 1000 for seconds, or epoch_ms({}) if it is milliseconds"),
            )),
            Some(size) if DAYS.contains(&size) => {
                let advice = hint("write {} * 86400000 for days, or epoch_ms({}) if it is milliseconds");
                self.doubt("which is read as milliseconds, and thus as a time in January 1970", advice);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn of_digits(&self) -> Option<Value<'static>> {
        let binary = match self.value {
            Value::Text(text) if text.contains(|c: char| c < ' ' && !c.is_whitespace()) => text.as_bytes(),
            Value::Blob(bytes) => bytes,
            _ => &[],
        };
        if matches!(binary.len(), 2 | 4 | 8) {
            self.doubt("which equals no digits", NAME_FORMAT);
        }
        as_text(self.value)
    }

    /// Handles a value that is compared with times as text, and is none.
    fn of_no_time(&self) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        const AS_TIME: &str = "write iso_time({}) if it is milliseconds";
        const AS_TEXT: &str = "remove it with nullif, or write {} COLLATE BINARY to compare characters";
        let is_number = !matches!(self.value, Value::Text(_) | Value::Blob(_));
        // Text such as '2026-11' or '2026-11-22/a' has its place among the times.
        let starts_with_year = matches!(self.value, Value::Text(text)
            if text.len() >= 4 && text.bytes().take(4).all(|byte| byte.is_ascii_digit())
                && matches!(text.as_bytes().get(4), None | Some(b'-')));
        match self.conversion {
            ComparedTime if is_number => return Err(self.fail("but is compared with a time as text", AS_TIME)),
            EqualTime if is_number => self.doubt("which equals no time as text", AS_TIME),
            ComparedTime if !starts_with_year => {
                self.report("which is not a time, so the comparison is NULL", AS_TEXT, !may_be_time(self.value));
                return Ok(Some(Value::Null));
            }
            ComparedTime | SortedTime => {
                self.report("which is not a time, and is ordered as text", AS_TEXT, starts_with_year);
            }
            _ => {}
        }
        Ok(as_text(self.value))
    }

    fn of_text(&self, text: &str) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        let is_text = matches!(self.value, Value::Text(_));
        if let Some(time) = matches!(self.conversion, Time | TimeOrText | Milliseconds | Difference)
            .then(|| time::parse(text))
            .flatten()
        {
            if self.conversion == Difference && text.len() == "2026-11-22".len() {
                let hint = "write julianday({}) on both sides for days, or epoch_ms({}) for milliseconds";
                self.doubt("and a difference of dates is in milliseconds", hint);
            }
            let is_whole = matches!(self.conversion, Milliseconds | Difference);
            return Ok(Some(if is_whole { Value::Integer(time.as_millisecond()) } else { time::milliseconds(time) }));
        }
        let Some(number) = number::parse(text) else {
            return match (self.conversion, text) {
                (Group | TimeOrText | JoinedWithNumber, _) => Ok(None),
                (Boolean | Condition, _) if text.eq_ignore_ascii_case("true") => Ok(Some(Value::Integer(1))),
                (Boolean | Condition, _) if text.eq_ignore_ascii_case("false") => Ok(Some(Value::Integer(0))),
                (Number | NumberOrText | Condition | Arithmetic | IntegerArithmetic, _) if is_not_finite(text) => {
                    Ok(text.parse().ok().map(Value::Real))
                }
                _ => self.of_other(),
            };
        };
        let whole_digits = text.trim_ascii().bytes().take_while(u8::is_ascii_digit).count();
        if self.conversion == Time && is_text && whole_digits != MILLISECOND_DIGITS && number != Value::Integer(0) {
            return Err(self.fail(
                "which is neither a time in ISO 8601 nor 13 digits of milliseconds",
                "write a date as '2026-11-22', or to_number({}) for milliseconds and to_number({}) * 1000 for seconds",
            ));
        }
        let Value::Exact(digits) = &number else {
            return Ok(match self.conversion {
                TimeOrText | JoinedWithNumber | JoinedWithText | TextInJoin | Cast if is_text => None,
                Group if is_text && number::text(&number).as_deref() != Some(text) => None,
                _ => Some(number),
            });
        };
        match self.conversion {
            IntegerArithmetic | Cast if !digits.contains('.') => Err(self.fail(
                "which does not fit in a 64-bit integer",
                "write CAST({} AS REAL) to round it, or CAST({} AS TEXT) for its digits",
            )),
            Arithmetic | IntegerArithmetic | Time | Milliseconds | Difference => {
                if digits.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit).count() > MAX_DOUBLE_DIGITS {
                    self.doubt("and was rounded to 15 digits for arithmetic", "write CAST({} AS REAL) to accept that");
                }
                Ok(digits.parse().ok().map(Value::Real))
            }
            JoinedWithText => Err(self.fail("which is too long for a join with text", "join on CAST({} AS TEXT)")),
            Group if is_text && digits != text => Ok(None),
            TimeOrText | TextInJoin | Cast => Ok(None),
            _ => Ok(Some(number)),
        }
    }

    /// Handles a value that is not what the conversion needs.
    fn of_other(&self) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        let is_time = matches!(self.value, Value::Text(text) if time::parse(text).is_some());
        let hint = match self.value {
            _ if is_time => "write epoch_ms({}) for its milliseconds",
            value if is_readable(value) => "write to_number({}), which is NULL for other text, or compare with text",
            _ => NAME_FORMAT,
        };
        match self.conversion {
            Time | Milliseconds | Difference if (self.label)().starts_with('\'') => Err(self.fail(
                "but is used as a time",
                "write a whole date or time, such as '2026-11-01' or '2026-11-01 14:00', or ago('1h')",
            )),
            Time | Milliseconds | Difference => Err(self.fail(
                "but is used as a time",
                "write epoch_ms({}), which is NULL for other text; a time is ISO 8601, milliseconds or ago('1h')",
            )),
            Condition => Err(self.fail(
                "but is used as a condition",
                "a condition is true, false or a number; write a comparison such as {} = 'yes', or {} IS NOT NULL",
            )),
            NumberOrText | Boolean | JoinedWithText | TextInJoin if !is_time => {
                // Text really is no number, but binary data may be one.
                self.report("which equals no number", hint, is_readable(self.value));
                Ok(None)
            }
            _ => Err(self.fail("but is used as a number", hint)),
        }
    }

    fn check_uniform(&self) -> Result<()> {
        let is_number = !matches!(self.value, Value::Text(_) | Value::Blob(_));
        let hint = "choose one type with to_number(…), epoch_ms(…) or CAST(… AS TEXT)";
        if self.execution.schemas.has_decimals()
            && matches!(self.value, Value::Text(text) if number::parse(text).is_some())
        {
            return Err(self.fail("which may be a decimal or text", hint));
        }
        let (label, mut seen) = ((self.label)(), self.execution.conversions.is_number.lock());
        match seen.get(&*label) {
            None => drop(seen.insert(label.into_owned(), is_number)),
            Some(first) if *first == is_number => {}
            Some(true) => return Err(self.fail("which cannot be ordered with numbers", hint)),
            Some(false) => return Err(self.fail("which cannot be ordered with text", hint)),
        }
        Ok(())
    }

    /// Returns an error. `{}` in the hint stands for the label.
    fn fail(&self, problem: &str, hint: &str) -> SqlError {
        SqlError::failed(self.describe(problem), fill_in(hint, &(self.label)()))
    }

    /// Marks the result as partial.
    fn doubt(&self, problem: &'static str, hint: &str) {
        self.report(problem, hint, false);
    }

    /// Reports a problem once for each expression. It is harmless if the value has no other reading.
    fn report(&self, problem: &'static str, hint: &str, is_harmless: bool) {
        let label = (self.label)();
        let mut reported = self.execution.conversions.reported.lock();
        let labels = reported.entry((problem, is_harmless)).or_default();
        if labels.contains(&*label) {
            return;
        }

        let fact = self.describe(problem);
        let hint = fill_in(hint, &label);
        if is_harmless {
            self.execution.warn(Warning::observation(format!("{fact}; {hint}")));
        } else {
            self.execution.report_doubt(fact, hint);
        }
        labels.insert(label.into_owned());
    }

    fn describe(&self, problem: &str) -> String {
        let value = describe_value(self.value);
        match (self.label)() {
            label if label.starts_with('\'') && value.ends_with(&*label) || value == format!("the number {label}") => {
                format!("the statement has {value}, {problem}")
            }
            label => format!("{label} has {value}, {problem}"),
        }
    }
}

fn is_readable(value: &Value<'_>) -> bool {
    matches!(value, Value::Text(text) if !text.contains(char::is_control))
}

/// Returns whether a value may be a time in an unknown format. Text without a digit, such as `n/a`, is none.
pub(crate) fn may_be_time(value: &Value<'_>) -> bool {
    match value {
        Value::Null => false,
        Value::Text(text) => text.contains(|c: char| c.is_ascii_digit()),
        _ => true,
    }
}

/// Quotes the start of a value for a message.
pub(crate) fn describe_value(value: &Value<'_>) -> String {
    match value {
        Value::Text(text) if is_readable(value) => format!("the text '{}'", shorten(text)),
        Value::Text(_) | Value::Blob(_) | Value::Null => "binary data".to_owned(),
        number => format!("the number {}", shorten(&number::text(number).unwrap_or_default())),
    }
}

/// Puts the user's expression into a hint, in parentheses where the hint's operator would split it.
fn fill_in(hint: &str, label: &str) -> String {
    let is_compound = label.replace("->>", "").replace("->", "").contains(['+', '-', '&', '|', '<', '>']);
    let operand = if is_compound { format!("({label})") } else { label.to_owned() };
    let mut parts = hint.split("{}");
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, rest| {
        text + if rest.starts_with(" *") || rest.starts_with(" /") { &operand } else { label } + rest
    })
}

fn shorten(text: &str) -> Cow<'_, str> {
    text.char_indices().nth(MAX_QUOTED_CHARS).map_or(text.into(), |(end, _)| format!("{}…", &text[..end]).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_conversion_is_at_its_own_number() {
        assert!(Conversion::ALL.iter().enumerate().all(|(index, conversion)| *conversion as usize == index));
    }
}
