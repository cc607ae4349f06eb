//! Forecasts of when a disk will be full, and of when retention will delete a group's unread records.
//!
//! There is no I/O and no clock here. Without enough evidence, there is no forecast. `docs/tools/forecasts.md` has the method.

pub mod disk;
mod policy;
pub mod retention;
#[cfg(test)]
mod seeded;

pub use policy::RetentionPolicy;

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// Nothing is forecast further ahead than this.
const HORIZON_MS: i64 = 24 * HOUR_MS;

/// Formats an estimate without false precision, rounded down: `in about 3h10m`.
fn in_about(ms: i64) -> String {
    let step = match ms {
        ..MINUTE_MS => return "within a minute".to_owned(),
        MINUTE_MS..HOUR_MS => MINUTE_MS,
        _ => 10 * MINUTE_MS,
    };
    format!("in about {}", logbus_model::format::millis(ms / step * step))
}
