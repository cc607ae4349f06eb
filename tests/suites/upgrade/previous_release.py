"""Builds the latest release that the changelog names with its commit."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.harness import CACHE, ROOT, run


class Release(NamedTuple):
    version: str
    commit: str


def find() -> Release:
    heading = re.search(r"^## (\S+) \(([0-9a-f]{7,40})\)$", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)
    if heading is None:
        raise SystemExit("CHANGELOG.md names no release with its commit: add a heading such as `## 1.0.0 (1a2b3c4d)`")
    return Release(version=heading[1], commit=heading[2])


def binary() -> Path:
    """Returns LOGBUS_OLD_BIN, or else the binary in the cache. The first call builds it from the history of git."""
    if given := os.environ.get("LOGBUS_OLD_BIN"):
        return Path(given).resolve()

    version, commit = find()
    cached = CACHE / "releases" / f"logbus-{version}-{commit}"
    if not cached.exists():
        print(f"Building logbus {version} from commit {commit} into {cached}", flush=True)
        _build(commit, cached)
    return cached


def _build(commit: str, destination: Path) -> None:
    # Inside the repository, cargo would also read the current configuration.
    with tempfile.TemporaryDirectory(prefix="logbus-release-") as directory:
        archive = Path(directory, "source.tar")
        if subprocess.call(["git", "-C", ROOT, "archive", "--output", archive, commit]) != 0:
            raise SystemExit(f"git cannot export {commit}: run `git fetch --unshallow`, or set LOGBUS_OLD_BIN")
        run("tar", "-xf", archive, "-C", directory)
        subprocess.run(["cargo", "build", "--release", "--locked", "--target-dir", "target"], cwd=directory, check=True)
        destination.parent.mkdir(parents=True, exist_ok=True)
        # An interrupted copy must not pass for the binary.
        partial = destination.with_name(f"{destination.name}.partial")
        shutil.copy(Path(directory, "target/release/logbus"), partial)
        partial.rename(destination)
