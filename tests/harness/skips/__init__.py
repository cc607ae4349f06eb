"""Reports skipped Python tests to `scripts/skip`."""

import subprocess
import sys

from ..paths import ROOT


def skip(test: str, reason: str) -> None:
    """Exits with 1 if skips are not allowed and `excused.txt` does not list the reason."""
    if subprocess.call([ROOT / "scripts/skip", test, reason]) != 0:
        sys.exit(1)
