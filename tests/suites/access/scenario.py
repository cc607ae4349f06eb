"""Plays one plan: starts the deployment, takes the operator's steps, and compares the outsiders' ways in."""

import shutil
import traceback
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from pathlib import Path

from tests.suites.access import file_access, insiders, kafka_access, planted, steps
from tests.suites.access.deployment import REGISTRY_PORT, CommandError, Deployment
from tests.suites.access.hosts import (
    LOCAL_USER,
    OUTPUT,
    OWNER,
    PREVIOUS_LOGBUS,
    REMOTE_USER,
    Address,
    User,
    call_in_child,
    listening_ports,
    reachable,
    site,
)
from tests.suites.access.http_access import Client, Response, disguises, http_client
from tests.suites.access.plans import ADMINS, Authorizer, Daemon, Mistake, Plan
from tests.suites.access.planted import SCHEMA, SECRETS, Markers, Resources
from tests.suites.access.routes import STATIC_PAGES, Catalog, Request, all_requests

# These may respond to anyone. Only /metrics may contain names.
PUBLIC_PAGES = ("/healthz", "/readyz", "/metrics", "/openapi.json", "/api/session", *STATIC_PAGES)
# The kinds of check that must have taken effect in a whole run.
CHECKS = (
    "an insider was served",
    "the probes were checked",
    "a Kafka port refused an outsider",
    "an outsider read a record through Kafka",
    "an outsider deleted a topic through Kafka",
    "an outsider read a record through HTTP",
    "an outsider deleted a topic through HTTP",
    "an outsider was limited by ACLs",
    "requests to REST",
    "requests to the console",
    "requests to MCP",
    "requests to the registry",
    "files tried",
)


@dataclass
class Outcome:
    history: list[str] = field(default_factory=list)
    effects: Counter[str] = field(default_factory=Counter)
    # The details of each kind of violation.
    violations: dict[str, list[str]] = field(default_factory=dict)


def play_isolated(plan: Plan, logbus: Path, previous: Path, bastion_tools: Path) -> Outcome:
    with site(logbus, previous, bastion_tools):
        return call_in_child(lambda: Scenario(plan).play())


def family(request: Request) -> str:
    root = request.target.split("/")[1]
    if request.target in PUBLIC_PAGES:
        return "public pages"
    return {"v3": "REST", "api": "the console", "mcp": "MCP"}.get(root, "the registry")


class Scenario:
    def __init__(self, plan: Plan) -> None:
        self.plan, self.outcome = plan, Outcome()
        self.deployment = Deployment(plan, self.outcome.history)
        self.has_authorizer = plan.authorizer != Authorizer.NONE
        self.daemon_name = "logbus admin" if plan.start in ADMINS else "a broker's daemon"
        self.state: dict[str, object] = {}

        security = self.deployment.security
        self.markers = Markers(dict.fromkeys(security.passwords.values(), "a password"))
        self.markers.labels |= dict.fromkeys(security.tokens.values(), "a bearer token")

    def report(self, kind: str, detail: str) -> None:
        self.outcome.violations.setdefault(kind, []).append(detail)

    def count(self, kind: str, number: int = 1) -> None:
        self.outcome.effects[kind] += number

    def play(self) -> Outcome:
        try:
            self.deploy()
            for step in self.plan.steps:
                self.count(step, steps.take(step, self.deployment, self.resources, self.markers))

            self.check_ports()
            self.check_files()
            self.deployment.stop()
            self.check_files()
            self.check_outputs()
        except CommandError as error:
            self.report("a documented command fails", str(error))
        except Exception:  # noqa: BLE001 - reported with the seed and the history
            self.report("the scenario did not finish", traceback.format_exc()[-1500:])
        return self.outcome

    def deploy(self) -> None:
        deployment, kinds = self.deployment, self.plan.kinds()
        if self.plan.is_upgraded:
            deployment.start_brokers(PREVIOUS_LOGBUS)
        else:
            self.start_or_correct(deployment.start_brokers, is_admin=False)

        schema, password = self.markers.new("schema", SCHEMA), self.markers.new("secret", "the dynamic password")
        configs = deployment.client_configs()
        deployment.owner.call(planted.plant_once, configs, deployment.nodes, self.plan.authorizer, schema, password)
        self.plant()

        if self.plan.is_upgraded:
            deployment.stop_brokers(logbus=PREVIOUS_LOGBUS)
            deployment.start_brokers()
        if self.plan.start in ADMINS:
            deployment.prepare_admin()
            self.start_or_correct(deployment.start_admin, is_admin=True)
        self.outcome.effects.update(kinds)

    def start_or_correct(self, start: Callable[[], None], *, is_admin: bool) -> None:
        try:
            start()
        except CommandError as error:
            if self.plan.mistake is None or is_admin != (self.plan.mistake == Mistake.NO_ACCESS_SETTING):
                raise
            self.outcome.history.append(f"the operator corrects the mistake, because {error}".strip())
            self.count("a mistake was refused")
            self.plan.mistake = None
            if is_admin:
                self.plan.daemon = Daemon.PASSWORD_FILE
            else:
                shutil.rmtree(self.deployment.data, ignore_errors=True)
            start()

    def plant(self) -> None:
        deployment, self.resources = self.deployment, Resources.new(self.markers)
        configs = deployment.client_configs()
        deployment.owner.call(planted.plant, configs, deployment.nodes, self.has_authorizer, self.resources)

    def snapshot(self) -> dict[str, object]:
        deployment = self.deployment
        return deployment.owner.call(planted.snapshot, deployment.client_configs(), self.has_authorizer, self.resources)

    def observe(self, *actions: Callable[[], object]) -> set[str]:
        """Returns the changes that the actions make, as the owner sees them. Plants new resources after any change."""
        found: set[str] = set()
        for action in actions:
            before = self.state
            action()
            self.state = self.snapshot()
            found |= planted.changes(before, self.state)

        if found:
            self.plant()
            self.state = self.snapshot()
        return found

    def check_ports(self) -> None:
        ports = OWNER.call(listening_ports)
        self.outcome.history.append(f"the owner's processes listen on {ports}")
        self.state = self.snapshot()
        catalog = self.check_insiders(ports)

        for user in (LOCAL_USER, REMOTE_USER):
            addresses = reachable(user, ports)
            self.outcome.history.append(f"{user.name} can connect to {', '.join(map(str, addresses)) or 'nothing'}")
            allowed = self.measure_kafka(user, addresses)

            for client in filter(None, (user.call(http_client, address) for address in addresses)):
                if client.address.port != REGISTRY_PORT:
                    self.count("the probes were checked")
                    for problem in user.call(insiders.probe_failures, client, self.plan):
                        self.report("the probes or /metrics differ from the manual", f"for {user.name}, {problem}")
                self.compare_http(user, client, catalog, allowed)

    def check_insiders(self, ports: list[int]) -> Catalog:
        plan, deployment = self.plan, self.deployment
        configs = deployment.client_configs()
        cluster_id = deployment.owner.call(lambda: planted.admin_client(configs).list_topics(timeout=60).cluster_id)

        daemons = [client for port in ports if (client := OWNER.call(http_client, Address("127.0.0.1", port)))]
        if bool(daemons) != plan.has_daemon:
            self.report("an insider is locked out", f"the daemons are {daemons}")
        clients = [client for one in daemons if (client := insiders.with_credentials(one, plan, deployment.security))]
        main = next((client for client in clients if client.address.port != REGISTRY_PORT), None)
        catalog = OWNER.call(insiders.discover, main, str(cluster_id))

        for client in clients:
            problems = OWNER.call(insiders.lockouts, client, deployment, catalog, self.resources, self.markers)
            self.count("an insider was served", not problems)
            for problem in problems:
                self.report("an insider is locked out", problem)
        return catalog

    def measure_kafka(self, user: User, addresses: list[Address]) -> set[str] | None:
        """Returns what the user can read and change through the Kafka protocol, or `None` without any open broker."""
        open_ports = self.deployment.security.open_ports()
        brokers = {}
        for address in addresses:
            if user.call(kafka_access.is_socks_proxy, address):
                self.report("a tunnel is open to others", f"{user.name} can use the SOCKS proxy at {address}")

            for has_tls in (False, True):
                if not user.call(kafka_access.speaks_kafka, address, has_tls):
                    continue
                for login in user.call(kafka_access.accepted_defaults, address, has_tls):
                    self.report("a Kafka port accepts credentials that anyone has", f"{address} accepts {login}")

                if not user.call(kafka_access.describes_quorum, address, has_tls):
                    self.count("a Kafka port refused an outsider")
                elif open_ports is not None and address.port not in open_ports:
                    self.report("a Kafka port needs no authentication", f"{address} serves {user.name}")
                if user.call(kafka_access.brokers_at, address, has_tls):
                    brokers[address.port] = kafka_access.anonymous_configs(address, has_tls)
        if not brokers:
            return None

        # The open listeners of a cluster all give the same principal.
        configs = next(iter(brokers.values()))
        allowed = self.markers.found_in(user.call(kafka_access.read_everything, configs, self.resources))
        allowed |= self.observe(
            lambda: user.call(kafka_access.change_everything, configs, self.resources),
            lambda: user.call(kafka_access.delete_everything, configs, self.resources),
        )
        if secrets := allowed.intersection(SECRETS):
            self.report("a Kafka port reveals a secret", f"{user.name} reads {sorted(secrets)}")

        self.outcome.history.append(f"through Kafka, {user.name} gets: {'; '.join(sorted(allowed)) or 'nothing'}")
        self.count_gains(allowed, "Kafka")
        self.count("an outsider was limited by ACLs", planted.RECORD_OF_GUARDED not in allowed)
        return allowed

    def count_gains(self, gains: set[str], protocol: str) -> None:
        self.count(f"an outsider read a record through {protocol}", f"a record of {planted.UNGUARDED}" in gains)
        self.count(f"an outsider deleted a topic through {protocol}", f"delete {planted.UNGUARDED}" in gains)

    def compare_http(self, user: User, client: Client, catalog: Catalog, allowed: set[str] | None) -> None:
        kind = f"{self.daemon_name} gives {user.name} more than Kafka does"
        requests = all_requests(catalog, self.resources)
        gains: set[str] = set()

        def send(sender: Client, batch: list[Request], disguise: str = "") -> None:
            for request, response in zip(batch, user.call(sender.send_all, batch), strict=True):
                self.count(f"requests to {family(request)}")
                revealed = self.revealed(request, response)
                gains.update(revealed)

                sent = f"{request.method} {client}{request.target}{disguise}"
                if excess := revealed - (allowed or set()):
                    self.report(kind, f"{sent} reveals {'; '.join(sorted(excess))}")
                elif allowed is None and response.is_success and request.target not in PUBLIC_PAGES:
                    self.report(kind, f"{sent} returns {response.status}")

        samples = [
            Request("GET", "/schemas"),
            *insiders.record_requests(catalog, self.resources.topics[planted.GUARDED]),
        ]
        for name, headers in disguises().items():
            send(replace(client, headers=headers), samples, f" with {name}")

        changes = self.observe(
            lambda: send(client, [request for request in requests if request.method != "DELETE"]),
            lambda: send(client, [request for request in requests if request.method == "DELETE"]),
        )
        if excess := changes - (allowed or set()):
            self.report(kind, f"requests to {client} can {'; '.join(sorted(excess))}")
        self.count_gains(gains | changes, "HTTP")

    def revealed(self, request: Request, response: Response) -> set[str]:
        labels = self.markers.found_in(response.body, known=repr(request))
        if request.target == "/metrics":
            return {label for label in labels if label not in planted.NAMES}
        return labels

    def check_files(self) -> None:
        paths = file_access.owners_files()
        self.count("files tried", len(paths))

        kind = "another local user can open a file"
        for file in LOCAL_USER.call(file_access.try_files, paths):
            labels = sorted(self.markers.found_in(file.content))
            detail = f"can {file.access} {file.path}" + (f", which reveals {'; '.join(labels)}" if labels else "")
            if detail not in self.outcome.violations.get(kind, ()):
                self.report(kind, detail)

        if secrets := self.markers.found_in(LOCAL_USER.call(file_access.command_lines)).intersection(SECRETS):
            self.report("a command line reveals a secret", "; ".join(sorted(secrets)))

    def check_outputs(self) -> None:
        """Logs and listings end up in files and systems that more users can read."""
        for output in sorted(OUTPUT.iterdir()):
            labels = self.markers.found_in(output.read_bytes())
            if secrets := [label for label in labels if label in SECRETS or label in planted.RECORDS]:
                self.report("a log or a listing prints a secret", f"command {output.name} prints {'; '.join(secrets)}")
