"""A mock that serves the APIs of a Schema Registry and of a Connect worker, and records the requests."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SCHEMA = '"string"'
VERSION = {"subject": "t-value", "version": 1, "id": 1, "schema": SCHEMA}
CONFIG = {"name": "sink", "connector.class": "FileStreamSink", "topics": "t"}
INFO = {"name": "sink", "config": CONFIG, "tasks": [], "type": "sink"}
STATUS = {"name": "sink", "connector": {"state": "RUNNING", "worker_id": "worker"}, "tasks": [], "type": "sink"}
RESPONSES: dict[str, object] = {
    "GET /subjects": ["t-value"],
    "GET /subjects/t-value/versions": [1],
    "GET /subjects/t-value/versions/1": VERSION,
    "GET /subjects/t-value/versions/latest": VERSION,
    "GET /subjects/t-value/versions/1/referencedby": [],
    "GET /schemas/ids/1": VERSION,
    "GET /config": {"compatibilityLevel": "BACKWARD"},
    "GET /config/t-value": {"compatibilityLevel": "BACKWARD"},
    "GET /connectors": {"sink": {"info": INFO, "status": STATUS}},
    "GET /connectors/sink": INFO,
    "GET /connectors/sink/config": CONFIG,
    "GET /connectors/sink/status": STATUS,
}
# The responses after a deletion, until the requests are cleared.
EMPTY: dict[str, object] = {"GET /subjects": [], "GET /connectors": {}}
WRITES: dict[str, object] = {
    "POST /subjects/t-value/versions": VERSION,
    "DELETE /subjects/t-value": [1],
    "PUT /config/t-value": {"compatibility": "NONE"},
    "DELETE /connectors/sink": {},
}


class Services(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.address = f"127.0.0.1:{self.server_address[1]}"
        self.url = f"http://localhost:{self.server_address[1]}"
        # The method and the path of each request.
        self.requests: list[str] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    @property
    def has_changed(self) -> bool:
        return any(request in WRITES for request in self.requests)


class Handler(BaseHTTPRequestHandler):
    server: Services

    def respond(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = f"{self.command} {self.path.partition('?')[0]}"
        self.server.requests.append(request)
        found = (RESPONSES | WRITES).get(request)
        if self.command == "GET" and any(earlier.startswith("DELETE") for earlier in self.server.requests):
            found = EMPTY.get(request)
        elif request == "GET /config/t-value" and "PUT /config/t-value" in self.server.requests:
            found = {"compatibilityLevel": "NONE"}
        body = json.dumps({"error_code": 40401, "message": f"no {request}"} if found is None else found).encode()
        self.send_response(404 if found is None else 200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_PUT = do_DELETE = respond

    def log_message(self, *_: object, **__: object) -> None:
        pass
