# shellcheck shell=sh
# What the runbooks share. Sourced, never run.
#
# A script says on stdout what it finds and does, a line each, and the last line is its verdict:
#   found:   what is wrong            do:   what it does now        would:   what it would do (--dry-run)
#   left:    what a person decides    undo: how to take it back
#   well:    nothing was wrong        mended: it was, and is well now        broken: it still is

# Names that begin with _ are of the functions here: in a shell every variable is everybody's.
bootstrap='' config='' profile='' dry_run='' timeout=5m arguments='' names=''
acted=0 shifted=0

# The comment at the head of the script is its help.
usage() { awk 'NR > 1 { if (!/^#/) exit; sub(/^# ?/, ""); print }' "$0"; }

misused() {
    printf '%s\n' "error: $*" "hint: ${0##*/} --help" >&2
    exit 2
}

# value OPTION VALUE...: an option that takes a value has one.
value() { [ $# -ge 2 ] || misused "$1 needs a value"; }

# common "$@": takes an option that every script has, or an argument; `shifted` is how many words that were.
common() {
    shifted=2
    case $1 in
        -b | --bootstrap-server) value "$@" && bootstrap=$2 ;;
        -C | --profile) value "$@" && profile=$2 ;;
        --command-config) value "$@" && config=$2 ;;
        --timeout) value "$@" && in_seconds "$2" >/dev/null && timeout=$2 ;;
        --dry-run) dry_run=1 shifted=1 ;;
        -h | --help) usage && exit 0 ;;
        --) shifted=$# && shift && for _name; do argument "$_name"; done ;;
        -*) misused "there is no option $1" ;;
        *) argument "$1" && shifted=1 ;;
    esac
}

# argument TEXT: adds TEXT to $arguments as it is, and to $names quoted for `eval "set -- $names"`.
argument() {
    arguments="$arguments $1"
    names="$names $(jq -nr --arg name "x$1" '$name[1:] | @sh')"
}

command -v jq >/dev/null || { echo "error: jq is not installed" >&2; exit 2; }
command -v "${LOGBUS:=logbus}" >/dev/null || { echo "error: logbus is not on the PATH; LOGBUS names it" >&2; exit 2; }

# The native commands, on the cluster that was named; their exit codes are in docs/exit-codes.md.
lb() {
    # The connection options go before a `--`, after which everything is a name.
    _placed=''
    for _word; do
        shift
        if [ "$_word" = -- ] && [ -z "$_placed" ]; then
            set -- "$@" ${bootstrap:+-b "$bootstrap"} ${profile:+-C "$profile"} ${config:+--command-config "$config"}
            _placed=1
        fi
        set -- "$@" "$_word"
    done
    [ -n "$_placed" ] || set -- "$@" ${bootstrap:+-b "$bootstrap"} ${profile:+-C "$profile"} ${config:+--command-config "$config"}
    "$LOGBUS" "$@"
}

# holds COMMAND...: like lb, where exit code 5 is an answer, too.
holds() {
    lb "$@" || {
        _code=$?
        [ "$_code" = 5 ] || return "$_code"
    }
}

# partly COMMAND...: like lb, where a part that is missing (exit code 4) does not hide the rest; it was named on stderr.
partly() {
    lb "$@" || {
        _code=$?
        [ "$_code" = 4 ] || return "$_code"
    }
}

# noting COMMAND...: like partly, and records that a part was missing. Call ask_around first.
noting() {
    lb "$@" || {
        _code=$?
        [ "$_code" = 4 ] || return "$_code"
        : >"$_around/incomplete"
    }
}

# is_complete MESSAGE: ends the script if a result of `noting` was incomplete, because that cannot prove that all is well.
is_complete() {
    [ -e "$_around/incomplete" ] || return 0
    answered
    broken "$*"
}

# of JSON FILTER ARGS...: what jq makes of an answer.
of() {
    _answer=$1 && shift
    printf '%s\n' "$_answer" | jq -r "$@"
}

# jq filters for names that clients choose, such as group ids and transactional ids. Put them before a program.
name_filters=$(
    cat <<'END'
def hex: [(. / 16 | floor), . % 16] | map("0123456789abcdef"[.:. + 1]) | add;
def is_control: . < 32 or (. >= 127 and . < 160);

# A name in a sentence: on one line, and without characters that a terminal would obey.
def shown: explode | map(if is_control then "\\x" + hex else [.] | implode end) | add // "";

# A name in a command that an operator may paste: one shell word, quoted only if it has to be.
def word:
    if test("\\A[A-Za-z0-9._:,/@+-][A-Za-z0-9._:,/@+=-]*\\z") then .
    else "'" + (explode | map(
        if . == 39 or . == 92 then "'\\" + ([.] | implode) + "'"
        elif is_control then "'$'" + (if . > 127 then "\\xc2" else "" end) + "\\x" + hex + "''"
        else [.] | implode end) | add // "") + "'"
    end;

# The same as the last argument of a command, where a leading dash would make it an option.
def last_word: (if startswith("-") then "-- " else "" end) + word;
END
)

# shown NAME, word NAME: the same for a name in a shell variable.
shown() { jq -nr --arg name "x$1" "$name_filters"' $name[1:] | shown'; }
word() { jq -nr --arg name "x$1" "$name_filters"' $name[1:] | word'; }

say() { printf '%s\n' "$*"; }

# each PREFIX: the lines of stdin, each with it.
each() { while IFS= read -r _line; do say "$1 $_line"; done; }

# act WHAT COMMAND...: does it, or says what would be done. What the command prints is talk.
act() {
    _what=$1 && shift
    if [ -n "$dry_run" ]; then
        say "would: $_what"
        return 0
    fi
    say "do: $_what"
    acted=1
    "$@" >&2 || failed "$_what"
}

failed() {
    _code=$?
    say "broken: could not $1"
    exit "$([ "$_code" = 3 ] && echo 3 || echo 1)"
}

# outside COMMAND: runs the operator's own command, which finds $ID, $DIR and $GROUP in its environment. Whether the cluster
# is well afterwards tells more than how the command ended.
outside() { sh -c "$1" </dev/null || say "found: that ended with exit code $?"; }

# seconds: the clock. until_it COMMAND...: repeats it each second until it goes well or the time is over.
seconds() { date +%s; }
until_it() {
    _end=$(($(seconds) + $(in_seconds "$timeout")))
    until "$@"; do
        [ "$(seconds)" -lt "$_end" ] || return 1
        sleep 1
    done
}

# in_seconds TIME: 90s, 5m or 2h as seconds.
in_seconds() {
    _number=${1%[smh]}
    case $_number in *[!0-9]* | "") misused "$1 is no time such as 90s, 5m or 2h" ;; esac
    case $1 in
        *s) echo "$_number" ;;
        *m) echo $((_number * 60)) ;;
        *h) echo $((_number * 3600)) ;;
        *) misused "$1 is no time such as 90s, 5m or 2h" ;;
    esac
}

# ask_around: asks who answers, beside what the script does next. A silent broker is waited for once, not with every question.
ask_around() {
    [ -n "${_around:-}" ] || _around=$(mktemp -d)
    trap 'rm -rf "$_around"' EXIT
    {
        _code=0
        lb brokers list -o json >"$_around/brokers" 2>"$_around/missing" || _code=$?
        echo "$_code" >"$_around/code"
    } &
}

# around: leaves in $brokers what `brokers list` says. What was done may have brought somebody back, or driven him away.
around() {
    if [ -z "${_around:-}" ] || [ "$acted" = 1 ]; then ask_around; fi
    wait
    case $(cat "$_around/code") in
        0 | 4) brokers=$(cat "$_around/brokers") ;;
        *) cat "$_around/missing" >&2 && exit "$(cat "$_around/code")" ;;
    esac
}

# The four ends.
# answered: nobody's silence is taken for a good sign. Before a good word, an active controller and every broker that should
# serve have answered.
answered() {
    around
    [ "$(cat "$_around/code")" != 0 ] || return 0
    sed -n 's/^error: //p' "$_around/missing" | each found:
    broken "not everybody answers, so nobody can call it well: logbus health"
}

# sees_everything: ends the script if ACLs hide a part of the cluster, because that part may be broken.
sees_everything() {
    around
    [ "$(of "$brokers" .data.partial_view)" = true ] || return 0
    broken "cannot tell: this principal may not describe the whole cluster"
}

well() {
    answered
    say "well: $*"
    exit 0
}
mended() {
    # Nothing was done in a dry run, so nothing is well.
    [ -z "$dry_run" ] || { say "broken: nothing was changed (--dry-run)"; exit 5; }
    answered
    say "mended: $*"
    exit 0
}
broken() {
    say "broken: $*"
    [ "$acted" = 0 ] && exit 5
    exit 4
}
