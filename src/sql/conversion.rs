//! The conversions that make two values comparable, or a value fit for arithmetic.
//!
//! SQLite sorts every number before any text, and reads text that is not a number as 0. So `typing` converts each
//! operand whose type depends on the records. A conversion is exact, or it warns or fails.

use std::borrow::Cow;

use foldhash::{HashMap, HashSet};
use parking_lot::Mutex;

use crate::execution::Execution;
use crate::{Result, SqlError, Value, number, time};

/// Maximum number of characters of a value in a message.
const MAX_QUOTED_CHARS: usize = 40;
/// The most digits that a program prints for a double.
const MAX_DOUBLE_DIGITS: usize = 17;
/// The last Julian day that SQLite's date functions accept.
const MAX_JULIAN_DAY: f64 = 5_373_484.5;

/// A conversion. NULL always stays NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Conversion {
    /// To a number.
    Number,
    /// To a number for a test of equality. Other text stays unchanged, with a warning.
    NumberOrText,
    /// Like `NumberOrText`, and also reads `true` and `false`.
    Boolean,
    /// To one of SQLite's numbers, with a warning if that loses digits.
    Arithmetic,
    /// Like `Arithmetic`, for an operation that needs the last digits of an integer.
    IntegerArithmetic,
    /// To milliseconds, with their fraction.
    Time,
    /// To whole milliseconds.
    Milliseconds,
    /// Like `Time`, but other text stays unchanged.
    TimeOrText,
    /// To text.
    Text,
    /// To a number, only if the text is how that number is printed.
    Group,
    /// Fails if the values with this label include both numbers and text.
    Uniform,
    /// Prepares a numeric column for a join with another: SQLite itself converts the text that it can.
    JoinedWithNumber,
    /// Prepares a numeric column for a join with a text column.
    JoinedWithText,
    /// Checks a text column that is joined with a numeric column.
    TextInJoin,
    /// Checks the operand of a cast to INTEGER.
    Cast,
    /// Checks the argument of a date function.
    JulianDay,
}

/// The state of a statement's conversions.
#[derive(Default)]
pub struct ConversionState {
    warned: Mutex<HashMap<Conversion, HashSet<String>>>,
    /// For each label of [`Conversion::Uniform`], whether its first value was a number.
    is_number: Mutex<HashMap<String, bool>>,
}

impl Conversion {
    /// The conversions by their number in SQL.
    pub const ALL: [Conversion; 16] = {
        use Conversion::*;
        [
            Number,
            NumberOrText,
            Boolean,
            Arithmetic,
            IntegerArithmetic,
            Time,
            Milliseconds,
            TimeOrText,
            Text,
            Group,
            Uniform,
            JoinedWithNumber,
            JoinedWithText,
            TextInJoin,
            Cast,
            JulianDay,
        ]
    };

    /// Converts a value, or returns `None` if it stays unchanged. `label` gives the user's expression, for messages.
    pub fn apply<'l>(
        self,
        value: &Value<'_>,
        label: &dyn Fn() -> Cow<'l, str>,
        execution: &Execution,
    ) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        let site = Site { conversion: self, value, label, execution };
        match (self, value) {
            (_, Value::Null) => Ok(None),
            (Text, _) => Ok(number::text(value).map(|text| Value::Text(text.into()))),
            (Uniform, _) => site.check_uniform().map(|()| None),
            (Milliseconds, Value::Real(ms)) => Ok(Some(Value::Integer(*ms as i64))),
            (JulianDay, Value::Integer(day)) if *day as f64 > MAX_JULIAN_DAY => Err(site.fail(
                "but a date function reads a number as a Julian day",
                "write iso_time({}) for milliseconds, or add the modifier 'unixepoch' for seconds",
            )),
            (JulianDay, _) | (_, Value::Integer(_) | Value::Real(_)) => Ok(None),
            (Group | TimeOrText | JoinedWithNumber | Cast, Value::Blob(_)) => Ok(None),
            (_, Value::Blob(_)) => site.of_other(),
            (_, Value::Exact(text) | Value::Text(text)) => site.of_text(text),
        }
    }
}

/// One application of a conversion.
struct Site<'a, 'l> {
    conversion: Conversion,
    value: &'a Value<'a>,
    label: &'a dyn Fn() -> Cow<'l, str>,
    execution: &'a Execution,
}

impl Site<'_, '_> {
    fn of_text(&self, text: &str) -> Result<Option<Value<'static>>> {
        use Conversion::*;
        let is_text = matches!(self.value, Value::Text(_));
        if let Some(time) =
            matches!(self.conversion, Time | TimeOrText | Milliseconds).then(|| time::parse(text)).flatten()
        {
            let is_whole = self.conversion == Milliseconds;
            return Ok(Some(if is_whole { Value::Integer(time.as_millisecond()) } else { time::milliseconds(time) }));
        }
        let Some(number) = number::parse(text) else {
            return match (self.conversion, text) {
                (Group | TimeOrText | JoinedWithNumber | Cast, _) => Ok(None),
                (Boolean, _) if text.eq_ignore_ascii_case("true") => Ok(Some(Value::Integer(1))),
                (Boolean, _) if text.eq_ignore_ascii_case("false") => Ok(Some(Value::Integer(0))),
                // JSON has no such numbers, so they are decoded to strings. SQLite turns NaN into NULL.
                (Number | NumberOrText | Arithmetic | IntegerArithmetic, "NaN" | "Infinity" | "-Infinity") => {
                    Ok(text.parse().ok().map(Value::Real))
                }
                _ => self.of_other(),
            };
        };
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
            Arithmetic | IntegerArithmetic | Time | Milliseconds => {
                if digits.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit).count() > MAX_DOUBLE_DIGITS {
                    self.warn(
                        "and was rounded to 15 digits for arithmetic",
                        "CAST({} AS REAL) rounds without a warning",
                    );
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
            Value::Text(text) if !text.contains(char::is_control) => {
                "write to_number({}), which is NULL for other text, or compare with text"
            }
            _ => "if it is a binary number, name its format with --key-format or --value-format",
        };
        match self.conversion {
            Time | Milliseconds => Err(self.fail(
                "but is used as a time",
                "write epoch_ms({}), which is NULL for other text; a time is ISO 8601, milliseconds or ago('1h')",
            )),
            NumberOrText | Boolean | JoinedWithText | TextInJoin if !is_time => {
                self.warn("which equals no number", hint);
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
        // A warning about a hidden field may explain it better, and a failed statement prints none.
        let mut hints = self.execution.update(|tally| tally.notes.clone());
        hints.insert(0, hint.replace("{}", &(self.label)()));
        SqlError::failed(self.describe(problem), hints.join("; "))
    }

    fn warn(&self, problem: &str, hint: &str) {
        let (label, mut warned) = ((self.label)(), self.execution.conversions.warned.lock());
        let labels = warned.entry(self.conversion).or_default();
        if !labels.contains(&*label) {
            let warning = format!("{}; {}", self.describe(problem), hint.replace("{}", &label));
            self.execution.update(|tally| tally.notes.push(warning));
            labels.insert(label.into_owned());
        }
    }

    fn describe(&self, problem: &str) -> String {
        let value = match self.value {
            Value::Text(text) if !text.contains(char::is_control) => format!("the text '{}'", shorten(text)),
            Value::Text(_) | Value::Blob(_) | Value::Null => "binary data".to_owned(),
            number => format!("the number {}", shorten(&number::text(number).unwrap_or_default())),
        };
        match (self.label)() {
            label if label.starts_with('\'') && value.ends_with(&*label) => {
                format!("the statement has {value}, {problem}")
            }
            label => format!("{label} has {value}, {problem}"),
        }
    }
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
