//! Runs the statement over fetched records: at once, or when their windows close.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::checkpoint::{Checkpoint, Progress};
use super::poller::Poller;
use super::windows::Windows;
use crate::bounds::Bounds;
use crate::columns::Source;
use crate::copies::{Copy, rows_table};
use crate::database::{Database, Prepared};
use crate::table::{Input, TopicTable};
use crate::{Result, Value};
use logbus_model::{CollectRows as _, TimestampMs, Warning};
use logbus_ops::times::rfc3339;
use logbus_transfer::fetch::Chunk;

/// The time by which an event time may be ahead of the clock without a warning: an hour.
const WARN_AHEAD_MS: i64 = 3_600_000;

pub(crate) type Emit<'a> = &'a mut dyn FnMut(&[Value<'_>]) -> Result<ControlFlow<()>>;

pub(crate) struct Operator<'a> {
    database: &'a Database,
    table: &'a TopicTable,
    statement: Prepared<'a>,
    /// The open windows and their records, if the query has windows.
    windows: Option<(Windows, Copy<'a>)>,
    /// The offsets up to which an earlier run has read. It has already counted the late records below them.
    read_before: BTreeMap<i32, i64>,
    has_warned_of_future: bool,
}

impl<'a> Operator<'a> {
    pub fn new(database: &'a Database, table: &'a TopicTable, sql: &str) -> Result<Operator<'a>> {
        let mut windows = None;
        if let Some(tumble) = table.tumble() {
            let start = table.columns.iter().position(|column| column.source == Source::WindowStart);
            let used = table.used().with(start.unwrap_or_default());
            let rows = rows_table(table);
            // The statement sees only the oldest window.
            let oldest = format!("window_start = (SELECT min(window_start) FROM {rows})");
            windows = Some((Windows::new(tumble.clone(), i64::MIN), Copy::create(database, table, used, &oldest)?));
            let index = format!("CREATE INDEX \"window index\" ON {rows} (window_start)");
            database.trusted(|connection| connection.execute_batch(&index))?;
        }
        Ok(Operator {
            database,
            table,
            statement: database.prepare(sql)?,
            windows,
            read_before: BTreeMap::new(),
            has_warned_of_future: false,
        })
    }

    /// Discards the open windows, and continues from a checkpoint.
    pub fn restore(&mut self, checkpoint: &Checkpoint) -> Result<()> {
        self.read_before =
            checkpoint.positions.iter().map(|(partition, position)| (*partition, position.read_to)).to_map();
        if let (Some((windows, _)), Some(tumble)) = (&mut self.windows, self.table.tumble()) {
            *windows = Windows::new(tumble.clone(), checkpoint.closed_until.unwrap_or(i64::MIN));
            if windows.reopen_future(TimestampMs::now().0) {
                self.database.execution.warn(Warning::observation(format!(
                    "an event time far in the future had closed all windows; reopened those from {}",
                    rfc3339(windows.closed_until())
                )));
            }
            self.delete_rows_until(i64::MAX)?;
        }
        Ok(())
    }

    /// Returns the checkpoint for the state after the records that `poller` has passed.
    pub fn checkpoint(&self, poller: &Poller<'_>) -> Checkpoint {
        let windows = self.windows.as_ref().map(|(windows, _)| windows);
        let first_open = windows.map(Windows::first_open_offsets).unwrap_or_default();
        let position = |(partition, next): (&i32, &i64)| {
            let read_to = self.read_before.get(partition).map_or(*next, |before| *before.max(next));
            let resume_at = *first_open.get(partition).unwrap_or(next);
            (*partition, Progress { resume_at, read_to, read: poller.read(*partition) })
        };
        let closed_until = windows.map(Windows::closed_until).filter(|until| *until > i64::MIN);
        Checkpoint { positions: poller.positions().iter().map(position).to_map(), closed_until }
    }

    /// Processes records, and emits the rows that are final. `active` are the partitions that can keep a window open.
    pub fn process(&mut self, chunks: Vec<Chunk>, active: &[i32], emit: Emit<'_>) -> Result<ControlFlow<()>> {
        let has_records = !chunks.is_empty();
        *self.table.input.lock() = Input::Chunks(chunks);
        let Some((windows, copy)) = &mut self.windows else {
            return if has_records { self.statement.for_each_row(emit) } else { Ok(ControlFlow::Continue(())) };
        };
        let execution = &self.database.execution;
        let topic = &self.table.snapshot.topic;
        let now = TimestampMs::now().0;
        copy.load_if(&Bounds::ALL, &mut |cursor| {
            let (partition, offset) = cursor.position().unwrap_or_default();
            let is_new = self.read_before.get(&partition).is_none_or(|before| offset >= *before);
            let describe = |time| format!("{topic}-{partition} at offset {offset} ({})", rfc3339(time));
            let time = cursor.event_time()?;
            match time {
                Some(time) if windows.is_too_far_ahead(time, now) => {
                    if is_new {
                        execution.update(|tally| tally.future.add(|| describe(time)));
                    }
                    return Ok(false);
                }
                Some(time) if time > now + WARN_AHEAD_MS && !self.has_warned_of_future => {
                    self.has_warned_of_future = true;
                    let advice = "to drop such records, add max_ahead => '1h' to tumble";
                    let note = format!("{} is in the future and can close windows early; {advice}", describe(time));
                    // A record that is dropped because of it is counted as late.
                    execution.warn(Warning::observation(note));
                }
                _ => {}
            }
            let is_on_time = time.is_some_and(|time| windows.add(partition, offset, time));
            if !is_on_time && is_new {
                execution.update(|tally| tally.late.add(|| format!("{topic}-{partition} at offset {offset}")));
            }
            Ok(is_on_time)
        })?;

        for start in windows.close(active) {
            if self.statement.for_each_row(emit)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            self.delete_rows_until(start)?;
        }
        Ok(ControlFlow::Continue(()))
    }

    fn delete_rows_until(&self, window_start: i64) -> Result<()> {
        let sql = format!("DELETE FROM {} WHERE window_start <= ?", rows_table(self.table));
        self.database.trusted(|connection| connection.execute(&sql, [window_start]).map(drop))
    }
}
