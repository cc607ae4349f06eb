"""A proxy on loopback for the Schema Registry's GET requests, which can fail on demand."""

import http.client
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

UNAVAILABLE = 503, b'{"error_code":503,"message":"the proxy is failing"}'


class Handler(BaseHTTPRequestHandler):
    server: Server

    def do_GET(self) -> None:
        status, body = UNAVAILABLE if self.server.is_failing else self.forward()
        try:
            self.send_response(status)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
        except ConnectionError:
            pass  # The client was killed.

    def forward(self) -> tuple[int, bytes]:
        with closing(http.client.HTTPConnection(self.server.registry, timeout=60)) as connection:
            connection.request("GET", self.path)
            response = connection.getresponse()
            return response.status, response.read()

    def log_message(self, *_: object) -> None:
        pass


class Server(ThreadingHTTPServer):
    def __init__(self, registry: str, port: int) -> None:
        """Takes the port, but refuses connections until `start`."""
        super().__init__(("127.0.0.1", port), Handler, bind_and_activate=False)
        self.server_bind()
        self.registry, self.is_failing = registry, False

    def start(self) -> None:
        self.server_activate()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


class RegistryProxy:
    def __init__(self, registry: str) -> None:
        self.registry, self.server = registry, Server(registry, 0)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.server.start()

    def close(self) -> None:
        self.server.shutdown()
        self.server.server_close()

    @contextmanager
    def responding_with_503(self) -> Iterator[None]:
        self.server.is_failing = True
        try:
            yield
        finally:
            self.server.is_failing = False

    @contextmanager
    def refusing_connections(self) -> Iterator[None]:
        self.close()
        self.server = Server(self.registry, self.server.server_port)
        try:
            yield
        finally:
            self.server.start()
