#!/bin/sh
# Finds out why tiered topics are not uploaded, and waits for the uploads after your repair.
# This script runs `logbus runbook stalled-uploads --execute`.
#
# usage: stalled-uploads.sh [OPTION…]
#   --topic TOPIC            check only this topic; may be repeated
#   --repair-with COMMAND    shell command that repairs the cause
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook stalled-uploads '--topic --repair-with' "$@"
