#!/usr/bin/env python3
"""Compares the public API of the `logbus` library with that of the latest release, which is stored beside this file.

It fails if the API breaks a program that compiled with the release, or if it has grown. Keep a new item private, mark it
#[doc(hidden)], or list it in tests/api/changes.txt.
"""

import argparse
import gzip
import sys
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from items import Library
from listing import EXHAUSTIVE, Fact, Listing, list_api
from rustdoc import Workspace

HERE = Path(__file__).resolve().parent
# Types without a public path that moved to another crate since the release. Their old crate re-exports them.
MOVED: dict[str, str] = {}
ADVICE = {
    "break": "Restore it; a renamed item keeps its old name with renamed!, in src/compat or its crate's compat.rs.",
    "new": "Keep it private, mark it #[doc(hidden)], or add `new PATH` to tests/api/changes.txt.",
    "stale": "Remove the line from tests/api/changes.txt.",
}


@dataclass(frozen=True, order=True)
class Difference:
    # A key of ADVICE.
    kind: str
    path: str
    text: str


def has_parent(path: str, parents: set[str]) -> bool:
    return any(path[:at] in parents for at, character in enumerate(path) if character in ":.")


def compare(released: set[Fact], current: Listing) -> list[Difference]:
    """Returns the differences. The members of a type or module that was added or removed are left out."""
    released_paths, current_paths = {path for path, _ in released}, {path for path, _ in current.facts}
    removed = released_paths - current_paths
    # A type without a path leaves the API with a signature, which is reported itself. Its members can be removed.
    found = [
        Difference("break", path, "was removed")
        for path in removed
        if not has_parent(path, removed) and (path[0] != "(" or has_parent(path, current_paths))
    ]
    lost, gained = defaultdict(list), defaultdict(list)
    for path, text in sorted(released - current.facts):
        if path not in removed:
            lost[path].append(text)
    for fact in sorted(current.facts - released):
        path, text = fact
        owner = current.owners.get(fact)
        # A program lists the members of a type in a literal or a pattern, and both need the type's path.
        if owner and owner[0] != "(" and path not in released_paths and (owner, EXHAUSTIVE) in released:
            found.append(Difference("break", path, f"is new, and programs list all members of {owner}"))
        elif fact not in current.hidden and (path[0] != "(" or path in lost):
            gained[path].append(text)
    for path, texts in lost.items():
        lines = [f"\n    - {text}" for text in texts] + [f"\n    + {text}" for text in gained.pop(path, [])]
        found.append(Difference("break", path, "has changed:" + "".join(lines)))
    broken = {difference.path for difference in found}
    added = (set(gained) | broken) - released_paths
    for path, texts in gained.items():
        if path not in broken and not has_parent(path, added):
            text = f"gained {'; '.join(texts)}" if path in released_paths else "is a new public item"
            found.append(Difference("new", path, text))
    return sorted(found)


def without_listed(differences: list[Difference], changes: str) -> list[Difference]:
    """Drops the differences that `changes.txt` lists, and adds its lines that match none."""
    lines = [line.split("#")[0].split() for line in changes.splitlines()]
    listed = {(words[0], " ".join(words[1:])) for words in lines if words}
    found = {(difference.kind, difference.path) for difference in differences}
    stale = [Difference("stale", path, f"is listed as `{kind}`, but is not") for kind, path in sorted(listed - found)]
    return [difference for difference in differences if (difference.kind, difference.path) not in listed] + stale


def read(file: Path) -> set[Fact]:
    text = gzip.decompress(file.read_bytes()).decode()
    for old, new in MOVED.items():
        text = text.replace(old, new)
    lines = text.splitlines()
    return {(path, text) for path, *texts in (line.split("\t") for line in lines) for text in texts}


def write(file: Path, listing: Listing) -> None:
    """Writes one line for each path, with its facts separated by tabs."""
    # A hidden member of an exhaustive type must not count as new later.
    kept = {fact for fact, owner in listing.owners.items() if (owner, EXHAUSTIVE) not in listing.hidden}
    lines = defaultdict(list)
    for path, text in sorted(listing.facts - (listing.hidden - kept)):
        lines[path].append(text)
    text = "".join("\t".join([path, *texts]) + "\n" for path, texts in lines.items())
    file.write_bytes(gzip.compress(text.encode(), mtime=0))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--record", metavar="VERSION", help="replace the stored API with the current one, at a release")
    version = parser.parse_args().record
    library = Library(Workspace.build(HERE.parent.parent, "quick"))
    stored = list(HERE.glob("*.txt.gz"))
    if version:
        earlier = {fact for file in stored for fact in read(file)}
        listing = list_api(library, "logbus", earlier)
        # An item stays in the API once it was released, even if it is hidden by now.
        listing.hidden -= earlier
        for file in stored:
            file.unlink()
        write(HERE / f"{version}.txt.gz", listing)
        print(f"Recorded the API of {version}. Remove the entries from tests/api/changes.txt.")
        return 0
    if len(stored) != 1:
        sys.exit(f"tests/api must have one VERSION.txt.gz, but has {len(stored)}")
    release, released = stored[0].name.removesuffix(".txt.gz"), read(stored[0])
    differences = compare(released, list_api(library, "logbus", released))
    differences = without_listed(differences, (HERE / "changes.txt").read_text())
    for difference in differences:
        print(f"{difference.kind}: {difference.path} {difference.text}")
    for kind in sorted({difference.kind for difference in differences}):
        print(f"hint ({kind}): {ADVICE[kind]}")
    paths = len({path for path, _ in released})
    print(f"Compared the public API with the {paths:,} paths of {release}: {len(differences)} to fix.")
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
