#!/bin/sh
# Balances replicas and leaders, and reports hot keys.
# This script runs `logbus runbook skewed-partitions --execute`.
#
# usage: skewed-partitions.sh [OPTION…]
#   --topic TOPIC            check this topic's keys; may be repeated
#   --factor N               acceptable multiple of the mean (default: 2)
#   --throttle RATE          replication throttle per second (default: 50MB)
#   --plan FILE              write the plan to FILE, its undo to FILE.undo.json
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

export LOGBUS_UNDO_DIR="${LOGBUS_UNDO_DIR:-.}"
runbook skewed-partitions '--topic --factor --throttle --plan' "$@"
