"""The SQLite that logbus embeds, without logbus. Python's own is another release, with another query planner."""

import ctypes
from typing import Any

from tests.harness import ROOT

LIBRARY = ROOT / ".cache/sql/sqlite.so"
_CALLBACK = ctypes.CFUNCTYPE(
    ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.POINTER(ctypes.c_char_p), ctypes.c_void_p
)


class Database:
    """A database in memory."""

    def __init__(self) -> None:
        self.library, self.handle = ctypes.CDLL(str(LIBRARY)), ctypes.c_void_p()
        self.library.sqlite3_errmsg.restype = ctypes.c_char_p
        if self.library.sqlite3_open(b":memory:", ctypes.byref(self.handle)) != 0:
            raise RuntimeError("cannot open an SQLite database")

    def close(self) -> None:
        self.library.sqlite3_close(self.handle)

    def run(self, sql: str) -> list[tuple[str | None, ...]]:
        """Runs statements, and returns their rows as text."""
        rows = []

        def add_row(_context: int, count: int, cells: Any, _names: int) -> int:
            rows.append(tuple(None if cell is None else cell.decode() for cell in cells[:count]))
            return 0

        if self.library.sqlite3_exec(self.handle, sql.encode(), _CALLBACK(add_row), None, None) != 0:
            raise RuntimeError(f"SQLite failed: {self.library.sqlite3_errmsg(self.handle).decode()}\n{sql}")
        return rows
