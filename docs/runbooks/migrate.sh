#!/bin/sh
# Migrates a running cluster between Apache Kafka and logbus, one node at a time, on the same directories.
# It can be run again after an interruption. The opposite --to rolls back.
#
# usage: migrate.sh --to logbus|kafka --stop-with COMMAND --start-with COMMAND [--steps N] [-b HOST:PORT,…] FILE…
#   FILE…                   the server.properties of every node
#   --stop-with COMMAND     stops $SOFTWARE (kafka or logbus) on node $ID with SIGTERM, and waits until it has exited
#   --start-with COMMAND    starts $SOFTWARE on node $ID, and need not wait until it is ready
#   --steps N               stops after N nodes; 1 gives a canary
#   --dry-run               only prints the steps
#   --timeout 5m            how long each node may take to be in sync again
#   -C PROFILE, --command-config FILE   reach the cluster as with any logbus command
#
# exit codes: 0 the steps are done   1 a command failed   2 wrong command line   3 the cluster was not reached
#   4 a node was switched, and is not in sync   5 a check failed, and nothing was changed
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

to='' stop_with='' start_with='' steps=''
while [ $# -gt 0 ]; do
    case $1 in
        --to) value "$@" && to=$2 && shift 2 ;;
        --stop-with) value "$@" && stop_with=$2 && shift 2 ;;
        --start-with) value "$@" && start_with=$2 && shift 2 ;;
        --steps) value "$@" && steps=$2 && shift 2 ;;
        *) common "$@" && shift "$shifted" ;;
    esac
done
case $to in
    logbus) from=kafka ;;
    kafka) from=logbus ;;
    *) misused "--to must be logbus or kafka" ;;
esac
case $steps in *[!0-9]*) misused "--steps must be a number" ;; esac
if [ -z "$dry_run" ] && { [ -z "$stop_with" ] || [ -z "$start_with" ]; }; then
    misused "--stop-with and --start-with are required"
fi
eval "set -- $names"

# hook COMMAND SOFTWARE: runs the operator's command for node $ID.
hook() { ID=$ID SOFTWARE=$2 sh -c "$1" </dev/null; }

# is_in_sync FILE…: whether node $ID runs the new software, and every node is in sync.
is_in_sync() {
    status=$(lb migrate status -o json -- "$@" 2>/dev/null) || return 1
    [ "$(of "$status" --argjson id "$ID" '.data.nodes[] | select(.id == $id) | .software')" = "$to" ]
}

plan=$(holds migrate plan --to "$to" -o json -- "$@")
[ -n "$plan" ] || broken "the migration cannot be planned"
if [ "$(of "$plan" '.data.blockers | length')" != 0 ]; then
    of "$plan" '.data.blockers[] | "\(.check): \(.nodes | map("node \(.): ") | add // "")\(.detail)"' | each found:
    broken "the cluster cannot move to $to yet: see logbus migrate check"
fi
nodes=$(of "$plan" --argjson steps "${steps:-null}" '.data.steps[:$steps][].node')
[ -n "$nodes" ] || well "no node is left to move to $to"

for ID in $nodes; do
    act "stop $from on node $ID" hook "$stop_with" "$from"
    act "start $to on node $ID" hook "$start_with" "$to"
    [ -z "$dry_run" ] || continue
    say "do: wait until every node is in sync, at most $timeout"
    if ! until_it is_in_sync "$@"; then
        lb migrate status -- "$@" >&2 || true
        say "undo: stop $to on node $ID, and start $from"
        broken "the cluster is not in sync after node $ID moved to $to"
    fi
done
act "elect the preferred leaders" lb partitions elect --all
mended "moved to $to: node $(printf '%s' "$nodes" | tr '\n' ',')"
