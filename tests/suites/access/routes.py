"""A request for every route of the daemon: REST's from its OpenAPI document, and the others from the source code."""

import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from tests.harness import ROOT
from tests.suites.access.planted import SUBJECT, Resources
from tests.suites.commands.rest_requests import operations

DAEMON = ROOT / "src/admin/daemon"
ROUTE = re.compile(r'\.route\(\s*"(/[^"]*)",(.*)')
METHOD = re.compile(r"\b(get|post|put|patch|delete)\(")
REGISTRY_ROUTES = """
    GET /v1/metadata/id, GET /contexts, GET /contexts/./subjects, GET /schemas, GET /schemas/types, GET /associations,
    GET /schemas/ids/1000, GET /schemas/ids/1000/schema, GET /schemas/ids/1000/subjects, GET /schemas/ids/1000/versions,
    GET /subjects, GET /subjects/{read}/versions, GET /subjects/{read}/versions/1, GET /subjects/{read}/metadata,
    GET /subjects/{read}/versions/latest/schema, GET /subjects/{read}/versions/1/referencedby, POST /subjects/{read},
    POST /compatibility/subjects/{read}/versions/latest, GET /config, GET /config/{read}, GET /mode, GET /mode/{read},
    POST /subjects/{new}/versions, PUT /config/{new}, PUT /mode/{new}, DELETE /config/{new}, DELETE /mode/{new},
    DELETE /subjects/{new}/versions/1, DELETE /subjects/{new}, DELETE /contexts/.other
"""


class Request(NamedTuple):
    method: str
    target: str
    body: object = None

    def __str__(self) -> str:
        return f"{self.method} {self.target}"


class Catalog(NamedTuple):
    """What a daemon has told an insider about itself. An outsider could guess all of it."""

    openapi: dict[str, Any]
    cluster_id: str
    cluster_name: str
    mcp_tools: list[dict[str, Any]]


def routes_in(*files: str) -> list[tuple[str, str]]:
    paths = [path for pattern in files for path in sorted(DAEMON.glob(pattern))]
    found = [match for path in paths for match in ROUTE.findall(path.read_text().split("#[cfg(test)]")[0])]
    return [(method.upper(), path) for path, handlers in found for method in METHOD.findall(handlers)]


CONSOLE_ROUTES = [(method, f"/api{path}") for method, path in routes_in("console/api.rs", "console/api/*.rs")]
TOP_ROUTES = routes_in("router.rs", "access/*.rs")
STATIC_PAGES = ["/", *(f"/web/{path.name}" for path in sorted((DAEMON / "console/static").glob("*.css")))]
DOCUMENTED_OPENAPI = json.loads((ROOT / "docs/openapi.json").read_text())


def check_discovery() -> None:
    """Fails if the source code has changed in a way that hides routes from this file."""
    source = (ROOT / "src/schemas/registry_server/route.rs").read_text()
    roots = re.findall(r'"(\w+)"', re.findall(r"const ROOTS.*= \[(.*?)\]", source, re.DOTALL)[0])
    if missing := [root for root in roots if f" /{root}" not in REGISTRY_ROUTES]:
        raise SystemExit(f"FAILED: REGISTRY_ROUTES has no request below {missing}")

    known = [("GET", "/api/clusters/{name}/topics/{topic}/records"), ("GET", "/metrics"), ("POST", "/api/session")]
    if absent := [route for route in known if route not in CONSOLE_ROUTES + TOP_ROUTES]:
        raise SystemExit(f"FAILED: cannot find the routes {absent} in {DAEMON}")


def all_requests(catalog: Catalog, resources: Resources) -> list[Request]:
    """Returns the reads first, and the deletions last."""
    requests = [Request("GET", page) for page in STATIC_PAGES]
    requests += registry_requests(resources)
    for topic in resources.topics.values():
        requests += rest_requests(catalog, resources, topic)
        requests += console_requests(catalog, resources, topic)
        requests += mcp_requests(catalog, resources, topic)

    distinct = {repr(request): request for request in requests}.values()
    return sorted(distinct, key=lambda request: {"GET": 0, "DELETE": 2}.get(request.method, 1))


def rest_requests(catalog: Catalog, resources: Resources, topic: str) -> Iterator[Request]:
    yield Request("GET", "/v3/clusters")
    for operation in operations(catalog.openapi, catalog.cluster_id):
        request = operation.request
        names = {"orders": topic, "billing": resources.group, "fresh": resources.fresh, "carol": resources.fresh}
        # A new ACL on a planted topic would change what the later requests are allowed.
        if "/acls" in request.template:
            names |= {"orders": "elsewhere", "carol": resources.principal, "dave": resources.fresh}

        text = json.dumps([request.target, request.body]).replace("3600000", "996000000")
        for example, name in names.items():
            text = text.replace(example, name)
        yield Request(request.method, *json.loads(text))


def console_requests(catalog: Catalog, resources: Resources, topic: str) -> Iterator[Request]:
    values = {"name": catalog.cluster_name, "topic": topic}
    queries = {"group": f"?id={resources.group}", "subject": f"?name={SUBJECT}", "records": "?from=earliest"}
    bodies = {
        "preview": {"type": "delete_topic", "topic": topic},
        "run": {"token": "unknown"},
        "session": {"user": "admin", "password": "wrong"},
    }

    for method, template in CONSOLE_ROUTES + TOP_ROUTES:
        path = re.sub(r"\{(\w+)\}", lambda match: values.get(match[1], "1"), template)
        segments = template.split("/")
        query = next((query for segment, query in queries.items() if segment in segments), "")
        yield Request(method, path + query, bodies.get(segments[-1], {}) if method == "POST" else None)


def registry_requests(resources: Resources) -> Iterator[Request]:
    bodies = {"/config": {"compatibility": "NONE"}, "/mode": {"mode": "READWRITE"}}
    for route in REGISTRY_ROUTES.format(read=SUBJECT, new=resources.fresh).split(","):
        method, path = route.split()
        body = next((body for root, body in bodies.items() if path.startswith(root)), {"schema": '"string"'})
        yield Request(method, path, body if method in ("POST", "PUT") else None)


def mcp_request(method: str, parameters: object) -> Request:
    return Request("POST", "/mcp", {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})


def mcp_requests(catalog: Catalog, resources: Resources, topic: str) -> Iterator[Request]:
    values = {"topic": topic, "group": resources.group, "broker": 1, "subject": SUBJECT, "from": "earliest"}
    values |= {"statement": f"SELECT * FROM {topic}", "action": "delete_topic", "fields": {"topic": topic}}

    yield mcp_request("tools/list", {})
    for tool in catalog.mcp_tools:
        arguments = {name: values[name] for name in tool["inputSchema"].get("properties", {}) if name in values}
        yield mcp_request("tools/call", {"name": tool["name"], "arguments": arguments})
