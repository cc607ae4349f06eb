"""Sends a request to every route in the daemon's OpenAPI document, and repeats it with one mistake at a time.

A request with an unknown field or query parameter, a mistyped name or an empty value is refused. A refusal changes
nothing, and a 2xx means that all of it happened. Only a DELETE of a topic deletes records without `execute=true`.
A route that returns records returns the committed ones.
"""

import argparse
import http.client
import json
import re
import signal
import sys
from collections import Counter
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from random import Random

from tests.harness import Cluster, isolate, rest
from tests.suites.commands import deletions, filters, rest_requests
from tests.suites.commands.effects import Difference, describe
from tests.suites.commands.fixtures import CONFIGS
from tests.suites.commands.planted import NAME, PARTITIONS, SOURCES, Fate, Source, Trait, Witness
from tests.suites.commands.rest_requests import ANY, PARTITION, Kind, Mistake, Operation, Request
from tests.suites.commands.stage import sample
from tests.suites.commands.tally import Tally, require
from tests.suites.commands.walk import Walk

CONFLICT, MULTI_STATUS = 409, 207
ENDLESS = "GET /events"
# The names, as `ROUTE NAME`, that need not exist.
MAY_BE_UNKNOWN = {
    "it creates that name": r"POST /topics topic_name|PUT /users/.* user_name",
    "it applies to a name that may come later": r"\w+ /acls\S* (resource_name|principal|host)|.* entity_name"
    r"|.*role:declare consumer_group_id",
    "as in Confluent's API, a broker takes any config for its plugins": r"(PUT|POST) /broker\S*configs\S* name",
}
# Confluent's API deletes a topic without a confirmation.
EXPLICIT_ORDERS = ("DELETE /topics/{topic_name}",)


class Routes:
    def __init__(self, walker: Walk, tally: Tally) -> None:
        self.walker, self.tally, self._address = walker, tally, walker.cluster.nodes[1].admin_address

    def send(self, request: Request) -> tuple[int, bytes]:
        """Returns 400 for a batch whose only record was refused."""
        body = None if request.body is None else json.dumps(request.body)
        with closing(http.client.HTTPConnection(self._address, timeout=60)) as connection:
            connection.request(request.method, request.target, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            status, content = response.status, response.read()

        self.walker.history.append(f"{request.method} {request.target} {body or ''}\n{status} {content[:300]!r}")
        require(status < 500, "the daemon failed")
        return 400 if status == MULTI_STATUS and not json.loads(content)["successes"] else status, content

    def change(self, request: Request) -> tuple[int, Difference]:
        status, _ = self.send(request)
        changes = {} if request.method == "GET" else self.walker.changes()
        require(status < 300 or not changes, f"it refused, but changed: {describe(changes)}")
        return status, changes

    def play(self, operation: Operation) -> None:
        """The request that works comes last, because the fixtures keep some changes."""
        walker, request = self.walker, operation.request
        confirmed = request.with_query(execute="true") if "execute" in operation.parameters else request
        for mistake in rest_requests.mistakes(operation._replace(request=confirmed)):
            changes: Difference = {}
            with self.tally.step(f"{request.route} ({mistake.kind.value} {mistake.name})", walker.history):
                status, changes = self.change(mistake.request)
                self.check_mistake(mistake, status, changes)
            if changes:
                walker.reset()

        with self.tally.step(request.route, walker.history):
            self.check_example(operation)
        if request.method != "GET":
            walker.reset()

    def check_mistake(self, mistake: Mistake, status: int, changes: Difference) -> None:
        subject = f"{mistake.request.route} {mistake.name}"
        may_be_unknown = any(re.match(pattern, subject) for pattern in MAY_BE_UNKNOWN.values())
        # Without its last segment, a path may be that of a listing.
        is_listing = mistake.request.method == "GET" and mistake.request.target.endswith("/")
        if not (mistake.kind is Kind.MISTYPED and may_be_unknown) and not is_listing:
            require(status >= 400, f"it succeeded, and changed {describe(changes) or 'nothing'}")
        self.tally.effects[mistake.kind.value] += status >= 400

    def check_example(self, operation: Operation) -> None:
        walker, before, request = self.walker, self.walker.state, operation.request
        status, changes = self.change(request)
        lost = [one for one in deletions.find(before, walker.state, walker.fixtures.planted) if one.kind == "records"]
        require(not lost or request.route in EXPLICIT_ORDERS, f"it deleted without a confirmation: {lost}")

        if status == CONFLICT and operation.example.effects:
            status, changes = self.change(request.with_query(execute="true"))
            self.tally.effects["confirmation"] += bool(changes)
        require(status < 300 or not operation.example.effects, "a request that should work was refused")

        for key, wanted in operation.example.effects.items():
            has_happened = key in changes if wanted is ANY else walker.state.get(key) == wanted
            require(has_happened, f"it succeeded, but {key} is {walker.state.get(key)}")
        is_preview = isinstance(request.body, dict) and request.body.get("validate_only")
        require(not (is_preview and changes), f"a preview changed: {describe(changes)}")
        self.tally.effects["change" if changes else "read"] += status < 300

    def play_read(self, browse: Request, source: Source, rng: Random) -> None:
        """Reads a partition from its start or from a time."""
        partition, (since, _) = rng.randrange(PARTITIONS), filters.time_range(source, rng)
        has_time = rng.random() < 0.6
        path = {**browse.path, "topic_name": source.topic, "partition_id": str(partition)}
        request = replace(browse, path=path, query={"from": since.value if has_time else "earliest", "limit": "1000"})

        with self.tally.step(f"{browse.route} ({source.topic})", self.walker.history):
            status, content = self.send(request)
            entries = (entry for entry in source.entries if entry.partition == partition)
            wanted = {one.name for one in entries if one.fate is Fate.COMMITTED and (since.selects(one) or not has_time)}
            shown = {name.decode() for name in NAME.findall(content)}
            require(status == 200, "a harmless read was refused")
            require(shown <= wanted, f"it returned what was not asked for: {sample(shown - wanted)}")
            require(wanted <= shown, f"it succeeded without {sample(wanted - shown)}")
            self.tally.effects["records"] += bool(shown)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--routes", type=re.compile, default="", metavar="REGEX", help="send only these")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))

    tally, rng = Tally(options.seed), Random(options.seed)
    cluster = Cluster(logbus=options.logbus, users=[], configs=CONFIGS, admin=True)
    for node in cluster.nodes.values():
        node.add_listener("PLAINTEXT", "PLAINTEXT")
    isolate(cluster.home / "daemon")
    with cluster, closing(Witness(cluster, options.seed)) as witness:
        routes, address = Routes(Walk(cluster, options.logbus, Counter()), tally), cluster.nodes[1].admin_address
        (described,) = rest.until_ok(rest.request, address, "/v3/clusters")["data"]
        document = rest.until_ok(rest.request, address, "/openapi.json")
        found = rest_requests.operations(document, described["cluster_id"])
        selected = {one.request.route: one for one in found if options.routes.search(one.request.route)}

        for route in rng.sample(sorted(selected.keys() - {ENDLESS}), len(selected.keys() - {ENDLESS})):
            routes.play(selected[route])
        if browse := selected.get(f"GET {PARTITION}/records"):
            for topic in [topic for topic, traits in SOURCES.items() if Trait.BULK not in traits] * 3:
                routes.play_read(browse.request, witness.source(topic), rng)

    due = [*(kind.value for kind in Kind), "change", "read", "confirmation", "records"]
    return tally.finish([] if options.routes.pattern else due)


if __name__ == "__main__":
    sys.exit(main())
