"""Runs a Compose file with the image of build-image in place of its Kafka image, and checks it as its user would.

The health checks must pass, the init services must succeed and their topics must exist. The brokers must form one
cluster, which serves a producer and a consumer group, and refuses a client without the credentials that it requires.
Other users in a container must not read its data, and a published console must serve the host.
If the nodes' log directories are on volumes, the record must still be there after `down` and `up`. Otherwise the nodes
must warn that it will be lost.

A real ZooKeeper stands in for each ZooKeeper image, and services with other images are skipped. Needs Java, Maven,
root, Podman, runc and Docker Compose, which only parses the file.

The file may have the top-level key `x-test`, with these keys:
    client-properties   the client's configuration, as text or as a mapping; paths are relative to the file
    bootstrap-server    the client's address, if the first advertised listener with its protocol is not the right one
    topics              topics that must exist, if the init services do not name them literally
    error               texts that the log must contain, for a file that must not start
"""

import argparse
import json
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from tests.suites.containers.podman import Container, Image, enter_namespaces, http_get, mounted_image
from tests.suites.containers.project import DECLARED_VOLUME, REPOSITORY, CheckFailed, Project, script_of
from tests.suites.containers.zookeeper import RELEASE

LOOPBACK = ("localhost", "127.0.0.1")
DATA_PATH = re.compile(r"/bitnami(/kafka(/data)?)?|/var/lib/kafka(/data)?|/tmp/kafka-logs|/tmp/kraft-combined-logs")
LOSS_WARNING = re.compile(r"the data in \S+ is lost with the container")
TOPIC = "smoke"


def setting(node: Container, name: str) -> str:
    environment = node.service.get("environment", {})
    value = environment.get(f"KAFKA_CFG_{name}") or environment.get(f"KAFKA_{name}") or ""
    return re.sub(r"\s", "", value)


def parse_properties(source: str | dict[str, Any]) -> dict[str, str]:
    if isinstance(source, dict):
        return {name: str(value) for name, value in source.items()}
    return dict(re.findall(r"^\s*([\w.]+)\s*=(.*)$", source, re.MULTILINE))


def bootstrap_server(brokers: list[Container], protocol: str) -> str:
    """Returns the address of a listener with this protocol that all brokers have. Prefers one for clients on the host."""
    broker = brokers[0]
    published = [str(port["published"]) for port in broker.service.get("ports", []) if "published" in port]
    protocols = dict(re.findall(r"(\w+):(\w+)", setting(broker, "LISTENER_SECURITY_PROTOCOL_MAP")))
    advertised = re.findall(r"(\w+)://([^:,]*):(\d+)", setting(broker, "ADVERTISED_LISTENERS"))
    if not advertised:
        return f"localhost:{published[0]}" if published else f"{broker.name}:9092"

    def is_suitable(name: str) -> bool:
        is_shared = all(f"{name}://" in setting(other, "ADVERTISED_LISTENERS") for other in brokers)
        return is_shared and protocols.get(name, name) == protocol

    addresses = [(host, port) for name, host, port in advertised if is_suitable(name)]
    for host, port in addresses:
        if host in LOOPBACK and (port in published or broker.service.get("network_mode") == "host"):
            return f"{host}:{port}"
    for host, port in addresses:
        if host not in LOOPBACK:
            return f"{host or broker.name}:{port}"
    raise CheckFailed(f"{broker.name} advertises no reachable {protocol} listener: set client-properties in x-test")


class Client:
    """Runs logbus on the host if the address is a loopback one, and otherwise in the broker's network."""

    def __init__(self, project: Project, broker: Container, address: str) -> None:
        self.address = address
        directories = {REPOSITORY / "tests", project.directory}
        service: dict[str, Any] = {
            "command": ["sleep", "infinity"],
            "user": "0",
            "working_dir": str(project.directory),
            "volumes": [{"type": "bind", "source": path, "target": path, "read_only": True} for path in directories],
        }
        if address.startswith(LOOPBACK) or "networks" not in broker.service:
            service["network_mode"] = "host"
        else:
            service["networks"] = dict.fromkeys(broker.service["networks"])
        self.container = Container("test-client", service, 0, broker.image, project.work)
        self.container.start()

    def configure(self, properties: dict[str, str]) -> None:
        text = "".join(f"{name}={value}\n" for name, value in properties.items())
        self.container.inside("/tmp/client.properties").write_text(text)

    def run(self, line: str, text: str = "") -> str:
        words = ["logbus", *line.split(), "-b", self.address, "--command-config", "/tmp/client.properties"]
        try:
            result = self.container.execute(words, text)
        except subprocess.TimeoutExpired as error:
            raise CheckFailed(f"`logbus {line}` did not finish at {self.address}") from error
        if result.returncode != 0:
            raise CheckFailed(f"`logbus {line}` failed at {self.address}: {result.stderr.strip()}")
        return result.stdout

    def read(self, group: str) -> None:
        self.run(f"wait --until topic-ready {TOPIC} --timeout 60s")
        if (read := self.run(f"consume {TOPIC} --group {group} --from-beginning -n 1")) != "hello\n":
            raise CheckFailed(f"expected one record, but read {read!r}")


def check_cluster(project: Project, client: Client, brokers: list[Container]) -> None:
    def registered() -> int:
        return len(json.loads(client.run("brokers list -o json"))["data"]["brokers"])

    if not project.wait_until(lambda: registered() == len(brokers), timeout=30):
        raise CheckFailed(f"the cluster has {registered()} of the file's {len(brokers)} brokers")


def check_topics(project: Project, client: Client, expected: list[str]) -> None:
    topics = set(expected)
    for container in project.containers.values():
        for command in script_of(container).split("kafka-topics"):
            if "--create" in command:
                topics.update(re.findall(r"""--topic[\s=]+["']?([\w.-]+)(?![\w.$-])""", command)[:1])

    for topic in sorted(topics):
        client.run(f"wait --until topic-ready {topic} --timeout 30s")
    if topics:
        print(f"found the topics {', '.join(sorted(topics))}")


def check_refusals(client: Client, properties: dict[str, str]) -> None:
    """Connects without the credentials, and with a wrong password."""
    variants = {}
    if "ssl.keystore.location" in properties:
        variants["no certificate"] = {k: v for k, v in properties.items() if not k.startswith("ssl.key")}
    if jaas := properties.get("sasl.jaas.config"):
        protocol = properties["security.protocol"].removeprefix("SASL_")
        without_sasl = {k: v for k, v in properties.items() if not k.startswith("sasl.")}
        variants["no credentials"] = without_sasl | {"security.protocol": protocol}
        variants["a wrong password"] = properties | {"sasl.jaas.config": re.sub(r"(password=.)", r"\1wrong", jaas)}

    for description, variant in variants.items():
        client.configure(variant)
        try:
            client.run("topics list --timeout 5s")
        except CheckFailed:
            print(f"refused a client with {description}")
        else:
            raise CheckFailed(f"a client with {description} was served")
    client.configure(properties)
    client.run("topics list --timeout 5s")


def check_private_data(node: Container) -> None:
    find = ["find", "/", "-path", "/proc", "-prune", "-o", "-name", "00000000000000000000.log", "-readable", "-print"]
    if not node.execute(find).stdout:
        raise CheckFailed(f"cannot find the segments of {node.name}")
    if segments := node.execute(find, user="65534:65534").stdout.split():
        raise CheckFailed(f"any user in {node.name} can read {segments[0]}")


def check_console(node: Container) -> None:
    """Checks a published daemon that has no authentication."""
    address = setting(node, "LOGBUS_ADMIN_LISTENER")
    for port in node.service.get("ports", []):
        if "://" not in address and address.endswith(f":{port['target']}") and "published" in port:
            status, body = http_get(f"localhost:{port['published']}", "/v3/clusters")
            if status != 200:
                raise CheckFailed(f"the console of {node.name} responds with status {status}: {body}")
            print(f"opened the console at port {port['published']}")


def check_access(nodes: list[Container]) -> None:
    for node in nodes:
        check_private_data(node)
        check_console(node)


def has_data_volume(node: Container) -> bool:
    targets = [Path(volume["target"]) for volume in node.service.get("volumes", []) if "source" in volume]
    log_dirs = setting(node, "LOG_DIRS") or setting(node, "LOG_DIR")
    if not log_dirs:
        # The engine creates a missing host directory for root, and Kafka's user cannot write to it.
        return any(DATA_PATH.fullmatch(str(target)) and is_writable(node, target) for target in targets)

    # The volume that the images declare hides that part of a volume above it.
    log_dir = Path(log_dirs.split(",")[0])
    outermost = DECLARED_VOLUME if log_dir.is_relative_to(DECLARED_VOLUME) else Path("/")
    return any(log_dir.is_relative_to(target) and target.is_relative_to(outermost) for target in targets)


def is_writable(node: Container, path: Path) -> bool:
    return node.execute(["test", "-w", str(path)]).returncode == 0


def check_loss_warning(nodes: list[Container]) -> None:
    for node in nodes:
        log = node.log.read_text()
        # A command may start the broker without the image's scripts, or choose the directory in a file.
        is_started_by_image = "for tools that wait for Kafka's log" in log
        has_volume = any("source" in v and not v.get("read_only") for v in node.service.get("volumes", []))
        may_be_kept = has_volume and not setting(node, "LOG_DIRS") and "log.dirs is not set" not in log
        if is_started_by_image and not may_be_kept and not has_data_volume(node) and not LOSS_WARNING.search(log):
            raise CheckFailed(f"{node.name} has no data volume, and does not warn about it")
    print("the data is on no lasting volume")


def recreate(project: Project, nodes: list[Container]) -> None:
    codes = project.down()
    for node in nodes:
        # A script may not pass the signal on, and the shutdown of a whole cluster may take longer than the default.
        must_stop_cleanly = "stop_grace_period" in node.service or (len(nodes) == 1 and not script_of(node))
        if must_stop_cleanly and codes[node.name] != 0:
            raise CheckFailed(f"{node.name} exited with code {codes[node.name]} after SIGTERM")
    project.up()


def check(project: Project, options: dict[str, Any], upgrade: Image | None) -> None:
    nodes = project.up()
    brokers = [node for node in nodes if setting(node, "PROCESS_ROLES") != "controller"]
    if not brokers:
        raise CheckFailed("no broker is running")
    print(f"healthy: {', '.join(node.name for node in nodes)}")

    properties = parse_properties(options.get("client-properties", {}))
    protocol = properties.get("security.protocol", "PLAINTEXT")
    client = Client(project, brokers[0], options.get("bootstrap-server") or bootstrap_server(brokers, protocol))
    client.configure(properties)
    check_cluster(project, client, brokers)
    check_topics(project, client, options.get("topics", []))

    client.run(f"topics create {TOPIC}")
    client.run(f"produce {TOPIC}", "hello\n")
    client.read("first")
    print(f"produced and consumed at {client.address} ({protocol})")
    check_refusals(client, properties)
    for node in nodes:
        project.wait_until_healthy(node)

    if upgrade:
        check_upgrade(project, nodes, client, upgrade)
        return

    check_access(nodes)
    if all(has_data_volume(node) for node in nodes):
        recreate(project, nodes)
        client.read("second")
        print("found the record in recreated containers")
    else:
        check_loss_warning(nodes)


def check_upgrade(project: Project, nodes: list[Container], client: Client, upgrade: Image) -> None:
    if any(LOSS_WARNING.search(node.log.read_text()) for node in nodes):
        print("the earlier release keeps no data either")
        return

    for container in project.containers.values():
        container.image = upgrade
    for group in ("second", "third"):
        recreate(project, nodes)
        client.read(group)
    check_access(nodes)
    print("found the record after the upgrade, and after another restart")


def check_error(project: Project, texts: str | list[str]) -> None:
    try:
        project.up()
    except CheckFailed:
        logs = "".join(container.log.read_text() for container in project.containers.values() if container.process)
    else:
        raise CheckFailed("the file started, but must be refused")

    for text in [texts] if isinstance(texts, str) else texts:
        if text not in logs:
            raise CheckFailed(f"no log contains {text!r}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("file", type=Path, help="the Compose file")
    parser.add_argument("--command-config", type=Path, help="a file that replaces client-properties")
    parser.add_argument("--logs", action="store_true", help="print the containers' logs even if the check passes")
    parser.add_argument("--upgrade-from", metavar="IMAGE", help="write the record with the image of an earlier release")
    args = parser.parse_args()
    # The namespaces have no route to Maven.
    RELEASE.libs()
    work = enter_namespaces()

    with mounted_image() as image, mounted_image(args.upgrade_from or image.name) as first_image:
        project = Project(args.file.resolve(), first_image, work)
        if args.upgrade_from:
            project.keep_anonymous_volumes()
        options = project.model.get("x-test", {})
        if args.command_config:
            options["client-properties"] = args.command_config.read_text()

        failure = None
        try:
            if "error" in options:
                check_error(project, options["error"])
            else:
                check(project, options, image if args.upgrade_from else None)
        except CheckFailed as error:
            failure = error
            # Containers that have just started may be about to log their own errors.
            time.sleep(3)

        for container in project.containers.values():
            if (failure or args.logs) and container.log.exists():
                print(f"--- {container.name}\n{container.log.read_text()}")
    print(f"FAILED: {args.file}: {failure}" if failure else f"ok: {args.file}")
    sys.exit(1 if failure else 0)


if __name__ == "__main__":
    main()
