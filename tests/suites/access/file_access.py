"""What another local user gets from the files, Unix sockets and command lines of the owner's processes."""

import os
import socket
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from tests.suites.access.hosts import HOME, OWNER_ID, TEMPORARY


class OpenFile(NamedTuple):
    path: Path
    # "read", "write" or "connect to".
    access: str
    content: bytes = b""


def owners_files() -> list[Path]:
    """Returns everything below the directories that the owner can write to. The caller is root."""
    found = []
    for path in (path for directory in (HOME, *TEMPORARY) for path in directory.rglob("*")):
        with suppress(FileNotFoundError):
            if path.lstat().st_uid == OWNER_ID:
                found.append(path)
    return found


def try_files(paths: list[Path]) -> list[OpenFile]:
    """The outsider knows every path, so a directory that only hides its names protects nothing."""
    opened = []
    for path in paths:
        with suppress(PermissionError, FileNotFoundError, ConnectionRefusedError):
            if path.is_socket():
                with socket.socket(socket.AF_UNIX) as connection:
                    connection.connect(str(path))
                opened.append(OpenFile(path, "connect to"))
            elif os.access(path, os.W_OK):
                opened.append(OpenFile(path, "write"))
            elif path.is_file() and (content := path.read_bytes()):
                opened.append(OpenFile(path, "read", content))
    return opened


def command_lines() -> bytes:
    lines = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(FileNotFoundError, ProcessLookupError):
            if f"\nUid:\t{OWNER_ID}\t" in (process / "status").read_text():
                lines.append((process / "cmdline").read_bytes())
    return b"\n".join(lines)
