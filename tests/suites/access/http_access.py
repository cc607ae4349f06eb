"""Sends HTTP requests to a port of the server."""

import base64
import http.client
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from tests.suites.access.hosts import Address
from tests.suites.access.kafka_access import attempt, tls_context
from tests.suites.access.routes import Request
from tests.suites.access.security import token_without_signature

# The status of a request that got no HTTP response.
NO_RESPONSE = 0
# A stream has no end, so it is read until it pauses for this long.
STREAM_PAUSE = 0.3


class Response(NamedTuple):
    status: int
    body: bytes

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300


def basic(user: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def disguises() -> dict[str, dict[str, str]]:
    """Returns headers with which an outsider claims to be local, or to be a user."""
    local = {
        "Host": "localhost",
        "X-Forwarded-For": "127.0.0.1",
        "X-Real-IP": "127.0.0.1",
        "Forwarded": "for=127.0.0.1",
    }
    return {
        "the headers of a local caller": local,
        "a wrong password": basic("admin", "wrong"),
        "an empty password": basic("admin", ""),
        "a default password": basic("user", "bitnami"),
        "an unsigned token": {"Authorization": f"Bearer {token_without_signature('admin', 'none')}."},
    }


@dataclass(frozen=True)
class Client:
    address: Address
    has_tls: bool
    headers: Mapping[str, str] = field(default_factory=dict)
    key_store: Path | None = None

    def __str__(self) -> str:
        return f"{'https' if self.has_tls else 'http'}://{self.address}"

    def connect(self) -> http.client.HTTPConnection:
        if not self.has_tls:
            return http.client.HTTPConnection(*self.address, timeout=60)
        context = tls_context()
        if self.key_store:
            context.load_cert_chain(self.key_store)
        return http.client.HTTPSConnection(*self.address, timeout=60, context=context)

    def get(self, target: str) -> Response:
        return self.send(Request("GET", target))

    def send_all(self, requests: list[Request]) -> list[Response]:
        """Sends several at a time, because some routes wait for the daemon's next poll."""
        with ThreadPoolExecutor(8) as pool:
            return list(pool.map(self.send, requests))

    def send(self, request: Request) -> Response:
        body = None if request.body is None else json.dumps(request.body)
        headers = {"Content-Type": "application/json", "X-Requested-With": "test", **self.headers}
        try:
            with closing(self.connect()) as connection:
                connection.request(request.method, request.target, body, headers)
                stream = connection.sock
                response = connection.getresponse()
                if "event-stream" not in response.getheader("Content-Type", ""):
                    return Response(response.status, response.read())

                stream.settimeout(STREAM_PAUSE)
                parts: list[bytes] = []
                with suppress(TimeoutError):
                    while len(parts) < 10 and (part := response.read1()):
                        parts.append(part)
                return Response(response.status, b"".join(parts))
        except OSError, http.client.HTTPException:
            return Response(NO_RESPONSE, b"")


def http_client(address: Address) -> Client | None:
    """Returns a client if the port speaks HTTP or HTTPS."""
    has_tls = attempt(address, True, lambda _: True) is not None
    clients = [Client(address, has_tls), Client(address, False)]
    # A server that demands a certificate responds only to a request without TLS, with an error.
    return clients[0] if any(client.get("/healthz").status != NO_RESPONSE for client in clients) else None
