"""Servers that record what reaches them, and pass it on."""

import socket
import socketserver
import threading
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from tests.harness import wire

INCREMENTAL_ALTER_CONFIGS = 44
# The end of that request: the flag, and no tagged fields.
VALIDATE_ONLY = b"\1\0"


@dataclass
class Traffic:
    connections: int = 0
    # Kafka's requests, with their headers.
    requests: list[bytes] = field(default_factory=list)

    def has_key(self, *api_keys: int) -> bool:
        """A config change that is only validated does not count."""
        keys = ((int.from_bytes(request[:2], "big"), request.endswith(VALIDATE_ONLY)) for request in self.requests)
        return any(key in api_keys for key, is_check in keys if not (key == INCREMENTAL_ALTER_CONFIGS and is_check))

    def has_text(self, text: str) -> bool:
        return any(text.encode() in request for request in self.requests)


class Recorder(socketserver.ThreadingTCPServer):
    """Relays requests to `target`. As a SOCKS proxy, it leads every address there, as a tunnel to another host does.

    `forwards` has other targets by the port that a SOCKS client requests. Their protocol need not be Kafka's.
    """

    daemon_threads, request_queue_size = True, 64

    def __init__(self, target: str, *, is_socks: bool = False, forwards: Mapping[int, str] | None = None) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.target, self.is_socks, self.traffic = target, is_socks, Traffic()
        self.forwards = forwards or {}
        self.address = f"127.0.0.1:{self.server_address[1]}"
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, request: socket.socket, _: object) -> None:  # type: ignore[override]
        traffic = self.traffic
        traffic.connections += 1
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(OSError):
            forward = self.forwards.get(accept_socks(request)) if self.is_socks else None
            with wire.connect(forward or self.target) as server:
                threading.Thread(target=copy, args=(server, request), daemon=True).start()
                if forward:
                    copy(request, server)
                    return
                while size := wire.receive(request, 4):
                    traffic.requests.append(frame := wire.receive(request, int.from_bytes(size, "big")))
                    server.sendall(size + frame)


def accept_socks(client: socket.socket) -> int:
    """Returns the port that the client requests."""
    wire.receive(client, wire.receive(client, 2)[1])
    client.sendall(b"\5\0")
    address_type = wire.receive(client, 4)[3]
    address = wire.receive(client, ({1: 4, 4: 16}.get(address_type) or wire.receive(client, 1)[0]) + 2)
    client.sendall(b"\5\0\0\1" + bytes(6))
    return int.from_bytes(address[-2:], "big")


def copy(source: socket.socket, sink: socket.socket) -> None:
    with suppress(OSError):
        while part := source.recv(65536):
            sink.sendall(part)
        sink.shutdown(socket.SHUT_RDWR)
