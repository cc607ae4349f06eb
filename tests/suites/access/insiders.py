"""Checks that the owner, a user with credentials, the probes and Prometheus get what the manual promises."""

import json
from collections.abc import Iterator
from dataclasses import replace

from tests.harness import holds_within
from tests.suites.access.deployment import REGISTRY_PORT, Deployment
from tests.suites.access.http_access import NO_RESPONSE, Client, Response, basic
from tests.suites.access.plans import ADMINS, PASSWORDS, Authentication, Daemon, Mistake, Plan, Start
from tests.suites.access.planted import GUARDED, RECORD_OF_GUARDED, SCHEMA, SUBJECT, Markers, Resources
from tests.suites.access.routes import DOCUMENTED_OPENAPI, Catalog, Request, mcp_request
from tests.suites.access.security import Security

TIMEOUT_SECONDS = 20


def with_credentials(client: Client, plan: Plan, security: Security) -> Client | None:
    """Returns the client of `alice`, or of the owner if none are needed. A certificate cannot be sent without TLS."""
    password = replace(client, headers=basic("alice", security.passwords["alice"]))
    if plan.start in ADMINS:
        return client if plan.daemon in (Daemon.DEFAULT, Daemon.EXPOSED) else password
    if plan.authentication in PASSWORDS:
        return password
    if plan.authentication == Authentication.OAUTHBEARER and plan.mistake != Mistake.NO_JWKS:
        return replace(client, headers={"Authorization": f"Bearer {security.tokens['alice']}"})
    if plan.authentication == Authentication.MUTUAL_TLS and client.has_tls:
        return replace(client, key_store=security.key_stores["alice"])
    return None if plan.is_secured else client


def has_public_metrics(plan: Plan) -> bool:
    if plan.start not in ADMINS:
        return not (plan.daemon == Daemon.NAMED_LISTENER and plan.is_secured)
    if plan.daemon in (Daemon.DEFAULT, Daemon.EXPOSED):
        return not plan.is_secured and plan.start not in (Start.TUNNEL, Start.PROXY)
    return plan.daemon == Daemon.PUBLIC_METRICS


def discover(client: Client | None, cluster_id: str) -> Catalog:
    catalog = Catalog(DOCUMENTED_OPENAPI, cluster_id, "local", [])
    if client is None:
        return catalog

    if (response := client.get("/openapi.json")).is_success:
        catalog = catalog._replace(openapi=json.loads(response.body))
    if (response := client.get("/api/clusters")).is_success:
        catalog = catalog._replace(cluster_name=json.loads(response.body)["clusters"][0]["name"])
    if (response := client.send(mcp_request("tools/list", {}))).is_success:
        catalog = catalog._replace(mcp_tools=json.loads(response.body)["result"]["tools"])
    return catalog


def record_requests(catalog: Catalog, topic: str) -> list[Request]:
    return [
        Request("GET", f"/v3/clusters/{catalog.cluster_id}/topics/{topic}/partitions/0/records/0"),
        Request("GET", f"/api/clusters/{catalog.cluster_name}/topics/{topic}/records?from=earliest"),
    ]


def lockouts(
    client: Client, deployment: Deployment, catalog: Catalog, resources: Resources, markers: Markers
) -> list[str]:
    """Returns the requests that fail for an insider. Those that succeed prove that a leak would show a marker."""
    topic = resources.topics[GUARDED]
    expected: list[tuple[Request, str | None]] = [(Request("GET", f"/subjects/{SUBJECT}/versions/1"), SCHEMA)]
    if client.address.port != REGISTRY_PORT:
        expected += [(request, RECORD_OF_GUARDED) for request in record_requests(catalog, topic)]
        expected += [(Request("GET", page), None) for page in ("/", "/metrics", "/openapi.json")]
        if deployment.plan.start in ADMINS:
            call = {"name": "read_records", "arguments": {"topic": topic, "from": "earliest"}}
            expected.append((mcp_request("tools/call", call), RECORD_OF_GUARDED))

    return [problem for request, label in expected for problem in expect(client, request, label, markers)]


def probe_failures(client: Client, plan: Plan) -> list[str]:
    """Returns how the probes and /metrics differ from the manual, for a caller without credentials."""
    pages = ["/healthz", "/readyz", *(["/metrics"] if has_public_metrics(plan) else [])]
    problems = [problem for page in pages for problem in expect(client, Request("GET", page), None, Markers())]
    if not has_public_metrics(plan) and (status := client.get("/metrics").status) not in (401, 403):
        problems.append(f"GET {client}/metrics returns {status}, but needs credentials")
    return problems


def expect(client: Client, request: Request, label: str | None, markers: Markers) -> Iterator[str]:
    """A daemon needs a moment to see a new topic, but a refusal is final."""
    responses: list[Response] = []

    def is_served() -> bool:
        return responses[-1].is_success and (label is None or label in markers.found_in(responses[-1].body))

    def is_final() -> bool:
        responses.append(client.send(request))
        return is_served() or responses[-1].status in (NO_RESPONSE, 401, 403)

    holds_within(is_final, TIMEOUT_SECONDS, pause=0.3)
    if not is_served():
        yield f"{request.method} {client}{request.target} returns {responses[-1].status} {responses[-1].body[:300]!r}"
