#!/bin/sh
# Frees disk space, and restores offline log directories.
# This script runs `logbus runbook disk-full --execute`.
#
# usage: disk-full.sh [OPTION…]
#   --limit PERCENT          acceptable disk usage (default: 85)
#   --grow-with COMMAND      grows the disk of $DIR on broker $ID
#   --restart-with COMMAND   restarts broker $ID if a log directory is offline
#   --allow-downtime         accept outages that a restart cannot avoid
#   --move                   move replicas between a broker's log directories
#   --trim TOPIC             as a last resort, permanently delete old records
#   --keep TIME              age of the oldest record that --trim keeps
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook disk-full '--limit --grow-with --restart-with --trim --keep' "$@"
