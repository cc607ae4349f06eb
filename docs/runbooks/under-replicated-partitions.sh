#!/bin/sh
# Brings replicas back in sync.
# This script runs `logbus runbook under-replicated-partitions --execute`.
#
# usage: under-replicated-partitions.sh [OPTION…]
#   --start-with COMMAND     starts broker $ID
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook under-replicated-partitions '--start-with' "$@"
