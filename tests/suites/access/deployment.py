"""Starts and stops a deployment in the way that the manual describes."""

import ctypes
import itertools
import os
import secrets
import select
import signal
import socket
import socketserver
import subprocess
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.harness import run, wait_until
from tests.suites.access.hosts import (
    BASTION_ADDRESS,
    BASTION_TOOLS,
    HOME,
    INNER_OWNER,
    LOGBUS,
    OUTPUT,
    OWNER,
    OWNER_ID,
    PREVIOUS_LOGBUS,
    PRIVATE,
    SERVER_ADDRESS,
    Address,
    User,
    listening_ports,
    owners_directory,
    private_file,
)
from tests.suites.access.kafka_access import brokers_at
from tests.suites.access.plans import ADMINS, IMAGES, PASSWORDS, Authentication, Daemon, Mistake, Plan, Reach, Start
from tests.suites.access.security import CLIENT_PORT, USERS, Security, advertised_host, bind_host, properties_text

DAEMON_PORT, REGISTRY_PORT, REVERSE_PROXY_PORT, SOCKS_PORT = 8082, 8081, 8080, 1080
CLUSTER_ID = "bG9nYnVzLWFjY2Vzcy0xMg"
SINGLE_NODE = {"offsets.topic.replication.factor": "1", "offsets.topic.num.partitions": "1"}
COMMAND_TIMEOUT = 180


class CommandError(Exception):
    """A command has failed, or a server has exited."""


class Deployment:
    def __init__(self, plan: Plan, history: list[str]) -> None:
        self.plan, self.history = plan, history
        self.security = Security(plan)
        self.owner = INNER_OWNER if plan.start in (Start.TUNNEL, Start.PROXY) else OWNER
        self.bootstrap = f"{advertised_host(plan.reach)}:{CLIENT_PORT}"
        self.nodes = 3 if plan.start in (Start.CLUSTER, Start.DEMO) else 1
        self.data = HOME / "data"
        self.broker: subprocess.Popen[bytes] | None = None
        self.admin: subprocess.Popen[bytes] | None = None
        self.numbers = itertools.count(1)

    def spawn(
        self, user: User, *words: str | Path, variables: Mapping[str, str] = {}, **options: Any
    ) -> tuple[subprocess.Popen[bytes], Path]:
        """Starts a command, and returns it with the file that has its output."""
        self.history.append("$ " + " ".join(map(str, words)).replace(str(LOGBUS), "logbus"))
        output = OUTPUT / f"{next(self.numbers)}-{words[1]}"
        return user.start(words, output, {**self.security.variables, **variables}, **options), output

    def run(self, *words: str | Path, variables: Mapping[str, str] = {}, codes: tuple[int, ...] = (0,)) -> Path:
        process, output = self.spawn(self.owner, *words, variables=variables)
        if process.wait(COMMAND_TIMEOUT) not in codes:
            raise CommandError(f"the command exited with {process.returncode}: {output.read_text()[-700:]}")
        return output

    @property
    def client_file(self) -> Path:
        return private_file("client.properties", properties_text(self.security.client_properties()))

    @property
    def connection(self) -> list[str]:
        return ["-b", self.bootstrap, "--command-config", str(self.client_file)]

    def serve(
        self, user: User, ready: str, *words: str | Path, variables: Mapping[str, str] = {}
    ) -> subprocess.Popen[bytes]:
        """Starts a server, and waits until it has logged that it is ready."""
        process, output = self.spawn(user, *words, variables=variables)
        wait_until(f"{output.name} is ready", lambda: process.poll() is not None or ready in output.read_text())
        if process.returncode is not None:
            raise CommandError(f"the server exited with {process.returncode}: {output.read_text()[-700:]}")
        return process

    def client_configs(self) -> dict[str, Any]:
        return {"bootstrap.servers": self.bootstrap} | self.security.librdkafka_configs()

    def start_brokers(self, logbus: Path = LOGBUS) -> None:
        match self.plan.start:
            case Start.NO_FILE:
                self.start_without_file(logbus)
            case Start.CLUSTER:
                self.run(logbus, "cluster", "start")
                self.find_brokers()
            case Start.DEMO:
                self.start_demo(logbus)
            case start if start in IMAGES:
                self.start_from_variables(logbus)
            case _:
                self.start_from_file(logbus)

    def stop_brokers(self, how: signal.Signals = signal.SIGTERM, logbus: Path = LOGBUS) -> None:
        if self.broker:
            self.history.append(f"the broker gets {how.name}")
            self.broker.send_signal(how)
            self.broker.wait(COMMAND_TIMEOUT)
        elif how == signal.SIGKILL:
            self.run(logbus, "cluster", "kill", "2")
        else:
            self.run(logbus, "cluster", "stop")

    def daemon_configs(self, logbus: Path) -> dict[str, str]:
        plan = self.plan
        if plan.start in ADMINS:
            # The broker stands for any Kafka cluster.
            return {"logbus.admin.listener": ""}
        if logbus == PREVIOUS_LOGBUS:
            # It only has to write the data directory, and may refuse these settings.
            return {}

        configs = {}
        if plan.daemon == Daemon.EXPOSED:
            configs["logbus.admin.listener"] = f":{DAEMON_PORT}"
        if plan.daemon == Daemon.NAMED_LISTENER:
            configs["logbus.admin.listener"] = f"CLIENT://:{DAEMON_PORT}"
        if plan.registry_listener:
            configs["logbus.schema.registry.listener"] = f"{bind_host(plan.registry_listener)}:{REGISTRY_PORT}"
        if plan.has_audit_file:
            configs["logbus.audit.file"] = f"{HOME}/audit.log"
        return configs

    def broker_configs(self, logbus: Path) -> dict[str, str]:
        return self.security.broker_configs() | self.daemon_configs(logbus) | SINGLE_NODE | {"log.dirs": str(self.data)}

    def start_without_file(self, logbus: Path) -> None:
        options = [f"--override={name}={value}" for name, value in self.daemon_configs(logbus).items()]
        if self.plan.reach == Reach.EVERYWHERE:
            options.append(f"--listener=:{CLIENT_PORT}")
        self.broker = self.serve(self.owner, "logbus ready", logbus, "broker", *options)

    def start_from_file(self, logbus: Path) -> None:
        file = private_file("server.properties", properties_text(self.broker_configs(logbus)))
        self.format(logbus, file)
        self.broker = self.serve(self.owner, "logbus ready", logbus, "broker", "--config", file)

    def format(self, logbus: Path, file: Path) -> None:
        if (self.data / "meta.properties").exists():
            return
        users = USERS if self.plan.authentication == Authentication.SCRAM else ()
        options = [
            f"--add-scram=SCRAM-SHA-512=[name={user},password={self.security.passwords[user]}]" for user in users
        ]
        self.run(logbus, "storage", "format", "--config", file, "--cluster-id", CLUSTER_ID, *options)

    def start_from_variables(self, logbus: Path) -> None:
        if not self.data.exists():
            owners_directory(self.data.name)
        variables = self.bitnami_variables(logbus) if self.plan.start == Start.BITNAMI else self.kafka_variables(logbus)

        if self.plan.authentication == Authentication.SCRAM and self.plan.start != Start.BITNAMI:
            file = HOME / "effective.properties"
            if not file.exists():
                self.run(logbus, "broker", "--from-env", "--write-config", file, variables=variables)
            self.format(logbus, file)
        self.broker = self.serve(self.owner, "logbus ready", logbus, "broker", "--from-env", variables=variables)

    def kafka_variables(self, logbus: Path) -> dict[str, str]:
        configs, variables = self.broker_configs(logbus), {"CLUSTER_ID": CLUSTER_ID}

        # Files for Confluent's image usually have the users in a JAAS file.
        if self.plan.start == Start.CONFLUENT:
            configs["confluent.support.metrics.enable"] = "false"
            if self.plan.authentication in PASSWORDS:
                entry = configs.pop(f"listener.name.client.{self.plan.authentication.lower()}.sasl.jaas.config")
                file = private_file("jaas.conf", f"KafkaServer {{ {entry} }};\n")
                variables["KAFKA_OPTS"] = f"-Djava.security.auth.login.config={file}"
        return variables | to_variables("KAFKA_", configs)

    def bitnami_variables(self, logbus: Path) -> dict[str, str]:
        configs, passwords = self.broker_configs(logbus), self.security.passwords
        variables = {"KAFKA_KRAFT_CLUSTER_ID": CLUSTER_ID, "KAFKA_TLS_TYPE": "PEM"}
        variables["KAFKA_TLS_CLIENT_AUTH"] = configs.get("ssl.client.auth", "none")

        if self.plan.authentication in PASSWORDS:
            configs = {name: value for name, value in configs.items() if not name.endswith("sasl.jaas.config")}
            variables["KAFKA_CLIENT_LISTENER_NAME"] = "CLIENT"
            variables["KAFKA_CLIENT_USERS"] = ",".join(USERS)
            variables["KAFKA_CLIENT_PASSWORDS"] = ",".join(passwords[user] for user in USERS)
        if self.plan.mistake != Mistake.DEFAULT_PASSWORDS:
            variables |= dict.fromkeys(("KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CONTROLLER_PASSWORD"), passwords["node"])
        return variables | to_variables("KAFKA_CFG_", configs)

    def start_demo(self, logbus: Path) -> None:
        """Runs the demo on a terminal, where it lasts until the user quits."""
        command = f"stty rows 40 cols 120; exec {logbus} demo"
        self.broker, _ = self.spawn(OWNER, "script", "-qec", command, "/dev/null", stdin=subprocess.PIPE)
        self.find_brokers()

    def find_brokers(self) -> None:
        def have_all_registered() -> bool:
            addresses = [Address("127.0.0.1", port) for port in listening_ports()]
            return any(brokers_at(address) == self.nodes for address in addresses)

        wait_until("all brokers have registered", lambda: OWNER.call(have_all_registered), pause=1)
        addresses = [Address("127.0.0.1", port) for port in OWNER.call(listening_ports)]
        self.bootstrap = ",".join(str(address) for address in addresses if OWNER.call(brokers_at, address))

    def prepare_admin(self) -> None:
        """Starts the servers beside `logbus admin`, and creates its profile."""
        match self.plan.start:
            case Start.PROFILE:
                self.run(LOGBUS, "profiles", "create", "prod", "--trust", *self.connection)
            case Start.TUNNEL:
                start_sshd()
            case Start.PROXY:
                password = self.security.passwords["proxy"]
                start_socks_proxy(password)
                route = f"logbus.proxy=socks5h://owner:{password}@bastion:{SOCKS_PORT}\n"
                private_file("proxy.properties", self.client_file.read_text() + route)
            case Start.EXTERNAL_URL:
                start_reverse_proxy()

    def start_admin(self) -> None:
        plan = self.plan
        match plan.start:
            case Start.PROFILE:
                options = ["-C", "prod"]
            case Start.TUNNEL:
                options = [*self.connection, "--ssh", "bastion"]
            case Start.PROXY:
                options = ["-b", self.bootstrap, "--command-config", f"{PRIVATE}/proxy.properties"]
            case Start.EXTERNAL_URL:
                options = [*self.connection, "--external-url", f"http://{SERVER_ADDRESS}:{REVERSE_PROXY_PORT}"]
            case _:
                options = self.connection

        options += ["--mcp-records", "--serve-schema-registry", *self.access_options()]
        if plan.registry_listener:
            options += ["--schema-registry-listen", f"127.0.0.1:{REGISTRY_PORT}"]
        if plan.has_audit_file:
            options += ["--audit-file", f"{HOME}/admin-audit.json"]

        admin, output = self.spawn(OWNER, LOGBUS, "admin", *options)
        wait_until("the daemon listens", lambda: admin.poll() is not None or DAEMON_PORT in OWNER.call(listening_ports))
        if admin.returncode is not None:
            raise CommandError(f"the server exited with {admin.returncode}: {output.read_text()[-700:]}")
        self.admin = admin

    def access_options(self) -> list[str]:
        daemon = self.plan.daemon
        options = [] if daemon == Daemon.DEFAULT else ["--listen", f":{DAEMON_PORT}"]

        if daemon == Daemon.KAFKA_LOGIN:
            options += ["--kafka-login", "--default-read-records"]
        if daemon in (Daemon.PASSWORD_FILE, Daemon.PUBLIC_METRICS):
            file = private_file("users.htpasswd", f"alice:{bcrypt(self.security.passwords['alice'])}\n")
            options += ["--password-file", str(file), "--default-read-records"]
        if daemon == Daemon.PUBLIC_METRICS:
            options.append("--public-metrics")
        return options

    def stop(self) -> None:
        """Shuts the servers down, which then write their last files."""
        if self.admin:
            self.admin.terminate()
            self.admin.wait(COMMAND_TIMEOUT)
        if self.plan.start != Start.DEMO:
            self.stop_brokers()


def to_variables(prefix: str, configs: Mapping[str, str]) -> dict[str, str]:
    def variable(name: str) -> str:
        return prefix + name.upper().replace("_", "__").replace("-", "___").replace(".", "_")

    return {variable(name): value for name, value in configs.items()}


def bcrypt(password: str) -> str:
    crypt = ctypes.CDLL("libcrypt.so.1").crypt
    crypt.restype = ctypes.c_char_p
    return crypt(password.encode(), f"$2b$04${secrets.token_hex(11)}".encode()).decode()


def start_on_bastion(port: int, *command: str) -> None:
    libraries = ":".join(str(path) for path in (BASTION_TOOLS / "usr/lib").glob("*-linux-gnu"))
    User("root", "inner", 0).start(command, PRIVATE / "bastion.log", {"LD_LIBRARY_PATH": libraries})
    wait_until("the bastion listens", lambda: run("ip", "netns", "exec", "inner", "ss", "-Htln", f"sport = {port}"))


def start_sshd() -> None:
    keys = owners_directory(".ssh")
    for key in (keys / "id_ed25519", PRIVATE / "host_key"):
        run(BASTION_TOOLS / "usr/bin/ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
    (keys / "known_hosts").write_text(f"bastion {(PRIVATE / 'host_key.pub').read_text()}")
    os.chown(keys / "id_ed25519", OWNER_ID, OWNER_ID)
    Path("/run/sshd").mkdir()

    options = [f"ListenAddress={BASTION_ADDRESS}", f"AuthorizedKeysFile={keys}/id_ed25519.pub", "PidFile=none"]
    sshd = [f"{BASTION_TOOLS}/usr/sbin/sshd", "-D", "-e", "-f", "/dev/null", "-h", f"{PRIVATE}/host_key"]
    start_on_bastion(22, *sshd, "-oStrictModes=no", *(f"-o{option}" for option in options))


def start_socks_proxy(password: str) -> None:
    options = ["-i", BASTION_ADDRESS, "-p", str(SOCKS_PORT), "-u", "owner", "-P", password]
    start_on_bastion(SOCKS_PORT, f"{BASTION_TOOLS}/usr/bin/microsocks", *options)


class Forwarder(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        try:
            with socket.create_connection(("127.0.0.1", DAEMON_PORT)) as daemon:
                peers = {self.request: daemon, daemon: self.request}
                while data := (source := select.select(list(peers), [], [])[0][0]).recv(1 << 16):
                    peers[source].sendall(data)
        except OSError:
            # The client sees the closed connection.
            return


def start_reverse_proxy() -> None:
    """Forwards a public port to the daemon. It runs as the daemon's user, whom the daemon trusts most."""
    if os.fork() == 0:
        try:
            OWNER.become()
            socketserver.ThreadingTCPServer((SERVER_ADDRESS, REVERSE_PROXY_PORT), Forwarder).serve_forever()
        finally:
            os._exit(1)
