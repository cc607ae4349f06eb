//! Options shared by the consumer performance tools.

use logbus_kafka_common::grammar::jopt::{Opt, Type};

pub(crate) const HIDE_HEADER: Opt = Opt::flag("hide-header", "Do not print the header line.");
pub(crate) const PRINT_METRICS: Opt =
    Opt::flag("print-metrics", "Accepted but has no effect, because those metrics exist only in the Java client.");
pub(crate) const TIMEOUT: Opt =
    Opt::optional("timeout", Type::Long, "milliseconds", "Exit if no record arrives for this many milliseconds.")
        .or("10000");
pub(crate) const COMMAND_PROPERTY: Opt =
    Opt::required("command-property", Type::String, "prop1=val1", "A consumer setting, key=value; may be repeated.");
pub(crate) const DATE_FORMAT: Opt = Opt::required(
    "date-format",
    Type::String,
    "date format",
    "Format of printed times, as a java.text.SimpleDateFormat pattern.",
)
.or("yyyy-MM-dd HH:mm:ss:SSS");
pub(crate) const MESSAGES: Opt =
    Opt::required("messages", Type::Long, "count", "(DEPRECATED) The old name of --num-records.");
pub(crate) const NUM_RECORDS: Opt =
    Opt::required("num-records", Type::Long, "count", "REQUIRED: Exit after this many records.");
pub(crate) const REPORTING_INTERVAL: Opt =
    Opt::required("reporting-interval", Type::Long, "interval_ms", "Time between progress reports, in milliseconds.")
        .or("5000");
pub(crate) const SOCKET_BUFFER_SIZE: Opt = Opt::required(
    "socket-buffer-size",
    Type::Integer,
    "size",
    "Size of the socket receive buffer (receive.buffer.bytes).",
)
.or("2097152");
