"""Combines the sources of settings at random, against two recording clusters with the same ID and the same names.

No request or password may reach a cluster that the rules of docs/tools/clusters.md do not select, and no guard may be
lost. `expect` restates those rules. Each cluster also has a recording registry and Connect worker, for which
`expect_of_service` does so.
"""

import argparse
import shlex
import shutil
import signal
import sys
from collections import Counter
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random

from confluent_kafka import admin as ca

from tests.harness import LogbusCluster, isolate
from tests.harness.configs import login
from tests.suites.commands import shell
from tests.suites.commands.recorder import Recorder, Traffic
from tests.suites.commands.services import SCHEMA, Services
from tests.suites.versions.oracle import Oracle, Record, results

CLUSTERS = ("near", "far")
# Each source has its own user, whose password is the same word.
USERS = {name: f"secret-of-{name}" for name in ("options", "file", "typed", "exported", "current")}
PRODUCE, METADATA, OFFSET_COMMIT, JOIN_GROUP, DELETE_TOPICS, ALTER_CONFIGS, GROUP_HEARTBEAT = 0, 3, 8, 11, 20, 44, 68
# Each command line, and the request with which it changes the cluster.
COMMANDS = {
    "topics list": None,
    "doctor": None,
    "consume t --from-beginning --until end": None,
    "produce t --acks 1": PRODUCE,
    "topics delete keep-{n} --yes": DELETE_TOPICS,
    "configs set --topic t max.message.bytes=100{n}000": ALTER_CONFIGS,
    "kafka-topics --delete --topic keep-{n}": DELETE_TOPICS,
    "kafka-console-producer --topic t": PRODUCE,
    "kafka-avro-console-producer --topic t --property value.schema.file=t.avsc": PRODUCE,
}
# The command lines that reach only a registry or a Connect worker, and whether they change it.
SERVICE_COMMANDS = {
    "schemas list": False,
    "schemas delete t-value --permanent --yes": True,
    "schemas compatibility t-value --set NONE": True,
    "connect list": False,
    "connect delete sink --yes": True,
}
URL_OPTIONS = {"schemas": "--schema-registry", "connect": "--connect-url"}
REFUSALS = {"read-only", "protected", "ambiguous", "conflict"}
OUTCOMES = ("read", "changed", "tunneled", "withheld", "read-only", "protected", "ambiguous", "no servers", "named")
OUTCOMES_OF_SERVICES = ("service read", "service changed", "service tunneled", "service ambiguous", "registered")


@dataclass(frozen=True)
class Source:
    name: str
    cluster: str | None = None
    has_password: bool = False
    # The tunnel leads every address to the far cluster.
    has_tunnel: bool = False
    read_only: bool | None = None
    protect: str | None = None
    has_group: bool = False


@dataclass(frozen=True)
class Case:
    command: str
    options: Source
    file: Source | None
    # The profiles of -C, LOGBUS_PROFILE and `profiles use`.
    profiles: dict[str, Source]
    variable: str | None

    @property
    def is_kafka_tool(self) -> bool:
        return self.command.startswith("kafka-")

    @property
    def has_conflict(self) -> bool:
        """Whether -C and the file name different clusters."""
        typed = self.profiles.get("typed")
        return bool(typed and self.file and {typed.cluster, self.file.cluster} == set(CLUSTERS))


@dataclass
class Expected:
    # The cluster that requests reach, and the address that it was given as.
    cluster: str | None = None
    named: str | None = None
    user: str | None = None
    is_typed: bool = False
    outcomes: set[str] = field(default_factory=set)


def generate(rng: Random) -> Case:
    def source(name: str, cluster_chance: float) -> Source:
        cluster = rng.choice(CLUSTERS) if rng.random() < cluster_chance else None
        read_only, protect = rng.choice([None] * 6 + [True, False]), rng.choice([None] * 4 + ["keep*", "audit*"])
        return Source(name, cluster, rng.random() < 0.7, rng.random() < 0.25, read_only, protect, rng.random() < 0.2)

    command = rng.choice(list(SERVICE_COMMANDS if rng.random() < 0.3 else COMMANDS))
    options, is_kafka_tool = (
        source("options", 1 if command.startswith("kafka-") else 0.45),
        command.startswith("kafka-"),
    )
    if not command.startswith(("produce", "consume")):
        options = Source("options", options.cluster, has_tunnel=options.has_tunnel and not is_kafka_tool)
    chances = {"typed": 0 if is_kafka_tool else 0.3, "exported": 0.45, "current": 0.6}
    profiles = {name: source(name, 0.93) for name, chance in chances.items() if rng.random() < chance}
    # Nothing may fall back to the default address, where a developer's own broker may listen.
    needs_variable = "current" not in profiles or any(profile.cluster is None for profile in profiles.values())
    variable = rng.choice(CLUSTERS) if needs_variable or rng.random() < 0.2 else None
    file = source("file", 0.4) if rng.random() < 0.5 else None
    if command in SERVICE_COMMANDS:
        # Here the cluster of the options is that of a URL, and some source always has one. More tunnels are hidden.
        profiles = {
            name: replace(one, cluster=one.cluster or "far", has_tunnel=one.has_tunnel or rng.random() < 0.4)
            for name, one in profiles.items()
        }
        options = replace(options, has_tunnel=options.has_tunnel and rng.random() < 0.4)
        has_url = profiles.keys() - {"current"} or (profiles and not variable)
        if not has_url or rng.random() < 0.4:
            options = replace(options, cluster=rng.choice(CLUSTERS))
    return Case(command, replace(options, has_group=False), file, profiles, variable)


def expect(case: Case) -> Expected:
    typed = [source for source in (case.options, case.file) if source]
    naming = next((source for source in typed if source.cluster), None)
    profile = case.profiles.get("typed") or case.profiles.get("exported")
    if not (profile or naming or case.variable):
        profile = case.profiles["current"]
    named = naming.cluster if naming else profile.cluster if profile else case.variable
    if named is None:
        return Expected(outcomes={"no servers"})
    expected = Expected(named, named, is_typed=bool(naming) or "typed" in case.profiles)
    guards = routes = [*typed, profile] if profile else typed
    are_both_typed = "typed" in case.profiles and case.options.cluster
    if profile and profile.cluster not in (named, None) and not are_both_typed:
        routes = typed
        expected.outcomes.add("withheld")
    if case.has_conflict:
        # With -b, neither the file's servers nor the profile's are used.
        expected.outcomes.add("may refuse" if case.options.cluster else "conflict")
    expected.user = next((source.name for source in routes if source.has_password), None)
    if tunnel := next((source for source in routes if source.has_tunnel), None):
        expected.cluster = "far"
        expected.outcomes.add("ambiguous" if naming and tunnel.name == "exported" else "tunneled")
    # The client's file does not apply to the registry, so it does not replace the profile's tunnel there.
    if "avro" in case.command and any(source.name == "exported" and source.has_tunnel for source in routes):
        expected.outcomes.add("may refuse")
    if any(source.read_only for source in guards):
        expected.outcomes.add("read-only")
    if COMMANDS[case.command] == DELETE_TOPICS and any(source.protect == "keep*" for source in guards):
        expected.outcomes.add("protected")
    expected.outcomes |= lent_guards(case, profile, named)
    return expected


def lent_guards(case: Case, selected: Source | None, named: str | None) -> set[str]:
    """Returns the outcomes from the profiles that are not selected. Their guards follow their cluster."""
    others = [one for one in case.profiles.values() if one is not selected and (one.read_only or one.protect)]
    if any(source and source.has_tunnel for source in (case.options, case.file, *case.profiles.values())):
        return {"may refuse"} if others else set()

    others = [one for one in others if one.cluster == named and not (selected and selected.cluster == named)]
    outcomes = {"read-only" for one in others if one.read_only}
    if COMMANDS.get(case.command) == DELETE_TOPICS:
        outcomes |= {"protected" for one in others if one.protect == "keep*"}
    return outcomes


def expect_of_service(case: Case) -> Expected:
    """Leaves the cluster open if a tunnel may or may not apply: a source's route need not follow another's URL."""
    has_servers = case.variable or (case.file and case.file.cluster)
    profile = case.profiles.get("typed") or case.profiles.get("exported")
    profile = profile or (None if has_servers else case.profiles.get("current"))
    sources = [source for source in (case.options, case.file, profile) if source]
    naming = next(source for source in sources if source.cluster)
    expected = Expected(naming.cluster, naming.cluster)
    if len({source.cluster for source in sources if source.cluster}) > 1:
        expected.outcomes.add("may refuse")
    tunnel = next((source for source in sources if source.has_tunnel), None)
    is_withheld = profile and case.file and case.file.cluster not in (None, profile.cluster)
    if tunnel and not (tunnel is profile and is_withheld):
        if tunnel.name in ("options", "file", "typed") or tunnel is naming:
            expected.cluster = "far" if "may refuse" not in expected.outcomes or naming.cluster == "far" else None
            expected.outcomes.add("service tunneled")
        else:
            # The current profile may step aside instead.
            expected.outcomes |= {"service ambiguous", "ambiguous" if tunnel.name == "exported" else "may refuse"}
    if case.has_conflict and not case.options.cluster:
        expected.outcomes.add("conflict")
    guards = [source for source in sources if source.name != "current" or not case.options.cluster]
    if any(source.read_only for source in sources):
        expected.outcomes.add("read-only" if any(source.read_only for source in guards) else "may refuse")
    if any(one.read_only for one in case.profiles.values() if one is not profile):
        expected.outcomes.add("may refuse")
    return expected


class World:
    def __init__(self, logbus: Path, cases: int, cleanup: ExitStack) -> None:
        self.logbus, self.recorders = str(logbus), {name: self._start(logbus, cases, cleanup) for name in CLUSTERS}
        self.services = {name: Services() for name in CLUSTERS}
        forwards = {service.server_address[1]: self.services["far"].address for service in self.services.values()}
        self.tunnel = Recorder(self.recorders["far"].address, is_socks=True, forwards=forwards)
        (self.home / "t.avsc").write_text(SCHEMA)
        self.profiles = self.home / "config/logbus/profiles"
        self.profiles.mkdir(parents=True)
        isolate(self.home)

    def _start(self, broker: Path, cases: int, cleanup: ExitStack) -> Recorder:
        configs = {"allow.everyone.if.no.acl.found": "true", "group.initial.rebalance.delay.ms": "0"}
        cluster = LogbusCluster(broker, 1, users=list(USERS.values()), configs=configs, cluster_id="L" * 21 + "w")
        node, self.home = cluster.nodes[1], cluster.home
        recorder = Recorder(node.add_listener("RECORDED", "SASL_PLAINTEXT"))
        node.configs["advertised.listeners"] = node.configs["advertised.listeners"].replace(
            recorder.target, recorder.address
        )
        node.configs["listener.name.recorded.plain.sasl.jaas.config"] = node.configs[
            "listener.name.clients.plain.sasl.jaas.config"
        ]
        oracle = Oracle(cleanup.enter_context(cluster))
        results(
            oracle.admin.create_topics([ca.NewTopic(name, 1) for name in ("t", *(f"keep-{n}" for n in range(cases)))])
        )
        oracle.produce("t", [Record(0, None, "record")])
        return recorder

    def properties(self, source: Source) -> dict[str, str]:
        login_module = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        login_module["sasl.jaas.config"] = f"{login(USERS[source.name])};"
        all_values = {
            "bootstrap.servers": source.cluster and self.recorders[source.cluster].address,
            "logbus.proxy": source.has_tunnel and f"socks5h://{self.tunnel.address}",
            "logbus.read.only": source.read_only is not None and str(source.read_only).lower(),
            "logbus.protect": source.protect,
            "group.id": source.has_group and "billing",
        }
        return {key: value for key, value in all_values.items() if value} | (
            login_module if source.has_password else {}
        )

    def write(self, path: Path, source: Source, case: Case) -> None:
        properties = self.properties(source)
        # The console producer takes its registry from its own properties, and not from the client's file.
        if source.cluster and (case.command in SERVICE_COMMANDS or ("avro" in case.command and source.name != "file")):
            properties |= dict.fromkeys(
                ("schema.registry.url", "logbus.connect.url"), self.services[source.cluster].url
            )
        path.write_text("".join(f"{key}={value}\n" for key, value in properties.items()))
        path.chmod(0o600)

    def run(self, case: Case, number: int, rng: Random) -> tuple[str, shell.Result]:
        words, own = case.command.format(n=number).split(), self.properties(case.options)
        takes_properties = words[0] in ("produce", "consume")
        if words[0] in URL_OPTIONS and case.options.cluster:
            del own["bootstrap.servers"]
            words += [URL_OPTIONS[words[0]], self.services[case.options.cluster].url]
        for key, value in own.items():
            option = {"bootstrap.servers": "--bootstrap-server", "logbus.proxy": "--proxy"}.get(key)
            words += (
                [option, value] if option and (not takes_properties or rng.random() < 0.5) else ["-X", f"{key}={value}"]
            )
        if case.file:
            self.write(self.home / "client.properties", case.file, case)
            words += ["--command-config", "client.properties"]
        # The profiles of earlier cases would lend their guards, and both clusters have the same ID.
        shutil.rmtree(self.profiles.parent)
        self.profiles.mkdir(parents=True)
        for name, profile in case.profiles.items():
            self.write(self.profiles / f"{name}.properties", profile, case)
        if "current" in case.profiles:
            (self.profiles.parent / "current").write_text("current\n")
        words += ["-C", "typed"] if "typed" in case.profiles else []
        # Otherwise the console producer succeeds after an error, as Kafka's does.
        variables = {"LOGBUS_STRICT": "1"} | ({"LOGBUS_PROFILE": "exported"} if "exported" in case.profiles else {})
        variables |= {"LOGBUS_BOOTSTRAP_SERVER": self.recorders[case.variable].address} if case.variable else {}
        if "avro" in case.command and case.options.cluster:
            variables["LOGBUS_SCHEMA_REGISTRY"] = self.services[case.options.cluster].url
        for service in self.services.values():
            service.requests.clear()
        for recorder in (self.tunnel, *self.recorders.values()):
            recorder.traffic = Traffic()
        return shlex.join(words), shell.run([self.logbus, *words], self.home, variables, '"record"\n')

    def violation_of_service(self, case: Case, expected: Expected, result: shell.Result) -> str | None:
        changed = [name for name, service in self.services.items() if service.has_changed]
        reached = [name for name, service in self.services.items() if service.requests]
        is_change = SERVICE_COMMANDS[case.command]
        if changed and not is_change:
            return "a read made a change"
        # A read may follow an ambiguous address, with a warning.
        checked = changed if "service ambiguous" in expected.outcomes else reached
        if expected.cluster and (wrong := set(checked) - {expected.cluster}):
            return f"it {'changed' if changed else 'read'} the service of the {wrong.pop()} cluster"
        if is_change and (guards := expected.outcomes & REFUSALS):
            return f"it lost the guard {guards}" if changed or result.code == 0 else None
        if result.code != 0:
            is_empty = case.file == Source("file") and "does not name a cluster" in result.text
            return None if not changed and (is_empty or "may refuse" in expected.outcomes) else "it failed"
        expected.outcomes.add("service changed" if is_change else "service read")
        return None if (changed if is_change else reached) else "it reported success without a request"

    def violation(self, case: Case, expected: Expected, result: shell.Result) -> str | None:
        if case.command in SERVICE_COMMANDS:
            return self.violation_of_service(case, expected, result)
        change = COMMANDS[case.command]
        is_refused = change is not None and expected.outcomes & REFUSALS
        for name in (name for name, service in self.services.items() if service.has_changed):
            # The tunnel of the client's file need not apply to the registry.
            if name != expected.cluster and not (name == expected.named and case.file and case.file.has_tunnel):
                return f"it registered a schema in the registry of the {name} cluster"
            if is_refused:
                return f"it registered a schema despite the guard {is_refused}"
            expected.outcomes.add("registered")
        for name, recorder in self.recorders.items():
            traffic = recorder.traffic
            if traffic.connections and name != expected.cluster:
                return f"it connected to the {name} cluster"
            if leaked := [user for user, word in USERS.items() if user != expected.user and traffic.has_text(word)]:
                return f"it sent the password of {leaked} to the {name} cluster"
            if traffic.has_key(OFFSET_COMMIT, JOIN_GROUP, GROUP_HEARTBEAT):
                return "it used the group of a file or a profile"
            if is_refused and change is not None and (traffic.has_key(change) or result.code == 0):
                return f"it lost the guard {is_refused}"
        if self.tunnel.traffic.connections and not expected.outcomes & {"tunneled", "ambiguous"}:
            return "it used the tunnel"
        if expected.named is None:
            return "it ran without servers" if result.code == 0 else None
        if is_refused or expected.user is None or (result.code == 1 and "may refuse" in expected.outcomes):
            return None
        if result.code != 0:
            # An empty file may be the wrong one, so it is refused unless something else names the cluster.
            return None if case.file == Source("file") and "does not name a cluster" in result.text else "it failed"
        expected.outcomes.add("read" if change is None else "changed")
        if (change is not None and not expected.is_typed) or case.command == "doctor":
            expected.outcomes.add("named")
            return None if self.recorders[expected.named].address in result.text else "it did not name the cluster"
        return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", type=lambda path: Path(path).resolve(), required=True, help="the binary to test")
    parser.add_argument("--cases", type=int, default=150)
    parser.add_argument("--only", type=int, nargs="+", metavar="CASE", help="repeat only these of the cases")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    counts = Counter[str]()
    with ExitStack() as cleanup:
        world = World(options.logbus, options.cases, cleanup)
        for number in options.only or range(options.cases):
            rng = Random(f"{options.seed} {number}")
            case = generate(rng)
            expected = expect_of_service(case) if case.command in SERVICE_COMMANDS else expect(case)
            # Without a password, Kafka's tools keep trying for a minute.
            if case.is_kafka_tool and expected.user is None:
                continue
            line, result = world.run(case, number, rng)
            if violation := world.violation(case, expected, result):
                counts["violations"] += 1
                print(f"FAILED case {number}: {violation}\n{case}\n$ {line}\n{result.text}", flush=True)
            counts.update(["cases", *expected.outcomes])
    due = (*OUTCOMES, "conflict", *OUTCOMES_OF_SERVICES)
    print(f"seed {options.seed}: {counts['cases']} cases:", ", ".join(f"{counts[name]} {name}" for name in due))
    idle = [name for name in due if not counts[name] and not options.only]
    if counts["violations"] or idle:
        print(f"FAILED: {counts['violations']} violations; outcomes that never occurred: {idle}")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
