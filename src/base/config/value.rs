//! Parses and formats config values with Kafka's rules (`ConfigDef.parseType`, `convertToString`) and error messages.

use std::fmt;

use super::setting::{Setting, Type, Valid};

/// A parsed value.
#[derive(Clone, PartialEq)]
pub enum Value {
    Boolean(bool),
    Int(i32),
    Short(i16),
    Long(i64),
    Double(f64),
    /// STRING and CLASS.
    Text(String),
    List(Vec<String>),
    /// PASSWORD: never printed.
    Secret(String),
}

/// An invalid config value. Displays as Kafka's error message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValueError {
    /// The value has the wrong type or is out of range.
    #[error("Invalid value {value} for configuration {name}: {problem}")]
    Invalid {
        /// The setting.
        name: String,
        /// The value, as far as it was parsed.
        value: String,
        /// The reason why it is invalid.
        problem: String,
    },
    /// The list contains an empty item.
    #[error("Configuration '{0}' values must not be empty.")]
    EmptyItem(String),
    /// An empty list where at least one item is needed.
    #[error("Configuration '{name}' must not be empty. Valid values include: {valid}")]
    EmptyList {
        /// The setting.
        name: String,
        /// The valid items.
        valid: String,
    },
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Secret(_) => f.write_str("[hidden]"),
            other => f.write_str(&other.to_java()),
        }
    }
}

impl Value {
    /// Parses and validates the value of a setting.
    ///
    /// # Errors
    /// Returns the problem, with Kafka's message.
    pub(crate) fn parse(setting: &Setting, text: &str) -> Result<Value, ValueError> {
        let value = Value::parse_type(setting, text.trim())?;
        check(setting, &value)?;
        Ok(value)
    }

    /// Parses a topic's stored override. Kafka accepted a `segment.bytes` below 1 MiB until 4.1, and the topic's retention
    /// depends on it, so such a value keeps its effect.
    pub(crate) fn parse_stored(setting: &Setting, text: &str) -> Result<Value, ValueError> {
        /// The minimum of those releases (`LegacyRecord.RECORD_OVERHEAD_V0`).
        const FORMER_MIN_SEGMENT_BYTES: i32 = 14;
        match text.trim().parse() {
            Ok(bytes @ FORMER_MIN_SEGMENT_BYTES..) if setting.name == "segment.bytes" => Ok(Value::Int(bytes)),
            _ => Value::parse(setting, text),
        }
    }

    fn parse_type(setting: &Setting, text: &str) -> Result<Value, ValueError> {
        let not_a_number = || invalid(setting, text, format!("Not a number of type {}", setting.kind.name()));
        Ok(match setting.kind {
            Type::Boolean if text.eq_ignore_ascii_case("true") => Value::Boolean(true),
            Type::Boolean if text.eq_ignore_ascii_case("false") => Value::Boolean(false),
            Type::Boolean => return Err(invalid(setting, text, "Expected value to be either true or false")),
            Type::Int => Value::Int(text.parse().map_err(|_| not_a_number())?),
            Type::Short => Value::Short(text.parse().map_err(|_| not_a_number())?),
            Type::Long => Value::Long(text.parse().map_err(|_| not_a_number())?),
            Type::Double => {
                // Java accepts the suffixes of its float and double literals.
                let digits = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
                Value::Double(digits.parse().map_err(|_| not_a_number())?)
            }
            Type::String | Type::Class => Value::Text(text.to_owned()),
            Type::Password => Value::Secret(text.to_owned()),
            Type::List if text.is_empty() => Value::List(Vec::new()),
            Type::List => {
                let mut items: Vec<String> = Vec::new();
                for item in text.split(',').map(str::trim) {
                    if !items.iter().any(|known| known == item) {
                        items.push(item.to_owned());
                    }
                }
                Value::List(items)
            }
        })
    }

    /// Formats the value as Java does. A secret is shown as `[hidden]`.
    pub fn to_java(&self) -> String {
        match self {
            Value::Boolean(v) => v.to_string(),
            Value::Int(v) => v.to_string(),
            Value::Short(v) => v.to_string(),
            Value::Long(v) => v.to_string(),
            Value::Double(v) => logbus_model::java_double(*v),
            Value::Text(v) => v.clone(),
            Value::List(v) => v.join(","),
            Value::Secret(_) => "[hidden]".to_owned(),
        }
    }
}

fn invalid(setting: &Setting, value: impl Into<String>, problem: impl Into<String>) -> ValueError {
    ValueError::Invalid { name: setting.name.to_owned(), value: value.into(), problem: problem.into() }
}

fn check(setting: &Setting, value: &Value) -> Result<(), ValueError> {
    let reject = |problem: String| Err(invalid(setting, value.to_java(), problem));
    let (min, max) = match setting.valid {
        Valid::AtLeast(min) => (min as f64, f64::INFINITY),
        Valid::Range(min, max) => (min as f64, max as f64),
        Valid::Fraction(min, max) => (min, max),
        _ => (f64::NEG_INFINITY, f64::INFINITY),
    };
    // The bounds in the table are small enough that a double holds them exactly.
    let number = match value {
        Value::Int(v) => Some(f64::from(*v)),
        Value::Short(v) => Some(f64::from(*v)),
        Value::Long(v) => Some(*v as f64),
        Value::Double(v) => Some(*v),
        _ => None,
    };
    match (number, setting.valid, value) {
        (Some(n), _, _) if n < min => reject(format!("Value must be at least {min}")),
        (Some(n), _, _) if n > max => reject(format!("Value must be no more than {max}")),
        (Some(n), Valid::GzipLevel, _) if n != -1.0 && !(1.0..=9.0).contains(&n) => {
            reject("Value must be between 1 and 9 or equal to -1".to_owned())
        }
        (_, Valid::OneOf(words), Value::Text(text)) if !words.contains(&text.as_str()) => {
            reject(format!("String must be one of: {}", words.join(", ")))
        }
        (_, Valid::OneOfIgnoringCase(words), Value::Text(text))
            if !words.iter().any(|word| word.eq_ignore_ascii_case(text)) =>
        {
            reject(format!("String must be one of (case insensitive): {}", words.join(", ")))
        }
        (_, Valid::NonEmpty(words), Value::List(items)) if items.is_empty() => {
            let valid =
                if words.is_empty() { "any non-empty value".to_owned() } else { format!("[{}]", words.join(", ")) };
            Err(ValueError::EmptyList { name: setting.name.to_owned(), valid })
        }
        (_, Valid::NonEmpty(_), Value::Text(text)) if text.is_empty() => {
            Err(invalid(setting, "", "String must be non-empty"))
        }
        (_, Valid::ThrottledReplicas, Value::List(items)) if !is_throttled_replica_list(items) => Err(invalid(
            setting,
            format!("[{}]", items.join(", ")),
            format!(
                "{} must be the literal '*' or a list of replicas in the following format: \
                 [partitionId]:[brokerId],[partitionId]:[brokerId],...",
                setting.name
            ),
        )),
        (_, Valid::OffsetReset, Value::Text(text)) if !is_offset_reset(text) => {
            reject("Invalid value for auto.offset.reset; use latest, earliest or by_duration:PnDTnHnMn.nS".to_owned())
        }
        (_, Valid::Any, Value::List(items)) if items.iter().any(String::is_empty) => {
            Err(ValueError::EmptyItem(setting.name.to_owned()))
        }
        (_, Valid::Items(words) | Valid::NonEmpty(words), Value::List(items)) => {
            if items.iter().any(String::is_empty) {
                return Err(ValueError::EmptyItem(setting.name.to_owned()));
            }
            match items.iter().find(|item| !words.is_empty() && !words.contains(&item.as_str())) {
                Some(item) => {
                    Err(invalid(setting, item.as_str(), format!("String must be one of: {}", words.join(", "))))
                }
                None => Ok(()),
            }
        }
        _ => Ok(()),
    }
}

fn is_throttled_replica_list(items: &[String]) -> bool {
    let pair = |item: &String| {
        item.split_once(':').is_some_and(|(partition, broker)| {
            let digits = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
            digits(partition) && digits(broker)
        })
    };
    matches!(items, [one] if one == "*") || items.iter().all(pair)
}

fn is_offset_reset(text: &str) -> bool {
    match text.strip_prefix("by_duration:") {
        Some(duration) => {
            let Some(rest) = duration.strip_prefix(['P', 'p']) else { return false };
            rest.bytes().any(|b| b.is_ascii_digit())
                && rest.bytes().all(|b| b.is_ascii_digit() || b".DTHMSdthms".contains(&b))
        }
        None => matches!(text, "earliest" | "latest"),
    }
}

impl fmt::Display for Valid {
    /// Formats the valid values as in Kafka's documentation. Writes nothing if every value of the type is valid.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Valid::Any => Ok(()),
            Valid::AtLeast(min) => write!(f, "[{min},...]"),
            Valid::Range(min, max) => write!(f, "[{min},...,{max}]"),
            Valid::Fraction(min, max) => write!(f, "[{min},...,{max}]"),
            Valid::OneOf(words) | Valid::OneOfIgnoringCase(words) => write!(f, "[{}]", words.join(", ")),
            Valid::Items([]) => Ok(()),
            Valid::NonEmpty([]) => f.write_str("not empty"),
            Valid::Items(words) | Valid::NonEmpty(words) => write!(f, "[{}]", words.join(", ")),
            Valid::GzipLevel => f.write_str("[1,...,9] or -1"),
            Valid::ThrottledReplicas => f.write_str("[partitionId]:[brokerId],[partitionId]:[brokerId],..."),
            Valid::OffsetReset => f.write_str("[latest, earliest, by_duration:PnDTnHnMn.nS]"),
        }
    }
}
