# shellcheck shell=sh
# Turns a script's command line into one for `logbus runbook`. The scripts source this file.
#
# Unlike that command, a script makes changes unless it gets --dry-run, and it has its own line prefixes.
prefixes=note=found,step=do,next=left,healthy=well,fixed=mended
prefixes=$prefixes,preview=broken,unresolved=broken,unknown=broken,failed=broken

# Prints the comment at the top of the script.
usage() {
    awk 'NR > 1 { if (!/^#/) exit; sub(/^# ?/, ""); print }' "$0"
    cat <<'END'
  -b HOST:PORT,…, -C PROFILE, --command-config FILE   select the cluster
  --dry-run                only print the steps
  --timeout TIME           limit for each COMMAND and each wait (default: 5m)

exit codes: 0 healthy or fixed   1 a step failed   2 invalid command line
  3 the cluster is unreachable   4 not fixed by the changes
  5 not healthy or unknown, and nothing was changed
END
}

usage_error() {
    printf '%s\n' "error: $*" "hint: ${0##*/} --help" >&2
    exit 2
}

# runbook NAME OPTIONS ARGUMENT...: runs a runbook. OPTIONS lists those of the script's options that take a value.
runbook() {
    _name=$1 _options=" $2 -b --bootstrap-server -C --profile --command-config --timeout "
    shift 2
    _mode=--execute _option='' _only_names=''
    # Each round takes an argument from the front of the list, and appends its translation.
    for _word; do
        shift
        if [ -n "$_option" ]; then
            [ "$_word" != --dry-run ] || usage_error "$_option needs a value"
            [ "$_option" != --timeout ] || _option=--step-timeout
            # For these options, an empty value is the same as none.
            case $_option=$_word in
                --start-with= | --stop-with= | --restart-with= | --grow-with=) ;;
                -b= | --bootstrap-server= | -C= | --profile= | --command-config=) ;;
                --controllers= | --backup= | --plan= | --trim= | --keep= | --steps=) ;;
                *) set -- "$@" "$_option=$_word" ;;
            esac
            _option=''
            continue
        fi
        if [ -z "$_only_names" ]; then
            case $_word in
                --) _only_names=1 ;;
                -h | --help) usage && exit 0 ;;
                --dry-run) _mode=--dry-run && continue ;;
                -*) case $_options in *" $_word "*) _option=$_word && continue ;; esac ;;
            esac
        fi
        set -- "$@" "$_word"
    done
    [ -z "$_option" ] || usage_error "$_option needs a value"
    command -v "${LOGBUS:=logbus}" >/dev/null || usage_error "logbus is not on the PATH; set LOGBUS to its path"
    exec "$LOGBUS" runbook "$_name" "$_mode" --prefixes="$prefixes" "$@"
}
