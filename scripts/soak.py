#!/usr/bin/env python3
"""Runs the tests of `make test` many times beside busy loops, to find those that lean on chance or on the clock.

Each run has a network of its own, so that several at once do not take each other's ports: that takes root.
"""

import argparse
import json
import os
import re
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# As many at once as `make test`, each time beside other ones (which the runner counts as unstable), and a failure is told at once.
RUNNER = [f"--test-threads={(os.cpu_count() or 1) + 2}", "-Zunstable-options", "--shuffle", "--nocapture"]


def suite(words: list[str]) -> str:
    """Builds once, and gives a script that runs every step, also after one that is red."""
    build = ["cargo", "test", "--profile", "quick", "--no-run", "--message-format=json-render-diagnostics"]
    built = map(json.loads, subprocess.check_output(build, cwd=ROOT, text=True).splitlines())
    steps = []
    for program in (message for message in built if message.get("executable")):
        if program["profile"]["test"]:
            room = os.path.dirname(program["manifest_path"])
            slow = ["--include-ignored"] if program["target"]["name"] == "it" else []
            steps.append(["env", "-C", room, "RUSTC_BOOTSTRAP=1", program["executable"], *RUNNER, *slow, *words])
        else:
            logbus = os.environ.get("LOGBUS_BIN", program["executable"])
            steps.append(["env", f"LOGBUS_BIN={logbus}", "tests/suites/parity/run", "--stored"])
    lines = [f"{shlex.join(step)} || red=1" for step in sorted(steps)]
    return "\n".join(["ip link set lo up || exit", "red=0", *lines, "exit $red"])


def is_green(script: str, log: Path) -> bool:
    began = time.monotonic()
    with log.open("w") as out:
        command = ["unshare", "--net", "sh", "-c", script]
        code = subprocess.call(command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=out, stderr=out)
    failed = re.findall(r"^test (\S+) \.\.\. FAILED", log.read_text(errors="replace"), re.MULTILINE)
    verdict = f"{'RED' if code else 'green'} after {(time.monotonic() - began) / 60:.0f} min: {log}"
    print(verdict, *failed, sep="\n  ", flush=True)
    return code == 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--runs", type=int, default=10, help="(default: %(default)s)")
    parser.add_argument("--at-once", type=int, default=2, help="(default: %(default)s)")
    parser.add_argument("--busy-loops", type=int, default=3, help="(default: %(default)s)")
    parser.add_argument("--logs", type=Path, default=ROOT / "target/soak", help="(default: target/soak)")
    parser.add_argument("words", nargs="*", help="for the test runner, behind `--`: names of tests, or `--skip NAME`")
    given = parser.parse_args()
    script = suite(given.words)
    given.logs.mkdir(parents=True, exist_ok=True)
    loops = [subprocess.Popen(["sh", "-c", "while :; do :; done"]) for _ in range(given.busy_loops)]
    try:
        with ThreadPoolExecutor(given.at_once) as pool:
            green = sum(pool.map(lambda run: is_green(script, given.logs / f"{run + 1}.log"), range(given.runs)))
    finally:
        for loop in loops:
            loop.kill()
    print(f"{green} of {given.runs} runs are green")
    return int(green < given.runs)


if __name__ == "__main__":
    sys.exit(main())
