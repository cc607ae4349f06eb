# shellcheck shell=sh
# Every suite's `run` file starts by sourcing this. It changes to the repository's root, and sets `logbus` to the binary
# under test: LOGBUS_BIN, or else the release build. `make test-NAME` first builds that and installs the tools.
set -eu
root=$(cd "$(dirname "$0")/../../.." && pwd)
logbus=$(realpath -m "${LOGBUS_BIN:-$root/target/release/logbus}")
unset LOGBUS_BIN
cd "$root"
if [ ! -x "$logbus" ]; then
    echo "$0: there is no $logbus: run \`make release\`, or set LOGBUS_BIN" >&2
    exit 2
fi

# No test may request credentials from the instance metadata service of the machine that runs it.
export AWS_EC2_METADATA_DISABLED=true

# program SUITE/FILE [ARGUMENT...]: runs one of the suites' Python programs on the binary.
program() {
    file=tests/suites/$1
    shift
    echo "scripts/python $file --logbus $logbus $*"
    scripts/python "$file" --logbus "$logbus" "$@"
}

no_arguments() {
    [ $# = 0 ] && return
    echo "$0 takes no arguments. To run a part of the suite, start one of its programs with scripts/python" >&2
    exit 2
}
