//! SQLite's math functions. They give NULL for an argument that is not a number or is outside their domain.

use rusqlite::Connection;
use rusqlite::functions::FunctionFlags;
use rusqlite::types::{Value, ValueRef};

type Unary = fn(f64) -> f64;
type Binary = fn(f64, f64) -> f64;

/// The functions that leave an integer unchanged.
pub(crate) const ROUNDING: &[(&str, Unary)] =
    &[("ceil", f64::ceil), ("ceiling", f64::ceil), ("floor", f64::floor), ("trunc", f64::trunc)];
pub(crate) const UNARY: &[(&str, Unary)] = &[
    ("acos", f64::acos),
    ("acosh", f64::acosh),
    ("asin", f64::asin),
    ("asinh", f64::asinh),
    ("atan", f64::atan),
    ("atanh", f64::atanh),
    ("cos", f64::cos),
    ("cosh", f64::cosh),
    ("exp", f64::exp),
    ("sin", f64::sin),
    ("sinh", f64::sinh),
    ("sqrt", f64::sqrt),
    ("tan", f64::tan),
    ("tanh", f64::tanh),
    ("degrees", f64::to_degrees),
    ("radians", f64::to_radians),
    ("ln", |x| positive(x).ln()),
    ("log", |x| positive(x).log10()),
    ("log10", |x| positive(x).log10()),
    ("log2", |x| positive(x).log2()),
];
pub(crate) const BINARY: &[(&str, Binary)] = &[
    ("atan2", f64::atan2),
    ("log", |base, x| if base == 1.0 { f64::NAN } else { positive(x).log(positive(base)) }),
    ("mod", |x, y| x % y),
    ("pow", f64::powf),
    ("power", f64::powf),
];

pub(crate) fn register(connection: &Connection, flags: FunctionFlags) -> rusqlite::Result<()> {
    for &(name, round) in ROUNDING {
        connection.create_scalar_function(name, 1, flags, move |context| {
            Ok(match number(context.get_raw(0)) {
                Value::Real(x) => Value::Real(round(x)),
                other => other,
            })
        })?;
    }
    for &(name, apply) in UNARY {
        connection.create_scalar_function(name, 1, flags, move |context| Ok(real(context.get_raw(0)).map(apply)))?;
    }
    for &(name, apply) in BINARY {
        connection.create_scalar_function(name, 2, flags, move |context| {
            Ok(real(context.get_raw(0)).zip(real(context.get_raw(1))).map(|(x, y)| apply(x, y)))
        })?;
    }
    connection.create_scalar_function("pi", 0, flags, |_| Ok(std::f64::consts::PI))
}

/// Returns NaN, which SQLite turns into NULL, unless the number is positive.
fn positive(x: f64) -> f64 {
    if x > 0.0 { x } else { f64::NAN }
}

/// Returns a number, the number that a text spells, or NULL.
pub(crate) fn number(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Integer(x) => Value::Integer(x),
        ValueRef::Real(x) => Value::Real(x),
        // Rust would also parse "inf" and "NaN".
        ValueRef::Text(bytes) if bytes.iter().any(u8::is_ascii_digit) => {
            let text = str::from_utf8(bytes.trim_ascii()).unwrap_or_default();
            text.parse().map(Value::Integer).or_else(|_| text.parse().map(Value::Real)).unwrap_or(Value::Null)
        }
        _ => Value::Null,
    }
}

/// Like [`number`], in floating point.
pub(crate) fn real(value: ValueRef<'_>) -> Option<f64> {
    match number(value) {
        Value::Integer(x) => Some(x as f64),
        Value::Real(x) => Some(x),
        _ => None,
    }
}
