#!/bin/sh
# Moves where a group stands, with a way back. Without a place to go to, it mends what is broken: offsets that lie outside
# of their log, because records expired or were deleted or the topic was made anew, go to the nearest end of it.
#
# usage: offset-reset.sh GROUP [--topic TOPIC[:0,1]]… [PLACE] [--stop-with COMMAND] [--start-with COMMAND]
#                        [-b HOST:PORT,…] [--dry-run] [--timeout 5m]
#   --topic TOPIC          only this topic, or some partitions of it; all that the group has committed without it
#   PLACE                  --to-earliest, --to-latest, --to-datetime TIME, --by-duration TIME, --to-offset N or --shift-by N,
#                          as in logbus groups reset-offsets
#   --stop-with COMMAND    stops the consumers of $GROUP: offsets move only while the group has no members
#   --start-with COMMAND   starts them again
#   --backup FILE          where the way back is written
#   -C PROFILE, --command-config FILE   reach the cluster as with any logbus command
#
# exit codes: 0 the group stands where it shall, now or from the beginning   1 a command was refused, or the group has
#   members   2 wrong command line   3 the cluster was not reached   4 offsets were moved, and are not where they shall be
#   5 offsets are to be moved, nothing was done
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

topics='' place='' amount='' stop_with='' start_with='' backup=''
while [ $# -gt 0 ]; do
    case $1 in
        --topic) value "$@" && topics="$topics --topic $2" && shift 2 ;;
        --to-earliest | --to-latest) place=$1 && shift ;;
        --to-datetime | --by-duration | --to-offset | --shift-by) value "$@" && place=$1 amount=$2 && shift 2 ;;
        --stop-with) value "$@" && stop_with=$2 && shift 2 ;;
        --start-with) value "$@" && start_with=$2 && shift 2 ;;
        --backup) value "$@" && backup=$2 && shift 2 ;;
        *) common "$@" && shift "$shifted" ;;
    esac
done
eval "set -- $names"
if [ $# != 1 ] || [ -z "$1" ]; then misused "name one group"; fi
export GROUP="$1"
group=$(shown "$GROUP")

reset() {
    # shellcheck disable=SC2086 # words, two a topic
    lb groups reset-offsets ${topics:---all-topics} "${place:---to-current}" ${amount:+"$amount"} -o json "$@" -- "$GROUP"
}

plan=$(reset)
moves=$(of "$plan" -c '[.data.moves[] | select(.committed != .new)]')
[ "$moves" != "[]" ] || well "$group stands where it shall in $(of "$plan" '.data.moves | length') partitions"
of "$moves" '.[] | "\(.topic)-\(.partition): " + (if .committed then "committed \(.committed)" else "nothing is committed" end)
    + ", goes to \(.new)" + (if .committed == null then "" elif .new > .committed then ", \(.new - .committed) \(if .note == "before-start" then "are gone" else "skipped" end)"
    else ", \(.committed - .new) again" end)' | each found:

state=$(of "$plan" .data.state)
case $state in
    Empty | Dead) ;;
    *)
        say "found: $group is $state: it has members, which would commit over it"
        if [ -z "$stop_with" ]; then
            say "left: stop its consumers (--stop-with does it)"
            broken "nothing was changed: $group has members"
        fi
        act "stop the consumers of $group: $stop_with" outside "$stop_with"
        [ -n "$dry_run" ] || holds wait --until group-empty --quiet --timeout "$timeout" -- "$GROUP"
        ;;
esac

if [ -n "$dry_run" ]; then
    say "would: move $(of "$moves" length) offsets of $group"
    [ -z "$start_with" ] || say "would: start the consumers of $group: $start_with"
    broken "nothing was changed (--dry-run)"
fi
: "${backup:=${LOGBUS_UNDO_DIR:-.}/offset-reset-$(printf %s "$GROUP" | tr -c 'A-Za-z0-9._-' _)-$(seconds).json}"
say "do: move $(of "$moves" length) offsets of $group"
moved=$(reset --execute --backup "$backup") || failed "move the offsets of $group"
acted=1
say "undo: logbus groups undo-reset $(word "$backup") --execute"

# What was carried out, not what was planned: the end of a log moves on.
described=$(partly groups describe -o json -- "$GROUP")
wrong=$(of "$described" --argjson plan "$moved" '[.data[].offsets[] as $now | $plan.data.moves[]
    | select(.topic == $now.topic and .partition == $now.partition and .new != $now.committed)
    | "\(.topic)-\(.partition)"] | join(", ")')
[ -z "$wrong" ] || broken "$group does not stand where it shall: $wrong"
if [ -n "$start_with" ]; then
    act "start the consumers of $group: $start_with" outside "$start_with"
    holds wait --until group-stable --quiet --timeout "$timeout" -- "$GROUP"
fi
mended "$group stands where it shall in $(of "$moved" '.data.moves | length') partitions"
