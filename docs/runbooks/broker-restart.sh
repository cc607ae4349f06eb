#!/bin/sh
# Checks one broker, and restarts it safely.
# This script runs `logbus runbook broker-restart --execute`.
#
# usage: broker-restart.sh [OPTION…] ID
#   --restart-with COMMAND   restarts broker $ID; without it, only check
#   --allow-downtime         accept outages that a restart cannot avoid
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook broker-restart '--restart-with' "$@"
