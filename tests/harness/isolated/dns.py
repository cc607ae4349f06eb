"""A slow name server for the hosts of a test (RFC 1035). It never forwards a query."""

import socket
import struct
import threading
from pathlib import Path

from .namespaces import require_isolation
from .network import address
from .shell import run

DOMAIN = "logbus.test"
PORT = 53
HEADER_BYTES = 12
TYPE_A, CLASS_IN = 1, 1
AUTHORITATIVE_RESPONSE, NAME_ERROR = 0x8580, 3
POINTER_TO_QUESTION = 0xC000 | HEADER_BYTES


def host_name(node: int) -> str:
    return f"node-{node}.{DOMAIN}"


class NameServer:
    """Serves every process in the test's mount namespace."""

    def __init__(self, lookup_ms: int, home: Path) -> None:
        require_isolation()
        # Both may be changed at any time.
        self.lookup_ms = lookup_ms
        self.addresses: dict[str, str] = {}
        # A lookup usually sends two queries at once, for A and AAAA records.
        self.queries = 0

        self._socket = socket.socket(type=socket.SOCK_DGRAM)
        self._socket.bind((address(0), PORT))
        threading.Thread(target=self._serve, daemon=True).start()

        # The machine's nsswitch.conf could send lookups to a resolver outside the namespaces.
        files = {"resolv.conf": f"nameserver {address(0)}\n", "nsswitch.conf": "hosts: files dns\n"}
        for name, text in files.items():
            (home / name).write_text(text)
            run(["mount", "--bind", home / name, f"/etc/{name}"])

    def _serve(self) -> None:
        while True:
            query, client = self._socket.recvfrom(4096)
            self.queries += 1
            threading.Timer(self.lookup_ms / 1000, self._respond, (query, client)).start()

    def _respond(self, query: bytes, client: tuple[str, int]) -> None:
        name, name_end = parse_name(query)
        (record_type,) = struct.unpack_from(">H", query, name_end)
        question = query[HEADER_BYTES : name_end + 4]

        flags = AUTHORITATIVE_RESPONSE
        records = []
        if name not in self.addresses:
            flags |= NAME_ERROR
        elif record_type == TYPE_A:
            time_to_live = 0
            data = socket.inet_aton(self.addresses[name])
            records.append(struct.pack(">HHHIH", POINTER_TO_QUESTION, TYPE_A, CLASS_IN, time_to_live, len(data)) + data)

        header = query[:2] + struct.pack(">HHHHH", flags, 1, len(records), 0, 0)
        self._socket.sendto(header + question + b"".join(records), client)


def parse_name(query: bytes) -> tuple[str, int]:
    """Returns the name in a query's question, and the position after it."""
    labels = []
    position = HEADER_BYTES
    while length := query[position]:
        labels.append(query[position + 1 : position + 1 + length].decode().lower())
        position += 1 + length
    return ".".join(labels), position + 1
