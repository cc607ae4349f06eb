#!/bin/sh
# Resets a group's offsets. Without a target, it resets only those that are
# below the log start offset.
# This script runs `logbus runbook offset-reset --execute`.
#
# usage: offset-reset.sh [OPTION…] GROUP
#   --topic TOPIC[:0,1]      reset only this topic; may be repeated
#   --to-earliest            target: the earliest offset
#   --to-latest              target: the latest offset
#   --to-datetime TIME       target: the first record at or after this time
#   --by-duration TIME       target: this long ago
#   --to-offset N            target: this offset
#   --shift-by N             target: N records from the committed offset
#   --stop-with COMMAND      stops the consumers of $GROUP
#   --start-with COMMAND     starts them after the reset
#   --backup FILE            path of the undo file
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

export LOGBUS_UNDO_DIR="${LOGBUS_UNDO_DIR:-.}"
runbook offset-reset \
    '--topic --to-datetime --by-duration --to-offset --shift-by --stop-with --start-with --backup' "$@"
