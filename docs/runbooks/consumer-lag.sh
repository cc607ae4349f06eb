#!/bin/sh
# Says why a group is behind, starts consumers where that is what it lacks, and waits until it has caught up.
#
# usage: consumer-lag.sh [GROUP…] [--max 1000] [--start-with COMMAND] [-b HOST:PORT,…] [--dry-run] [--timeout 5m]
#   GROUP                  groups; all consumer groups without any
#   --max RECORDS          how many records left in a topic are well
#   --sample TIME          how long to watch the group read
#   --start-with COMMAND   starts consumers of the group $GROUP where none is seen, or where more of them would help
#   -C PROFILE, --command-config FILE   reach the cluster as with any logbus command
#
# exit codes: 0 no group is behind, now or from the beginning   1 a command was refused   2 wrong command line
#   3 the cluster was not reached   4 consumers were started, and a group is still behind
#   5 a group is behind or its lag is unknown, nothing was done
set -eu
# shellcheck source=docs/runbooks/common.sh
. "$(dirname "$0")/common.sh"

max=1000 sample=6s start_with=''
while [ $# -gt 0 ]; do
    case $1 in
        --max) value "$@" && max=$2 && shift 2 ;;
        --sample) value "$@" && sample=$2 && shift 2 ;;
        --start-with) value "$@" && start_with=$2 && shift 2 ;;
        *) common "$@" && shift "$shifted" ;;
    esac
done
case $max in *[!0-9]* | "") misused "$max is no number of records" ;; esac
ask_around
eval "set -- $names"

# shellcheck disable=SC2016 # jq variables
filters=$name_filters'
# An offset past the end belongs to another log: whatever the lag, the group does not read what arrives.
def is_behind: .min_unread > $max or .verdict.is == "past-end";
def is_unproven: IN("no-commit-seen", "others-first", "not-known-yet");
def hottest: .partitions | max_by(.lag // 0);
def is_skewed: (.partitions | length) > 1 and (hottest.lag // 0) * 10 >= .min_unread * 8;
def place($partition): "\(.topic)-\($partition.partition)";
def room: (.partitions | length) - .members;
# A consumer more helps only if it can take a lagging partition from a member that has several.
def has_shared_member: [.partitions[] | select(.verdict.is == "falling-behind" and .member != null) | .member] as $slow
    | any(.partitions | map(select(.member | IN($slow[]))) | group_by(.member)[]; length > 1);
def action: .verdict.is as $is
    | if $is == "stopped" then "start"
    elif $is == "falling-behind" then
        if is_skewed then "spread" elif .members == 0 then "tune" elif has_shared_member then "start" else "grow" end
    elif $is == "no-commits" then if .members == 0 then "start-unproven" else $is end
    elif $is | is_unproven then if .members == 0 and (.out_rate // 0) == 0 then "start-unproven" else "wait" end
    elif $is == "ok" or $is == "rewound" then "wait"
    else $is end;
def advice: (.group | shown) as $group | (.group | last_word) as $word | action as $action
    | if $action == "start" then select($starts | not)
        | "start consumers of \($group), up to \([room, 1] | max) more (--start-with does it)"
    elif $action == "start-unproven" then select($starts | not)
        | "start consumers of \($group), up to \(room) more (--start-with does it),",
        "but check first that none is running: one that uses assign() is not a member"
    elif $action == "spread" then
        "more consumers do not help \($group): only one can read \(place(hottest))",
        "spread its keys, or make that consumer faster: logbus topics skew \(.topic | last_word)"
    elif $action == "tune" then "\($group) assigns its own partitions: raise the parallelism or speed of that job"
    elif $action == "grow" then
        "each slow partition of \($group) has its own consumer already:",
        "make them faster, or add partitions (keys move): logbus topics alter"
    elif $action == "rebalancing" then
        "\($group) keeps rebalancing, and more consumers make that worse:",
        "if they exceed max.poll.interval.ms, raise it or lower max.poll.records;",
        "otherwise look for restarts: logbus groups describe --members \($word)"
    elif $action == "held-back" then
        "\($group) waits for \(.verdict.why.whose | shown), not for its consumers:",
        "see whether that is running or hanging: logbus explain lso \(.topic | last_word)"
    elif $action == "stalled" then
        [.partitions[] | select(.verdict.is == "stalled")] as $stuck | ($stuck | max_by(.lag)) as $worst
        | if ($stuck | length) < (.partitions | length) then
            "\($group) is stuck at offset \($worst.committed) of \(place($worst))"
                + " (\($stuck | length) of \(.partitions | length) partitions are stuck):",
            "look at that record and the log of its consumer: logbus groups describe \($word)"
        else "\($group) advances in no partition of \(.topic):",
            "look at the logs of its consumers: logbus groups describe --members \($word)" end
    elif $action == "no-commits" then
        "\($group) has members, but no committed offset in some partitions of \(.topic):",
        "check that its consumers commit: logbus groups describe \($word)"
    elif $action == "past-end" then
        "\($group) stands past the end of a log, as after a topic was made anew:",
        "offset-reset.sh --topic \(.topic + ":" + ([.partitions[] | select(.verdict.is == "past-end") | .partition]
            | join(",")) | word) --to-earliest \($word)"
    elif $action == "untold" then "the lag of \($group) on \(.topic) is unknown: logbus health"
    else empty end;
'
# lags FILTER: applies a jq filter to the rows of the last measurement.
lags() {
    of "$lag" --argjson max "$max" --argjson starts "$([ -n "$start_with" ] && echo true || echo false)" \
        --argjson named "$named" "$filters .data | $1"
}
named=$(for group; do jq -n --arg name "x$group" '$name[1:]'; done | jq -sc .)

# measure SAMPLE GROUP...
measure() {
    _sample=$1 && shift
    rm -f "$_around/incomplete"
    lag=$(noting lag --sample "$_sample" -o json -- "$@")
}

# A lag that could not be measured is not a small one.
is_known() {
    is_complete "the lag is unknown in some partitions or groups: logbus health"
    # shellcheck disable=SC2016 # jq variables
    _missing=$(lags '$named - map(.group) | map(shown) | join(", ")')
    [ -z "$_missing" ] || broken "the lag of $_missing is unknown: no committed offsets and no subscription"
}

measure 0s "$@"
# Rates show only over time. A group that is known to be stopped has none.
[ "$(lags 'any(.[]; is_behind and .verdict.is != "stopped")')" = false ] || measure "$sample" "$@"
if [ "$(lags 'any(.[]; is_behind)')" = false ]; then
    is_known
    well "$(lags 'map(.group) | unique | length') groups, none more than $max records behind"
fi

lags '.[] | select(is_behind) | "\(.group | shown) on \(.topic): "
    + (if .lag then "" else "at least " end) + "\(.min_unread) records left, "
    + (if .lag_ms then "the oldest waits for \(.lag_ms / 1000 | floor) s, " else "" end)
    + (.verdict | .is + (if .why.percent then " (reads \(.why.percent) % of what arrives)" else "" end)
        + (if (.why.rejoins // 0) > 0 then " (members rejoined \(.why.rejoins) times in \(.why.seconds) s)" else "" end))
    + (if .drains_in_s then ", caught up in \(.drains_in_s | ceil) s" else "" end)' | each found:
lags '.[] | select(is_behind and is_skewed)
    | "\(.group | shown) on \(.topic): partition \(hottest.partition) has \(hottest.lag) of them"
    + (if hottest.committed then ", and stands at offset \(hottest.committed)" else "" end)' | each found:
lags '.[] | select(is_behind) | advice' | each left:

start_consumers() {
    for GROUP; do
        export GROUP
        act "start consumers of $(shown "$GROUP"): $start_with" outside "$start_with"
    done
}
if [ -n "$start_with" ]; then
    eval "start_consumers $(lags 'map(select(is_behind and (action | startswith("start"))) | .group) | unique | @sh')"
fi

[ -z "$dry_run" ] || broken "nothing was changed (--dry-run)"
# shellcheck disable=SC2016 # jq variables
waits=$(lags 'map(select(is_behind and (action | . == "wait" or ($starts and startswith("start")))) | .group) | unique | @sh')
wait_for() { holds wait --until "lag-below=$max" --quiet --timeout "$timeout" -- "$@"; }
if [ -n "$waits" ]; then
    say "do: wait until at most $max records are left, at most $timeout"
    eval "wait_for $waits"
fi
measure 0s "$@"
still=$(lags 'map(select(is_behind) | "\(.group | shown) on \(.topic): \(.min_unread)") | join(", ")')
[ -z "$still" ] || broken "records are left: $still"
is_known
mended "no group is more than $max records behind"
