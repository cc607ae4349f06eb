//! Defines the table that reads a topic.

use std::time::Duration;

use crate::Connection;
use crate::table::{Table, quote_name};
use crate::value::{Layout, ValueFormat};

/// The prefix for a column of the record whose name a field has taken. Flink cannot rename fields.
pub(crate) const RECORD_PREFIX: &str = "record_";
pub(crate) const TIMESTAMP_TYPE: &str = "TIMESTAMP_LTZ(3)";
pub(crate) const HEADERS_TYPE: &str = "MAP<STRING, STRING>";

/// The records that a statement reads, and how it treats their time.
#[derive(Clone, Copy, Debug)]
pub struct ScanOptions {
    /// Whether jobs run in batch mode, and stop at the end offsets.
    pub is_batch: bool,
    /// Whether jobs start at the oldest records, or else at the end.
    pub from_beginning: bool,
    /// The time by which a record may be out of order.
    pub watermark_delay: Duration,
    /// The time after which a partition without new records no longer holds back the watermark.
    pub idle_timeout: Duration,
}

/// Returns the name for a column of the record, such as `key`.
pub(crate) fn record_column(name: &str, value: &ValueFormat) -> String {
    let mut name = name.to_owned();
    while value.has_field(&name) {
        name.insert_str(0, RECORD_PREFIX);
    }
    name
}

pub(crate) fn define(topic: &str, layout: &Layout, connection: &Connection, scan: &ScanOptions) -> Table {
    let mut table = Table::new(topic, "kafka", topic);
    table.options.extend_from_slice(&connection.kafka);
    table.set("properties.isolation.level", "read_committed");
    table.set("scan.startup.mode", if scan.from_beginning { "earliest-offset" } else { "latest-offset" });
    if scan.is_batch {
        table.set("scan.bounded.mode", "latest-offset");
    } else {
        table.set("scan.watermark.idle-timeout", format!("{} ms", scan.idle_timeout.as_millis()));
    }
    let column = |name| record_column(name, &layout.value);
    for (name, kind) in
        [("partition", "INT"), ("offset", "BIGINT"), ("timestamp", TIMESTAMP_TYPE), ("headers", HEADERS_TYPE)]
    {
        table.add_column(&column(name), &format!("{kind} METADATA FROM '{name}' VIRTUAL"));
    }
    table.add_column(&column("key"), if layout.has_binary_keys { "BYTES" } else { "STRING" });
    table.set_raw_key(&column("key"));
    layout.value.add_to(&mut table, connection);
    let time = quote_name(&column("timestamp"));
    table.elements.push(format!("WATERMARK FOR {time} AS {time} - {}", interval(scan.watermark_delay)));
    table
}

fn interval(time: Duration) -> String {
    let seconds = time.as_secs();
    let millis = time.subsec_millis();
    let fraction = if millis == 0 { String::new() } else { format!(".{millis:03}") };
    // The leading field of an interval has two digits, unless it declares more.
    let precision = if seconds < 100 { String::new() } else { format!("({})", seconds.ilog10() + 1) };
    format!("INTERVAL '{seconds}{fraction}' SECOND{precision}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_keep_their_names_and_are_quoted() {
        let columns = ["timestamp", "a`) --"].map(|name| (name.to_owned(), "STRING".to_owned()));
        let layout = Layout { has_binary_keys: false, value: ValueFormat::Json(columns.to_vec()) };
        let delay = Duration::from_millis(120_500);
        let scan = ScanOptions { is_batch: true, from_beginning: true, watermark_delay: delay, idle_timeout: delay };
        let sql = define("a-b", &layout, &Connection::default(), &scan).to_sql(false);
        for expected in [
            "TABLE `a-b` (",
            "`timestamp` STRING,\n  `a``) --` STRING,",
            "WATERMARK FOR `record_timestamp` AS `record_timestamp` - INTERVAL '120.500' SECOND(3)",
        ] {
            assert!(sql.contains(expected), "{sql}");
        }
    }
}
