//! Fills the copy for `latest`: the last record of each key. If a key is in several partitions, the highest timestamp
//! wins, but a tombstone there does not delete the key, so the result is then marked as partial.
//!
//! Most records are replaced in `newest`, before they are decoded. What is left when that buffer is full, or when its
//! partitions end, is appended to the copy. A sort then finds the rows that later ones have replaced.

use std::ops::Range;

use rusqlite::Connection;

use super::newest::{KeyHash, Newest};
use super::{Copy, rows_table};
use crate::bounds::{Bounds, Comparison};
use crate::columns::{self, ColumnSet, IS_TOMBSTONE, KEY_HASH, Source};
use crate::cursor::Cursor;
use crate::database::Database;
use crate::table::TopicTable;
use crate::tokens::quote_name;
use crate::{Result, Value};
use logbus_model::{Warning, format, plural};

/// Maximum size of the buffer.
const BUFFER_BYTES: usize = 48 << 20;
/// The part of its memory limit that a statement with limits uses for the buffer.
const LIMIT_DIVISOR: u64 = 32;
/// Number of offsets up to which partitions are read together. Fewer partitions have fewer keys to buffer, and more
/// need fewer requests.
const GROUP_OFFSETS: i64 = 250_000;

pub(crate) fn copy_latest<'a>(database: &'a Database, table: &'a TopicTable) -> Result<Copy<'a>> {
    let hidden = table.columns.iter().enumerate().filter(|(_, column)| column.is_hidden()).map(|(index, _)| index);
    let used = hidden.chain([columns::PARTITION, columns::TIMESTAMP]).fold(table.used(), ColumnSet::with);
    let copy = Copy::create(database, table, used, &format!("NOT {}", quote_name(IS_TOMBSTONE)))?;
    let limits = table.execution.engine.limits;
    let max_bytes =
        limits.map_or(BUFFER_BYTES, |limits| BUFFER_BYTES.min((limits.memory_bytes / LIMIT_DIVISOR) as usize));
    let key_hash = table.columns.iter().position(|column| column.source == Source::KeyHash).unwrap_or(usize::MAX);
    let ranges = table.snapshot.ranges(&table.execution, &Bounds::ALL)?;
    // All cursors are opened first, so that the progress has its total.
    let open = |partitions: Vec<i32>| Cursor::open(table, &only(&partitions), ColumnSet::default());
    let cursors =
        groups(ranges.into_iter().map(|((_, partition), offsets)| (partition, offsets))).into_iter().map(open);
    let mut rows = Rows { copy, count: 0, count_after_pruning: 0 };
    let mut newest = Newest::default();
    for mut cursor in cursors.collect::<Result<Vec<_>>>()? {
        while cursor.advance()? {
            let Value::Blob(key) = cursor.column(key_hash)? else { continue };
            if let (Ok(key), Some((partition, header, bytes))) = (KeyHash::try_from(key), cursor.raw()) {
                newest.add(key, partition, header, bytes);
            }
            if newest.bytes() > max_bytes {
                rows.append(&mut newest)?;
                // Sorting each time the rows have grown by a factor takes linear time in all. With limits, they are
                // all in memory.
                if rows.count - rows.count_after_pruning
                    > rows.count_after_pruning / if limits.is_some() { 4 } else { 1 }
                {
                    rows.prune(false)?;
                }
            }
        }
        rows.append(&mut newest)?;
    }
    drop(newest);
    rows.prune(true)?;
    rows.copy.finish_loading()?;
    Ok(rows.copy)
}

/// Divides partitions into the groups that are read together.
fn groups(ranges: impl Iterator<Item = (i32, Range<i64>)>) -> Vec<Vec<i32>> {
    let mut groups = Vec::<Vec<i32>>::new();
    let mut size = 0_i64;
    for (partition, offsets) in ranges {
        let length = offsets.end - offsets.start;
        size = size.saturating_add(length);
        match groups.last_mut().filter(|_| size <= GROUP_OFFSETS) {
            Some(group) => group.push(partition),
            None => {
                groups.push(vec![partition]);
                size = length;
            }
        }
    }
    groups
}

fn only(partitions: &[i32]) -> Bounds {
    let mut bounds = Bounds::ALL;
    let values = partitions.iter().map(|partition| Value::Integer((*partition).into()));
    bounds.narrow(columns::PARTITION, Comparison::Equal, &values.collect::<Vec<_>>());
    bounds
}

/// The copy while it can have several rows for a key.
struct Rows<'a> {
    copy: Copy<'a>,
    count: usize,
    count_after_pruning: usize,
}

impl Rows<'_> {
    fn append(&mut self, newest: &mut Newest) -> Result<()> {
        let mut cursor = Cursor::empty(self.copy.table, self.copy.used);
        let mut records = newest.drain();
        self.copy.insert_each(&mut cursor, &mut |cursor| {
            let Some(record) = records.next() else { return Ok(false) };
            cursor.replay(record.partition, record.header, record.bytes.into());
            self.count += 1;
            Ok(true)
        })
    }

    /// Deletes the rows that others have replaced. Partitions can be compared only at the end, because a later record
    /// may have an earlier timestamp.
    fn prune(&mut self, is_final: bool) -> Result<()> {
        let rows = rows_table(self.copy.table);
        let id = self.copy.reader.layout.row_id();
        let (deleted, spread) =
            self.copy.database.trusted(|connection| delete_replaced(connection, &rows, &id, is_final))?;
        spread.report(self.copy.table);

        self.count -= deleted;
        self.count_after_pruning = self.count;
        Ok(())
    }
}

/// The numbers of keys that have a value in one partition, and a newer record in another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Spread {
    /// The newest record is a value.
    replaced: u64,
    /// It is a tombstone, so the key looks deleted although compaction never removes its value.
    not_erased: u64,
}

impl Spread {
    fn report(self, table: &TopicTable) {
        let topic = &table.snapshot.topic;
        let keys = |count: u64| plural(format::grouped(count), "key");
        let listing =
            format!("`SELECT key FROM {} GROUP BY 1 HAVING min(partition) < max(partition)` lists", quote_name(topic));

        if self.replaced > 0 {
            table.execution.warn(Warning::observation(format!(
                "topic {topic} has {} in several partitions, so the highest timestamp wins; {listing} them",
                keys(self.replaced)
            )));
        }
        if self.not_erased > 0 {
            table.execution.report_doubt(
                format!(
                    "{} of topic {topic} with a tombstone in one partition, and still a value in another",
                    keys(self.not_erased)
                ),
                format!("{listing} the keys in several partitions; `logbus produce --tombstone` deletes one in all"),
            );
        }
    }
}

/// Returns the number of rows that it has deleted. Only the final call finds keys in several partitions.
fn delete_replaced(connection: &Connection, rows: &str, id: &str, is_final: bool) -> rusqlite::Result<(usize, Spread)> {
    connection.execute_batch(r#"CREATE TEMP TABLE IF NOT EXISTS "replaced rows" (id)"#)?;
    let mut mark = connection.prepare(r#"INSERT INTO "replaced rows" VALUES (?)"#)?;
    let key = quote_name(KEY_HASH);
    let tombstone = quote_name(IS_TOMBSTONE);
    let mut sorted = connection
        .prepare(&format!("SELECT {key}, partition, {id}, timestamp, {tombstone} FROM {rows} ORDER BY 1, 2, 3 DESC"))?;
    let mut found = sorted.raw_query();
    let mut contest = Contest::default();
    while let Some(row) = found.next()? {
        let version =
            Version { timestamp: row.get(3)?, partition: row.get(1)?, id: row.get(2)?, is_tombstone: row.get(4)? };
        if let Some(loser) = contest.enter(row.get(0)?, version, is_final) {
            mark.execute([loser])?;
        }
    }
    drop(found);
    contest.finish_key();

    let deleted = connection
        .execute(&format!(r#"DELETE FROM {rows} WHERE {id} IN (SELECT id FROM "replaced rows" ORDER BY id)"#), [])?;
    connection.execute_batch(r#"DELETE FROM "replaced rows""#).map(|()| (deleted, contest.spread))
}

/// A row of a key. Among the last rows of the partitions, the greatest wins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    timestamp: Option<i64>,
    partition: i32,
    id: i64,
    is_tombstone: bool,
}

/// Finds the replaced rows among rows that are sorted by key and partition, and then from the newest to the oldest.
#[derive(Default)]
struct Contest {
    /// The key and partition of the previous row, and the winner of that key so far.
    previous: Option<(KeyHash, i32, Version)>,
    /// Whether a value of that key has lost against another partition.
    has_stranded_value: bool,
    spread: Spread,
}

impl Contest {
    /// Returns the ID of this or an earlier row, if it has lost.
    fn enter(&mut self, key: KeyHash, row: Version, compares_partitions: bool) -> Option<i64> {
        let (winner, loser) = match self.previous.filter(|(previous, ..)| *previous == key) {
            Some((_, partition, winner)) if partition == row.partition => (winner, Some(row)),
            Some((.., winner)) if compares_partitions => {
                self.has_stranded_value |= !winner.min(row).is_tombstone;
                (winner.max(row), Some(winner.min(row)))
            }
            _ => {
                self.finish_key();
                (row, None)
            }
        };
        self.previous = Some((key, row.partition, winner));
        loser.map(|loser| loser.id)
    }

    fn finish_key(&mut self) {
        if std::mem::take(&mut self.has_stranded_value)
            && let Some((.., winner)) = self.previous
        {
            self.spread.not_erased += u64::from(winner.is_tombstone);
            self.spread.replaced += u64::from(!winner.is_tombstone);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn small_partitions_are_read_together_and_large_ones_alone() {
        let sizes = [10, 0, 200_000, 100_000, 9_000_000, 1, 1];
        assert_eq!(groups((0..).zip(sizes.map(|size| 5..5 + size))), [vec![0, 1, 2], vec![3], vec![4], vec![5, 6]]);
    }

    proptest! {
        #[test]
        fn pruning_at_any_time_leaves_the_last_row_of_the_partition_with_the_highest_timestamp(
            records in prop::collection::vec((0..3_u8, 0..3_i32, prop::option::of(0..4_i64), any::<bool>()), 0..30),
        ) {
            let connection = Connection::open_in_memory().unwrap();
            connection.execute_batch(r#"CREATE TABLE t (id INTEGER PRIMARY KEY, "key hash", partition, timestamp, "is tombstone")"#).unwrap();
            let mut last = BTreeMap::new();
            for (id, (key, partition, timestamp, prunes)) in (1_i64..).zip(records) {
                connection.execute("INSERT INTO t VALUES (?, ?, ?, ?, 0)", (id, [key; 16], partition, timestamp)).unwrap();
                last.insert((key, partition), (timestamp, partition, id));
                if prunes {
                    delete_replaced(&connection, "t", "id", false).unwrap();
                }
            }
            delete_replaced(&connection, "t", "id", true).unwrap();
            let winner = |key| last.range((key, 0)..(key + 1, 0)).map(|(_, row)| row).max().map(|row| row.2);
            let mut select = connection.prepare(r#"SELECT id FROM t ORDER BY "key hash""#).unwrap();
            let left: Vec<i64> = select.query_map([], |row| row.get(0)).unwrap().map(Result::unwrap).collect();
            prop_assert_eq!(left, (0..3).filter_map(winner).collect::<Vec<_>>());
        }
    }
}
