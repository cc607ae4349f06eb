"""The stdin and stdout of a Python member, as members.py defines them."""

import select
import sys
import time


def emit(*fields: object) -> None:
    sys.stdout.write(f"{time.monotonic_ns()} {' '.join(map(str, fields))}\n")
    sys.stdout.flush()


def is_stopped() -> bool:
    return bool(select.select([sys.stdin], [], [], 0)[0])
