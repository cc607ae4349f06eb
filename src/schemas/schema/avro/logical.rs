//! Recognizes logical types.

use serde_json::Value;

use super::decimal;
use super::time::{Temporal, Unit};
use super::types::{Kind, Properties};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Logical {
    Decimal {
        precision: usize,
        scale: usize,
    },
    /// A decimal whose scale is part of each value.
    BigDecimal,
    Uuid,
    Duration,
    Temporal(Temporal),
}

impl Logical {
    /// Returns the logical type in `properties`. As the specification requires, an unknown or invalid one is ignored.
    pub fn of(kind: &Kind, properties: &Properties) -> Option<Logical> {
        let temporal = match (properties.get("logicalType")?.as_str()?, kind) {
            ("decimal", Kind::Bytes | Kind::Fixed(..=decimal::MAX_BYTES)) => return decimal(kind, properties),
            ("big-decimal", Kind::Bytes) => return Some(Logical::BigDecimal),
            ("uuid", Kind::String | Kind::Fixed(16)) => return Some(Logical::Uuid),
            ("duration", Kind::Fixed(12)) => return Some(Logical::Duration),
            ("date", Kind::Int) => Temporal::Date,
            ("time-millis", Kind::Int) => Temporal::Time(Unit::Millis),
            ("time-micros", Kind::Long) => Temporal::Time(Unit::Micros),
            ("timestamp-millis", Kind::Long) => Temporal::Timestamp(Unit::Millis),
            ("timestamp-micros", Kind::Long) => Temporal::Timestamp(Unit::Micros),
            ("timestamp-nanos", Kind::Long) => Temporal::Timestamp(Unit::Nanos),
            ("local-timestamp-millis", Kind::Long) => Temporal::LocalTimestamp(Unit::Millis),
            ("local-timestamp-micros", Kind::Long) => Temporal::LocalTimestamp(Unit::Micros),
            ("local-timestamp-nanos", Kind::Long) => Temporal::LocalTimestamp(Unit::Nanos),
            _ => return None,
        };
        Some(Logical::Temporal(temporal))
    }
}

fn decimal(kind: &Kind, properties: &Properties) -> Option<Logical> {
    let number = |value: &Value| usize::try_from(i32::try_from(value.as_i64()?).ok()?).ok();
    let precision = number(properties.get("precision")?)?;
    let scale = properties.get("scale").map_or(Some(0), number)?;
    let fits = match kind {
        Kind::Fixed(size) => precision as f64 <= (8.0 * *size as f64 - 1.0) * std::f64::consts::LOG10_2,
        _ => true,
    };
    (fits && precision > 0 && scale <= precision.min(decimal::MAX_DIGITS))
        .then_some(Logical::Decimal { precision, scale })
}
