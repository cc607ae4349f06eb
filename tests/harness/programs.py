"""Builds the Java and Go programs of the tests, and returns their commands."""

import functools
from pathlib import Path

from .commands import run
from .paths import CACHE, KAFKA_JARS, ROOT

SMALL_JVM = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xlog:disable"]


@functools.cache
def java_classes(source: Path) -> str:
    """Compiles a source file against Apache Kafka's jars, and returns the directory with its classes."""
    return run(ROOT / "scripts/java-classes", source).strip()


def java_program(source: Path, heap: str = "256m") -> list[str]:
    return ["java", f"-Xmx{heap}", *SMALL_JVM, "-cp", f"{KAFKA_JARS}/*:{java_classes(source)}", source.stem]


@functools.cache
def go_program(package: Path) -> list[str]:
    """Builds the main package in a directory. Its name must be unique among the Go programs."""
    binary = CACHE / "go" / package.name
    run("go", "build", "-C", package, "-buildvcs=false", "-o", binary, ".")
    return [str(binary)]
