//! SQLite's `median` and percentile functions, as aggregates and window functions.

use std::sync::Arc;

use rusqlite::functions::{Aggregate, Context, FunctionFlags, WindowAggregate};
use rusqlite::types::ValueRef;
use rusqlite::{Connection, Result};

use super::math::real;
use crate::memory::Reservation;
use crate::{Limits, SqlError};

/// Turns an error into one that makes SQLite stop.
pub(crate) type Abort = Arc<dyn Fn(SqlError) -> rusqlite::Error + Send + Sync>;

pub(crate) fn register(
    connection: &Connection,
    flags: FunctionFlags,
    limits: Option<Limits>,
    abort: &Abort,
) -> Result<()> {
    for (name, scale, interpolates) in [
        ("median", None, true),
        ("percentile", Some(100.0), true),
        ("percentile_cont", Some(1.0), true),
        ("percentile_disc", Some(1.0), false),
    ] {
        let function = Percentile { name, scale, interpolates, limits, abort: Arc::clone(abort) };
        connection.create_window_function(name, 1 + i32::from(scale.is_some()), flags, function)?;
    }
    Ok(())
}

struct Percentile {
    name: &'static str,
    /// The second argument that selects the maximum, if there is a second argument.
    scale: Option<f64>,
    interpolates: bool,
    limits: Option<Limits>,
    abort: Abort,
}

/// The numbers of a group or window.
struct Numbers {
    values: Vec<f64>,
    /// An aggregate sorts once at its end. A window stays sorted after its first result.
    is_sorted: bool,
    fraction: f64,
    memory: Reservation,
}

impl Numbers {
    fn sorted(&mut self) -> &mut Vec<f64> {
        if !std::mem::replace(&mut self.is_sorted, true) {
            self.values.sort_unstable_by(f64::total_cmp);
        }
        &mut self.values
    }
}

impl Percentile {
    fn error(&self, needs: &str) -> rusqlite::Error {
        (self.abort)(SqlError::Failed { message: format!("{} needs {needs}", self.name), hint: None })
    }

    fn fraction(&self, context: &Context<'_>) -> Result<f64> {
        let Some(scale) = self.scale else { return Ok(0.5) };
        let rank = real(context.get_raw(1)).filter(|rank| (0.0..=scale).contains(rank));
        Ok(rank.ok_or_else(|| self.error(&format!("a second argument between 0 and {scale}")))? / scale)
    }

    fn input(&self, context: &Context<'_>) -> Result<Option<f64>> {
        match context.get_raw(0) {
            ValueRef::Null => Ok(None),
            ValueRef::Integer(number) => Ok(Some(number as f64)),
            ValueRef::Real(number) if number.is_finite() => Ok(Some(number)),
            _ => Err(self.error("finite numbers; convert text with CAST(… AS REAL)")),
        }
    }
}

impl Aggregate<Numbers, Option<f64>> for Percentile {
    fn init(&self, context: &mut Context<'_>) -> Result<Numbers> {
        let fraction = self.fraction(context)?;
        let memory = Reservation::new(self.limits);
        Ok(Numbers { values: Vec::new(), is_sorted: false, fraction, memory })
    }

    fn step(&self, context: &mut Context<'_>, numbers: &mut Numbers) -> Result<()> {
        if self.fraction(context)? != numbers.fraction {
            return Err(self.error("the same second argument for all rows"));
        }
        let Some(number) = self.input(context)? else { return Ok(()) };
        let Numbers { values, is_sorted, memory, .. } = numbers;
        let index =
            if *is_sorted { values.partition_point(|other| other.total_cmp(&number).is_le()) } else { values.len() };
        values.insert(index, number);
        memory.grow_to(values.capacity() * size_of::<f64>()).map_err(&*self.abort)
    }

    fn finalize(&self, _: &mut Context<'_>, mut numbers: Option<Numbers>) -> Result<Option<f64>> {
        self.value(numbers.as_mut())
    }
}

impl WindowAggregate<Numbers, Option<f64>> for Percentile {
    fn value(&self, numbers: Option<&mut Numbers>) -> Result<Option<f64>> {
        let Some(numbers) = numbers.filter(|numbers| !numbers.values.is_empty()) else { return Ok(None) };
        let rank = numbers.fraction * (numbers.values.len() - 1) as f64;
        let values = numbers.sorted();
        let weight = if self.interpolates { rank.fract() } else { 0.0 };
        Ok(Some(values[rank as usize] * (1.0 - weight) + values[rank.ceil() as usize] * weight))
    }

    fn inverse(&self, context: &mut Context<'_>, numbers: &mut Numbers) -> Result<()> {
        let (Some(number), values) = (self.input(context)?, numbers.sorted()) else { return Ok(()) };
        if let Ok(index) = values.binary_search_by(|other| other.total_cmp(&number)) {
            values.remove(index);
        }
        Ok(())
    }
}
