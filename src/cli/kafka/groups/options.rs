//! Options shared by the consumer, share and streams group tools.

use crate::grammar::jopt::{Opt, Type};

pub(crate) const DELETE: Opt =
    Opt::flag("delete", "Delete groups with all that they have committed: --group g1 --group g2");
pub(crate) const DELETE_OFFSETS: Opt =
    Opt::flag("delete-offsets", "Delete what one group has committed for some topics.");
pub(crate) const DESCRIBE: Opt = Opt::flag("describe", "Show where groups stand and how far behind they are.");
pub(crate) const DRY_RUN: Opt = Opt::flag("dry-run", "With --reset-offsets: only show what would be done.");
pub(crate) const EXECUTE: Opt = Opt::flag("execute", "With --reset-offsets: do it.");
pub(crate) const EXPORT: Opt = Opt::flag("export", "With --reset-offsets: print the new offsets as CSV.");
pub(crate) const MEMBERS: Opt = Opt::flag("members", "With --describe: the members.").only_with(&["describe"]);
pub(crate) const OFFSETS: Opt = Opt::flag(
    "offsets",
    "With --describe: offsets and lag of each partition; what is shown if nothing else is asked for.",
)
.only_with(&["describe"]);
pub(crate) const TO_CURRENT: Opt = Opt::flag("to-current", "Reset to where the group stands.");
pub(crate) const TO_EARLIEST: Opt = Opt::flag("to-earliest", "Reset to the first record kept.");
pub(crate) const TO_LATEST: Opt = Opt::flag("to-latest", "Reset to the end.");
pub(crate) const VERBOSE: Opt = Opt::flag("verbose", "With --describe: more columns.").only_with(&["describe"]);
pub(crate) const BY_DURATION: Opt = Opt::required(
    "by-duration",
    Type::String,
    "duration",
    "Reset to where the log was this long ago. Format: 'PnDTnHnMnS'",
);
pub(crate) const COMMAND_CONFIG: Opt =
    Opt::required("command-config", Type::String, "command config property file", "A properties file for the clients.");
pub(crate) const FROM_FILE: Opt =
    Opt::required("from-file", Type::String, "path to CSV file", "Reset to the offsets in a file that --export wrote.");
pub(crate) const GROUP: Opt = Opt::required("group", Type::String, "group id", "The group; may be repeated.");
pub(crate) const SHIFT_BY: Opt =
    Opt::required("shift-by", Type::Long, "number-of-offsets", "Reset by so many records, forward or (negative) back.");
pub(crate) const TIMEOUT: Opt =
    Opt::required("timeout", Type::Long, "timeout (ms)", "How long to wait for the cluster.").or("30000");
pub(crate) const TO_DATETIME: Opt = Opt::required(
    "to-datetime",
    Type::String,
    "datetime",
    "Reset to the first record at or after a time. Format: 'YYYY-MM-DDThh:mm:ss.sss'",
);
pub(crate) const TO_OFFSET: Opt = Opt::required("to-offset", Type::Long, "offset", "Reset to an offset.");
