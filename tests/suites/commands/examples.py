"""Checks that the examples in the docs of the last release still run, except for those in BREAKS.

Each page runs with that release's binary and with the new one, each time on a new cluster of that release. An example
must keep its exit code, and must not begin to hang. Its JSON must keep the fields that its page or a `.data` path names.
"""

import argparse
import json
import re
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from enum import Enum
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from tests.harness import ROOT, run
from tests.suites.commands import sandbox, shell
from tests.suites.upgrade import documented_steps, previous_release


class Mode(Enum):
    SCRIPT = "without a terminal"
    TERMINAL = "on a terminal that nobody types in"
    JSON = "with -o json"


class Page(NamedTuple):
    path: str
    lines: list[str]
    # Words that include the documented JSON fields of its examples.
    names: set[str]


class Difference(NamedTuple):
    line: str
    description: str
    # The name of a JSON field that has vanished. Without one, the exit code has changed.
    field: str | None = None


class Break(NamedTuple):
    # A pattern for the examples that differ.
    example: str
    # Words of its step in docs/upgrading.md.
    step: str
    # As in a Difference.
    field: str | None = None

    def allows(self, difference: Difference) -> bool:
        return self.field == difference.field and re.search(self.example, difference.line) is not None


# The intended differences from the last release. Each release empties this list.
BREAKS: list[Break] = [
    Break(r"^logbus lag\b", step="`verdict`", field="verdict"),
    Break(r"^logbus lag\b", step="`finding`", field="finding"),
    Break(r"^logbus topics alter .*--partitions", step="adding partitions"),
    # The cluster has no bucket, so the page cannot create its tiered topic. `produce` used to create a plain one.
    Break(r"^seq 1000000 \| logbus produce|remote\.storage\.enable=false", step="no longer creates a missing topic"),
]

PROGRAMS = {"logbus", "echo", "printf", "seq", "sed", "jq", "head", "tail", "grep"}
# An example that matches one of these cannot run here.
SKIPPED = {
    "starts a server": r"logbus (broker|admin|demo|cluster (start|stop|kill)|sim|bench)(?![\w-])|&$",
    "has a placeholder": r"\$[\w({]|`|…|\.\.\.|\s[A-Z][A-Z_]+(\s|$)(?!.*['\"])",
    "names another host": r"://(?!(localhost|127\.0\.0\.1):8082)|[\w.-]:\d{4,5}\b(?<!localhost:9092)"
    r"(?<!127\.0\.0\.1:9092)(?<!localhost:8082)(?<!127\.0\.0\.1:8082)|--ssh|--proxy",
    "needs a second cluster or Connect": r"(-C|--to-profile) (dr|new|old)\b|logbus connect ",
    "runs a command of the user": r"--([a-z]+-)?with\s",
    "names a path outside its directory": r"(^|[\s=<>])(~|\.\./|/(?!dev/null))",
    "runs until it is stopped": r"--follow|--watch|logbus sql$|logbus (top|events)\b(?!.*--once)|logbus wait "
    r"|consume (?!.*(-n |--until|--idle))|^logbus produce [^<]*$",
}
USAGE_ERROR = 2
CONNECTION = f"-b {sandbox.BROKER} --schema-registry http://{sandbox.ADMIN}"
KAFKA_CONNECTION = f"--bootstrap-server {sandbox.BROKER}"
SETUP = (
    # This changes nothing, but fails until every controller has registered.
    "until logbus features upgrade group.version=1 --execute; do sleep 0.2; done",
    # This fails until every voter has reported its directory ID.
    "until logbus features upgrade kraft.version=1 --dry-run; do sleep 0.2; done",
    "logbus topics create orders payments clicks --partitions 3",
    *(
        f"seq 60 | sed 's/.*/key-&:{{\"amount\":&}}/' | logbus produce {t} -k :"
        for t in ("orders", "payments", "clicks")
    ),
    # The last release runs these lines, and this tool creates a group in every release.
    f"logbus kafka-consumer-groups {KAFKA_CONNECTION} --group billing --topic orders --reset-offsets --to-offset 5 --execute",
    *(f"logbus profiles create {name} {CONNECTION}" for name in ("prod", "staging")),
    "touch client.properties admin.properties alice.properties",
)


def examples(page: str) -> list[str]:
    """Returns the command lines that run logbus. In a block with prompts, the other lines are output."""
    found = []
    for language, block in re.findall(r"^ *```(\w*)\n(.*?)^ *```", page, re.MULTILINE | re.DOTALL):
        lines = [line.strip() for line in re.sub(r"\\\n\s*", "", block).splitlines()]
        if language in ("sh", "bash", "shell"):
            found += lines
        else:
            found += [line.removeprefix("$ ") for line in lines if line.startswith("$ ")]
    return [line for line in (re.sub(r"(^|\s+)#.*", "", line) for line in found) if re.search(r"\blogbus ", line)]


def reason_to_skip(line: str) -> str | None:
    unquoted = re.sub(r"'[^']*'|\"[^\"]*\"", "", line)
    programs = {part.split()[0] for part in re.split(r"[|;&]+", unquoted) if part.strip()}
    reason = next((reason for reason, pattern in SKIPPED.items() if re.search(pattern, line)), None)
    return reason or (None if programs <= PROGRAMS else "needs another program")


def names_in(page: str) -> set[str]:
    """Returns the words that a page shows as code. The comment of an example is prose."""
    code = "\n".join(re.findall(r"```.*?```|`[^`]+`", page, re.DOTALL))
    return set(re.findall(r"\w+", re.sub(r"\s# .*", "", code)))


def pages(commit: str, selection: re.Pattern[str], counts: Counter[str]) -> Iterator[Page]:
    """Returns the pages that have examples that can run here, and counts the examples."""
    # Any page may show a field in a path for jq.
    jq_paths = run("git", "-C", ROOT, "grep", "-hoE", r"\.data[][a-z_.]*", commit, "--", "*.md")
    jq_names = set(re.findall(r"\w+", jq_paths))

    for path in run("git", "-C", ROOT, "ls-tree", "-r", "--name-only", commit, "README.md", "docs").split():
        if not path.endswith(".md") or not selection.search(path):
            continue

        text = run("git", "-C", ROOT, "show", f"{commit}:{path}")
        lines = examples(text)
        counts.update(f"skipped: {reason}" if reason else "examples" for reason in map(reason_to_skip, lines))
        if runnable := [line for line in lines if not reason_to_skip(line)]:
            yield Page(path, runnable, names_in(text) | jq_names)


def play(options: argparse.Namespace, logbus: Path, lines: list[str], has_terminal: bool) -> list[shell.Result]:
    # A page that creates a topic must not find it.
    created = re.findall(r"topics create (\w+)", "\n".join(lines))
    setup = [*SETUP, *(f"logbus topics delete {topic} --if-exists --yes" for topic in created)]
    with sandbox.start(logbus, options.old, 3, setup) as box:
        return [box.run(line, has_terminal=has_terminal, timeout_s=options.timeout) for line in lines]


def with_json(line: str) -> str:
    is_one_command = line.startswith("logbus ") and not re.search(r"[|;&<>]|\s-o\s", line)
    return f"{line} -o json 2>/dev/null" if is_one_command else line


def fields(value: object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Returns the paths of all fields. The items of a list count as one."""
    if isinstance(value, list):
        for item in value:
            yield from fields(item, path)
    elif isinstance(value, dict):
        for key, item in value.items():
            yield (*path, key)
            yield from fields(item, (*path, key))


def fields_of(result: shell.Result) -> set[tuple[str, ...]]:
    try:
        return set(fields(json.loads(result.text)))
    except ValueError:
        return set()


def compare(page: Page, line: str, old: shell.Result, new: shell.Result) -> Iterator[Difference]:
    # The release has rejected this command line, or has not finished it, so no program relies on the result.
    if old.code in (USAGE_ERROR, shell.HANGS):
        return

    if old.code != new.code:
        outcome = "hangs" if new.code == shell.HANGS else f"exits with {new.code} instead of {old.code}"
        yield Difference(line, f"{outcome}\n{old.text[-300:]}\n---\n{new.text[-500:]}")
        return

    vanished = fields_of(old) - fields_of(new)
    for path in sorted(vanished):
        if path[:-1] not in vanished and path[-1] in page.names:
            yield Difference(line, f"lacks the field {'.'.join(path)}", field=path[-1])


def differences(options: argparse.Namespace, page: Page, mode: Mode) -> Iterator[Difference]:
    lines = [with_json(line) for line in page.lines] if mode is Mode.JSON else page.lines
    olds, news = (play(options, binary, lines, mode is Mode.TERMINAL) for binary in (options.old, options.logbus))
    for line, old, new in zip(lines, olds, news, strict=True):
        yield from compare(page, line, old, new)


def check(options: argparse.Namespace, selected: list[Page]) -> Iterator[str]:
    """Returns the differences that BREAKS lacks, and the entries of BREAKS that no example needs."""
    unused = set(BREAKS)
    for page in selected:
        print(f"{page.path}: {len(page.lines)} examples", flush=True)
        for mode in Mode:
            for difference in differences(options, page, mode):
                allowing = {intended for intended in BREAKS if intended.allows(difference)}
                unused -= allowing
                if not allowing:
                    yield f"{page.path}, {mode.value}: `{difference.line}` {difference.description}"

    # A page that was left out may need them.
    if not options.pages.pattern:
        yield from (f"no example needs {intended}: remove it from BREAKS" for intended in unused)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=Path, default=ROOT / "target/release/logbus", help="the new binary")
    parser.add_argument("--old", type=Path, help="the release's binary (default: LOGBUS_OLD_BIN, or a cached build)")
    parser.add_argument("--pages", type=re.compile, default="", metavar="REGEX", help="run only these")
    parser.add_argument("--timeout", type=float, default=25, metavar="SECONDS", help="a slower example hangs")
    parser.add_argument("--list", action="store_true", help="only print the examples that would run")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    release = previous_release.find()
    counts = Counter[str]()
    selected = list(pages(release.commit, options.pages, counts))
    if not selected:
        raise SystemExit(f"no selected page of {release.version} has an example that can run")
    if options.list:
        print(*(f"{page.path}: {line}" for page in selected for line in page.lines), sep="\n")
        return 0

    # The build of the release needs the network, which the namespace lacks.
    options.old = (options.old or previous_release.binary()).resolve()
    options.logbus = options.logbus.resolve()
    sandbox.enter_namespace()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    steps = documented_steps.steps_from(release.version)
    undocumented = [intended for intended in BREAKS if intended.step not in steps]
    problems = (f"docs/upgrading.md has no step from {release.version} for {intended}" for intended in undocumented)
    for problem in chain(problems, check(options, selected)):
        counts["failures"] += 1
        print(f"FAILED: {problem}", flush=True)

    print(*(f"{count:5} {name}" for name, count in sorted(counts.items())), sep="\n")
    return int(counts["failures"] > 0)


if __name__ == "__main__":
    sys.exit(main())
