//! Options shared by the consumer, share and streams group tools.

use logbus_kafka_common::grammar::jopt::{Opt, Type};

pub(crate) const DELETE: Opt =
    Opt::flag("delete", "Delete groups and their committed offsets, as in --group g1 --group g2");
pub(crate) const DELETE_OFFSETS: Opt =
    Opt::flag("delete-offsets", "Delete one group's committed offsets for the given topics.");
pub(crate) const DESCRIBE: Opt = Opt::flag("describe", "Show the committed offsets and lag of groups.");
pub(crate) const DRY_RUN: Opt =
    Opt::flag("dry-run", "With --reset-offsets: show the new offsets without committing them.");
pub(crate) const EXECUTE: Opt = Opt::flag("execute", "With --reset-offsets: commit the new offsets.");
pub(crate) const EXPORT: Opt = Opt::flag("export", "With --reset-offsets: print the new offsets as CSV.");
pub(crate) const MEMBERS: Opt =
    Opt::flag("members", "With --describe: show the group's members.").only_with(&["describe"]);
pub(crate) const OFFSETS: Opt =
    Opt::flag("offsets", "With --describe: show the offsets and lag of each partition. This is the default view.")
        .only_with(&["describe"]);
pub(crate) const TO_CURRENT: Opt = Opt::flag("to-current", "Reset to the group's current committed offset.");
pub(crate) const TO_EARLIEST: Opt = Opt::flag("to-earliest", "Reset to the log start offset.");
pub(crate) const TO_LATEST: Opt = Opt::flag("to-latest", "Reset to the log end offset.");
pub(crate) const VERBOSE: Opt = Opt::flag("verbose", "With --describe: show more columns.").only_with(&["describe"]);
pub(crate) const BY_DURATION: Opt = Opt::required(
    "by-duration",
    Type::String,
    "duration",
    "Reset to the offset from this long ago. Format: 'PnDTnHnMnS'",
);
pub(crate) const COMMAND_CONFIG: Opt =
    Opt::required("command-config", Type::String, "command config property file", "A properties file for the clients.");
pub(crate) const FROM_FILE: Opt =
    Opt::required("from-file", Type::String, "path to CSV file", "Reset to the offsets in a file that --export wrote.");
pub(crate) const GROUP: Opt = Opt::required("group", Type::String, "group id", "The group; may be repeated.");
pub(crate) const SHIFT_BY: Opt = Opt::required(
    "shift-by",
    Type::Long,
    "number-of-offsets",
    "Move offsets by this many records. A negative number moves them back.",
);
pub(crate) const TIMEOUT: Opt =
    Opt::required("timeout", Type::Long, "timeout (ms)", "How long to wait for the cluster.").or("30000");
pub(crate) const TO_DATETIME: Opt = Opt::required(
    "to-datetime",
    Type::String,
    "datetime",
    "Reset to the first record at or after a time. Format: 'YYYY-MM-DDThh:mm:ss.sss'",
);
pub(crate) const TO_OFFSET: Opt = Opt::required("to-offset", Type::Long, "offset", "Reset to an offset.");
