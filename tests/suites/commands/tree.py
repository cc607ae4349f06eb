"""Reads the commands, their options and their examples from the binary's man pages."""

import re
import tempfile
from dataclasses import dataclass
from pathlib import Path

from tests.harness import run


@dataclass(frozen=True)
class Shape:
    """A combination of arguments that a command accepts."""

    options: tuple[str, ...]
    positionals: int


@dataclass(frozen=True)
class Command:
    name: str
    # The name of each option's value, which is empty for a flag.
    options: dict[str, str]
    positionals: tuple[str, ...]
    # The options of which exactly one is required.
    alternatives: tuple[str, ...]
    examples: tuple[Shape, ...]

    @property
    def is_change(self) -> bool:
        return "--dry-run" in self.options or bool(self.confirmation)

    @property
    def confirmation(self) -> list[str]:
        return [flag for flag in ("--execute", "--yes") if flag in self.options]


def cluster_commands(logbus: Path) -> list[Command]:
    """Returns the commands that connect to brokers."""
    with tempfile.TemporaryDirectory() as pages:
        run(logbus, "man", "--dir", pages)
        parsed = [parse(page.read_text()) for page in sorted(Path(pages).rglob("logbus-*.1"))]
    return [command for command in parsed if "--bootstrap-server" in command.options]


def parse(page: str) -> Command:
    text = re.sub(r"\\f[BIR]", "", page).replace("\\-", "-").replace("\\*(Aq", "'")
    synopsis = text.split(".SH SYNOPSIS\n")[1].split("\n")[0]
    name = re.split(r" [\[<]", synopsis)[0].removeprefix("logbus ").strip()
    options, short, positionals = {}, {}, []
    for entry in re.findall(r"^\.TP\n(.*)$", text, re.MULTILINE):
        if option := re.match(r"(?:(-\w), )?(--[\w-]+)(?: <(.*?)>)?", entry):
            options[option[2]], short[option[1]] = option[3] or "", option[2]
        elif entry.startswith(("<", "[")):
            positionals.append(entry.split()[0][1:-1])
    required = re.search(r"<(-[^>]*)>", synopsis)
    alternatives = tuple(re.findall(r"--[\w-]+", required[1])) if required else ()
    lines = re.findall(rf"logbus {name}\b(.*?)(?:  | \| | \|\| | && | > | < |\)|\\$|$)", text, re.MULTILINE)
    examples = [shape(line, options, short) for line in lines if "`" not in line]
    return Command(name, options, tuple(positionals), alternatives, tuple(examples))


def shape(example: str, options: dict[str, str], short: dict[str | None, str]) -> Shape:
    used, positionals, words = [], 0, iter(re.findall(r"""(?:'[^']*'?|"[^"]*"?|\S)+""", example))
    for word in words:
        option = short.get(word, word.partition("=")[0])
        if option not in options:
            # The help shows only one spelling of this flag.
            positionals += word not in ("--execute", "--yes", "-y")
            continue
        used.append(option)
        if options[option] and "=" not in word:
            next(words, None)
    return Shape(tuple(used), positionals)
