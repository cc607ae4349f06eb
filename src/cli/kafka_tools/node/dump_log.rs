//! `kafka-dump-log`. Its code is in `kafka_records`.

use crate::tool::{Grammar, Tool};
pub use logbus_kafka_records::dump_log::{OPTIONS, dump_files, dump_files_with_schemas, run};

/// `kafka-dump-log`.
pub(crate) const TOOL: Tool = Tool {
    name: "kafka-dump-log",
    classes: &["org.apache.kafka.tools.DumpLogSegments", "kafka.tools.DumpLogSegments"],
    grammar: Grammar::Jopt(OPTIONS),
    kinds: &["batch", "record", "file"],
    lines: true,
    offline: true,
    run,
};
