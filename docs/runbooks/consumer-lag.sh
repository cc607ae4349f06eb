#!/bin/sh
# Finds out why groups lag, and starts consumers where that helps.
# This script runs `logbus runbook consumer-lag --execute`.
#
# usage: consumer-lag.sh [OPTION…] [GROUP…]
#   --max RECORDS            acceptable lag on a topic (default: 1000)
#   --sample TIME            time for which to measure rates (default: 6s)
#   --start-with COMMAND     starts consumers of $GROUP
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook consumer-lag '--max --sample --start-with' "$@"
