#!/bin/sh
# Aborts the transactions that block read_committed consumers.
# This script runs `logbus runbook hanging-transaction --execute`.
#
# usage: hanging-transaction.sh [OPTION…]
#   --topic TOPIC            check only this topic; may be repeated
#   --older-than TIME        abort only older transactions (default: 15m)
#   --open                   also abort running ones; their records are lost
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

runbook hanging-transaction '--topic --older-than' "$@"
