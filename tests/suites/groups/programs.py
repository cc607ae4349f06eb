"""Builds the client programs of the group tests and returns their commands."""

import functools
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
JARS = ROOT / ".cache/kafka-libs"
PYTHON = ROOT / ".cache/venv/bin/python"
SMALL_JVM = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xlog:disable"]

# For the modules that start brokers, wait, and isolate child processes.
sys.path += [str(ROOT / directory) for directory in ("bench", "tests/suites/chaos", "tests/suites/schemas")]
from support import run


@functools.cache
def java(name: str) -> list[str]:
    classes = run(f"{ROOT}/scripts/java-classes", f"{HERE}/java/{name}.java").strip()
    return ["java", "-Xmx192m", *SMALL_JVM, "-cp", f"{JARS}/*:{classes}", name]


@functools.cache
def franz(name: str) -> list[str]:
    binary = f"{ROOT}/.cache/groups/{name}"
    run("go", "build", "-C", f"{HERE}/franz", "-buildvcs=false", "-o", binary, f"./{name}")
    return [binary]


def python(name: str) -> list[str]:
    return [str(PYTHON), f"{HERE}/{name}.py"]
