#!/bin/sh
# Restores the metadata quorum.
# This script runs `logbus runbook lost-controller --execute`.
#
# usage: lost-controller.sh [OPTION…]
#   --controllers LIST       all voters, as in controller.quorum.voters
#   --start-with COMMAND     starts controller $ID
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook lost-controller '--controllers --start-with' "$@"
