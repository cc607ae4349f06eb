#!/bin/sh
# Ends transactions that nobody will end: readers of committed records stand still before them, and logs are not compacted.
#
# usage: hanging-transaction.sh [--topic TOPIC]… [--older-than 15m] [--open] [-b HOST:PORT,…] [--dry-run] [--timeout 5m]
#   --topic TOPIC       only in this topic; may be repeated; all topics without it
#   --older-than TIME   no producer's transaction.timeout.ms may be longer than this
#   --open              also abort running transactions that are older; their records are lost and their producers fenced
#   -C PROFILE, --command-config FILE   reach the cluster as with any logbus command
#
# exit codes: 0 no transaction hangs, now or from the beginning   1 a command was refused   2 wrong command line
#   3 the cluster was not reached   4 some were ended, others are open   5 some are open, nothing was done
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

topics='' older=15m open=''
while [ $# -gt 0 ]; do
    case $1 in
        --topic) value "$@" && topics="$topics --topic $2" && shift 2 ;;
        --older-than) value "$@" && older=$2 && shift 2 ;;
        --open) open=1 && shift ;;
        *) common "$@" && shift "$shifted" ;;
    esac
done
[ -z "$arguments" ] || misused "there is nothing to name:$arguments"
ask_around

# Those that no coordinator knows, and those that one still waits for.
# shellcheck disable=SC2086 # words, two a topic
hanging() { noting transactions find-hanging $topics --older-than "$older" -o json; }
open_for_long() { noting transactions list --state Ongoing,PrepareCommit,PrepareAbort --longer-than "$older" -o json; }
# The same, without those that write only to other topics than the named ones.
ongoing() {
    _listed=$(open_for_long) || return
    _ids=$(of "$_listed" '[.data[].transactional_id] | @sh')
    if [ -z "$topics" ] || [ -z "$_ids" ]; then
        say "$_listed"
        return
    fi
    _described=$(eval "noting transactions describe -o json -- $_ids") || return
    of "$_described" --arg topics "$topics " '.data |= map(select(
        any(.partitions[]; sub("-[0-9]+$"; "") as $topic | $topics | contains(" --topic \($topic) "))))'
}
ongoing >"$_around/ongoing" &
listing=$!
code=0
hang=$(hanging) || code=$?
wait "$listing" || code=$?
# What still writes to the temporary directory is waited for before it goes.
[ "$code" = 0 ] || { wait && exit "$code"; }
late=$(cat "$_around/ongoing")
of "$hang" '.data[] | "\(.topic)-\(.partition): producer \(.producer_id) hangs since offset \(.transaction_start)"' | each found:
of "$late" --arg older "$older" "$name_filters"' .data[]
    | "\(.transactional_id | shown): \(.state) for longer than \($older), known to its coordinator \(.coordinator)"' | each found:
if [ "$(of "$hang" '.data | length')" = 0 ] && [ "$(of "$late" '.data | length')" = 0 ]; then
    is_complete "some transactions could not be checked: logbus explain lso"
    [ -n "$topics" ] || sees_everything
    well "no transaction is open for longer than $older"
fi

for at in $(of "$hang" '.data[] | "\(.topic):\(.partition)/\(.transaction_start)"'); do
    act "abort the transaction in ${at%/*} from offset ${at#*/} on" \
        lb transactions abort "${at%/*}" --start-offset "${at#*/}" --yes
done
of "$late" "$name_filters"' .data[] | select(.state != "Ongoing")
    | "its coordinator is ending \(.transactional_id | shown), and cannot: the log of broker \(.coordinator)"' |
    each left:
eval "set -- $(of "$late" '[.data[] | select(.state == "Ongoing") | .transactional_id] | @sh')"
for id; do
    if [ -n "$open" ]; then
        act "abort the running transaction of $(shown "$id"): its records are lost, and its producer is fenced" \
            lb transactions abort --transactional-id="$id" --yes
    else
        say "left: $(shown "$id") ends at its transaction.timeout.ms, or when it commits; it is not hanging"
        say "left: aborting it loses its records; do that (--open) only if its producer is gone for good"
    fi
done
[ -z "$dry_run" ] || broken "nothing was changed (--dry-run)"

# Markers are written by the brokers in their own time.
none_is_open() { [ "$(hanging | jq '.data | length')" = 0 ] && [ "$(ongoing | jq '.data | length')" = 0 ]; }
if [ "$acted" = 1 ] && { [ -n "$open" ] || [ "$(of "$late" '.data | length')" = 0 ]; }; then
    until_it none_is_open || :
fi
rm -f "$_around/incomplete"
none_is_open || broken "transactions are open for longer than $older"
is_complete "some transactions could not be checked: logbus explain lso"
mended "no transaction is open for longer than $older"
