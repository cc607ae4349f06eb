#!/usr/bin/env python3
"""Produces rustdoc's JSON for the crates of a workspace, from the libraries that the tests have already built.

`cargo doc` would compile the metadata of every dependency again. `cargo test --doc` passes the libraries of the test
build to rustdoc instead, so it is run with this file as its rustdoc, which only saves the arguments. Cargo never sees
RUSTC_BOOTSTRAP, which the JSON format needs, so it rebuilds nothing.
"""

import gc
import json
import os
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

Json = Any

CALLS_DIRECTORY = "LOGBUS_RUSTDOC_CALLS"
# The options of a documentation test that also apply to documentation. Each has a value.
KEPT_OPTIONS = ("--extern", "-L", "--cfg", "--edition", "--crate-type", "--crate-name")


@dataclass
class Call:
    """Cargo's rustdoc command for one crate."""

    arguments: list[str]
    directory: str
    environment: dict[str, str]


class Workspace:
    """The library crates of a workspace. Each is documented when it is first needed."""

    def __init__(self, calls: dict[str, Call]) -> None:
        self.calls = calls

    @staticmethod
    def build(root: Path, profile: str) -> Workspace:
        with tempfile.TemporaryDirectory() as directory:
            environment = {**os.environ, "RUSTDOC": os.path.abspath(__file__), CALLS_DIRECTORY: directory}
            command = [os.environ.get("CARGO", "cargo"), "test", "--profile", profile, "--doc", "--quiet"]
            if subprocess.run(command, cwd=root, env=environment, check=False).returncode != 0:
                sys.exit("cannot list the public API, because the workspace does not build")
            return Workspace({file.stem: Call(**json.loads(file.read_text())) for file in Path(directory).iterdir()})

    def document(self, crate: str) -> Json:
        """Returns the JSON of a crate, which is kept beside its library until that is built again."""
        call = self.calls[crate]
        words = [part for word in call.arguments for part in (word.split("=", 1) if word[:2] == "--" else [word])]
        options = [(name, value) for name, value in pairwise(words) if name in KEPT_OPTIONS]
        own = next(option for option in options if option[0] == "--extern" and option[1].startswith(f"{crate}="))
        library = Path(own[1].split("=", 1)[1])
        output = library.parent.parent / "public-api" / f"{crate}.json"
        if not output.exists() or output.stat().st_mtime < library.stat().st_mtime:
            command = ["rustdoc", words[words.index("--test") + 1], "--cap-lints=allow", "-o", str(output.parent)]
            command += ["-Zunstable-options", "--output-format=json", "--document-hidden-items"]
            command += [word for option in options if option != own for word in option]
            environment = {**os.environ, **call.environment, "RUSTC_BOOTSTRAP": "1"}
            if subprocess.run(command, cwd=call.directory, env=environment, check=False).returncode != 0:
                sys.exit(f"cannot list the public API, because rustdoc failed on {crate}")
        # The cycle collector would scan the millions of new objects again and again.
        gc.disable()
        data = json.loads(output.read_bytes())
        gc.freeze()
        gc.enable()
        return data


def save_call() -> None:
    crate = sys.argv[sys.argv.index("--crate-name") + 1]
    prefixes = ("CARGO_PKG_", "CARGO_MANIFEST_", "CARGO_CRATE_", "OUT_DIR")
    environment = {name: value for name, value in os.environ.items() if name.startswith(prefixes)}
    call = Call(sys.argv[1:], os.getcwd(), environment)
    Path(os.environ[CALLS_DIRECTORY], f"{crate}.json").write_text(json.dumps(vars(call)))


if __name__ == "__main__":
    save_call()
