#!/bin/sh
# Migrates a cluster between Apache Kafka and logbus, one node at a time.
# Each FILE is the server.properties of a node.
# This script runs `logbus runbook migrate --execute`.
#
# usage: migrate.sh [OPTION…] FILE…
#   --to logbus|kafka        the new software (required)
#   --stop-with COMMAND      stops $SOFTWARE on node $ID, and waits for its exit
#   --start-with COMMAND     starts $SOFTWARE on node $ID
#   --steps N                stop after N nodes; 1 gives a canary
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

# A migration that has not begun is not a fault.
prefixes=$prefixes,preview=would
runbook migrate '--to --stop-with --start-with --steps' "$@"
