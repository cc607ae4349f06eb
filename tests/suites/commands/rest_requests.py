"""Builds a request that works for each route of an OpenAPI document, and the same request with one mistake."""

import copy
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import Enum
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from .state import BROKER, TOPIC, Key

CLUSTER = "/v3/clusters/{cluster_id}"
PATH_VALUES = {
    "topic_name": "orders",
    "consumer_group_id": "billing",
    "consumer_id": "member",
    "broker_id": "1",
    "partition_id": "0",
    "offset": "0",
    "transactional_id": "payer",
    "user_name": "carol",
    "mechanism": "SCRAM-SHA-512",
}
# Stands for any new value in `Example.effects`.
ANY = object()


class Example(NamedTuple):
    body: object = None
    # What the cluster has after a 2xx. `None` stands for an absent value.
    effects: Mapping[Key, object] = {}
    # Values for the path, and parameters of the query.
    parameters: Mapping[str, str] = {}


def config_routes(prefix: str, key: Key, value: str) -> dict[str, Example]:
    name = key.detail[1]
    return {
        f"GET {prefix}/{{name}}": Example(parameters={"name": name}),
        f"PUT {prefix}/{{name}}": Example({"value": value}, {key: value}, {"name": name}),
        f"POST {prefix}:alter": Example({"data": [{"name": name, "value": value}]}, {key: value}),
        f"DELETE {prefix}/{{name}}": Example(None, {key: None}, {"name": name}),
    }


ACL = {"resource_type": "TOPIC", "resource_name": "orders", "pattern_type": "LITERAL", "principal": "User:dave"}
ACL |= {"host": "*", "operation": "READ", "permission": "ALLOW"}
ACL_DETAIL = (2, "orders", 3, "*", 3, 3)
RECORD = {"partition_id": 0, "key": {"type": "STRING", "data": "key-0"}, "value": {"type": "STRING", "data": "new"}}
NEW_RECORD = {Key("end", "orders", 0): 11}
GROUP, PARTITION = "/consumer-groups/{consumer_group_id}", "/topics/{topic_name}/partitions/{partition_id}"

# By method and path below the cluster. Every route that is no GET needs one. Each new retention deletes records.
EXAMPLES = {
    **config_routes("/topics/{topic_name}/configs", Key("config", "orders", (TOPIC, "retention.ms")), "3600000"),
    **config_routes("/broker-configs", Key("config", "", (BROKER, "log.retention.ms")), "3600000"),
    **config_routes("/brokers/{broker_id}/configs", Key("config", "1", (BROKER, "log.retention.ms")), "3600000"),
    "POST /acls": Example(ACL, {Key("acl", "User:dave", ACL_DETAIL): True}),
    "POST /acls:batch": Example({"data": [ACL]}, {Key("acl", "User:dave", ACL_DETAIL): True}),
    "DELETE /acls": Example(None, {Key("acl", "User:carol", ACL_DETAIL): None}, ACL | {"principal": "User:carol"}),
    "POST /brokers/{broker_id}:drain": Example({"validate_only": True, "throttle": 900_000_000}),
    "POST /client-quotas:alter": Example(
        {
            "entity": [{"entity_type": "CLIENT_ID", "entity_name": "app"}],
            "data": [{"name": "producer_byte_rate", "value": 600_000_000}],
        },
        {Key("quota", "app", ((("client-id", "app"),), "producer_byte_rate")): 600_000_000},
    ),
    f"POST {GROUP}/offsets:reset": Example(
        {"topic": "orders", "to_offset": 1, "validate_only": False},
        {Key("offset", "billing", ("orders", 0)): 1, Key("offset", "billing", ("orders", 1)): 1},
    ),
    f"POST {GROUP}/offsets:undo-reset": Example({"validate_only": True}),
    f"POST {GROUP}/role:declare": Example({"role": "job", "limit": "26h"}),
    "POST /query": Example({"statement": "SELECT count(*) FROM orders", "max_rows": 5}),
    "POST /topics": Example(
        {"topic_name": "fresh", "partitions_count": 4, "configs": [{"name": "retention.ms", "value": "-1"}]},
        {Key("partitions", "fresh"): 4, Key("config", "fresh", (TOPIC, "retention.ms")): "-1"},
    ),
    "DELETE /topics/{topic_name}": Example(None, {Key("partitions", "orders"): None}),
    "PATCH /topics/{topic_name}": Example({"partitions_count": 5}, {Key("partitions", "orders"): 5}),
    "POST /topics/{topic_name}/records": Example(RECORD, NEW_RECORD),
    "POST /topics/{topic_name}/records:batch": Example({"entries": [RECORD | {"id": "1"}]}, NEW_RECORD),
    f"DELETE {PARTITION}/reassignment": Example(),
    f"POST {PARTITION}:elect": Example({"election_type": "PREFERRED"}),
    "POST :elect": Example({"validate_only": False}),
    "POST /transactions/{transactional_id}:abort": Example(None, {Key("transaction", "payer"): ANY}),
    "DELETE /users/{user_name}": Example(None, {Key("credential", "carol", n): None for n in (1, 2)}),
    "PUT /users/{user_name}/credentials/{mechanism}": Example(
        {"password": "new", "iterations": 4096}, {Key("credential", "carol", 2): 4096}
    ),
    "DELETE /users/{user_name}/credentials/{mechanism}": Example(None, {Key("credential", "carol", 2): None}),
}
# The fields that hold the user's own text, which may be anything.
FREE_TEXT = ("data", "id", "password", "statement", "limit")


class Kind(Enum):
    UNKNOWN_FIELD = "unknown field"
    MISTYPED_FIELD = "mistyped field"
    UNKNOWN_PARAMETER = "unknown query parameter"
    MISTYPED = "mistyped name"
    EMPTY = "empty value"


@dataclass(frozen=True)
class Request:
    method: str
    template: str
    path: Mapping[str, str]
    query: Mapping[str, str] = field(default_factory=dict)
    body: Any = None

    @property
    def route(self) -> str:
        return f"{self.method} {self.template.removeprefix(CLUSTER)}"

    @property
    def target(self) -> str:
        path = self.template.format_map({name: quote(value, safe="") for name, value in self.path.items()})
        return f"{path}?{urlencode(self.query)}" if self.query else path

    def with_query(self, **more: str) -> Request:
        return replace(self, query={**self.query, **more})


class Operation(NamedTuple):
    request: Request
    example: Example
    # The query parameters that the document gives it.
    parameters: list[str]


class Mistake(NamedTuple):
    kind: Kind
    # The field or parameter.
    name: str
    request: Request


def operations(document: Any, cluster_id: str) -> Iterator[Operation]:
    for template, methods in document["paths"].items():
        for method, operation in methods.items() if template.startswith(CLUSTER) else ():
            bare = Request(method.upper(), template, {})
            if bare.method != "GET" and bare.route not in EXAMPLES:
                raise SystemExit(f"FAILED: {bare.route} has no row in EXAMPLES")

            example = EXAMPLES.get(bare.route, Example())
            known = {"cluster_id": cluster_id, **PATH_VALUES, **example.parameters}
            path = {name: value for name, value in known.items() if f"{{{name}}}" in template}
            query = {name: value for name, value in example.parameters.items() if name not in path}
            documented = [one["name"] for one in operation.get("parameters", ()) if one["in"] == "query"]
            yield Operation(replace(bare, path=path, query=query, body=example.body), example, documented)


def objects(value: Any) -> Iterator[dict[str, Any]]:
    if isinstance(value, dict):
        yield value
    for item in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from objects(item)


def edited(request: Request, index: int, added: Mapping[str, object], removed: str = "") -> Request:
    """Returns the request with other fields in one object of its body."""
    body = copy.deepcopy(request.body)
    fields = list(objects(body))[index]
    fields.pop(removed, None)
    fields.update(added)
    return replace(request, body=body)


def wrong_values(value: str, *, is_in_path: bool = False) -> Iterator[tuple[Kind, str]]:
    """Only a path has numbers that name something."""
    yield Kind.EMPTY, ""
    yield Kind.MISTYPED, f"9{value}9" if value.isdigit() and is_in_path else f"{value[:-1]}x{value[-1]}"


def mistakes(operation: Operation) -> Iterator[Mistake]:
    request = operation.request
    # Each is what a user may type to get a preview.
    for name in ("dry_run", "validate_only"):
        if name not in operation.parameters:
            yield Mistake(Kind.UNKNOWN_PARAMETER, name, request.with_query(**{name: "true"}))

    for name, value in request.path.items():
        for kind, wrong in wrong_values(value, is_in_path=True):
            yield Mistake(kind, name, replace(request, path={**request.path, name: wrong}))
    for name, value in request.query.items():
        for kind, wrong in wrong_values(value):
            yield Mistake(kind, name, request.with_query(**{name: wrong}))

    for index, fields in enumerate(objects(request.body)):
        yield Mistake(Kind.UNKNOWN_FIELD, "dry_run", edited(request, index, {"dry_run": True}))
        for name, value in fields.items():
            yield Mistake(Kind.MISTYPED_FIELD, name, edited(request, index, {f"{name}s": value}, removed=name))
            for kind, wrong in wrong_values(value) if isinstance(value, str) and name not in FREE_TEXT else ():
                yield Mistake(kind, name, edited(request, index, {name: wrong}))
