"""A cluster on loopback with SASL_SSL and ACLs, whose nodes each run Apache Kafka or logbus."""

import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Self

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "bench"))
from machine import free_port

TLS = ROOT / "tests/data/fixtures/tls"
JAVA = ["java", "-Xmx400m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{ROOT}/.cache/kafka-libs/*"]
LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin"'
LAYOUTS = {
    "combined": ["broker,controller"] * 3,
    "dedicated": ["controller"] * 3 + ["broker"] * 3,
}
SHARED_CONFIG = f"""\
controller.listener.names=CONTROLLER
inter.broker.listener.name=CLIENTS
listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SASL_SSL
ssl.keystore.location={TLS}/broker.p12
ssl.keystore.type=PKCS12
ssl.keystore.password=changeit
ssl.truststore.location={TLS}/trust.jks
ssl.truststore.password=changeit
sasl.enabled.mechanisms=PLAIN
sasl.mechanism.inter.broker.protocol=PLAIN
sasl.mechanism.controller.protocol=PLAIN
listener.name.clients.plain.sasl.jaas.config={LOGIN} user_admin="admin" user_app="app";
listener.name.controller.plain.sasl.jaas.config={LOGIN} user_admin="admin";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin
delegation.token.secret.key=test
default.replication.factor=3
min.insync.replicas=2
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=8388608
logbus.admin.listener=
logbus.quorum.handover.enable=true
"""


class Server:
    def __init__(self, node_id: int, roles: str, home: Path, logbus: str) -> None:
        self.id, self.roles, self.logbus = node_id, roles, logbus
        self.home = home / f"node-{node_id}"
        self.config = self.home / "server.properties"
        self.address, self.controller_address = (f"127.0.0.1:{free_port()}" for _ in range(2))
        self.software = "kafka"
        self.process: subprocess.Popen[bytes] | None = None

    def format(self, voters: str, cluster_id: str) -> None:
        by_role = {"broker": f"CLIENTS://{self.address}", "controller": f"CONTROLLER://{self.controller_address}"}
        listeners = ",".join(by_role[role] for role in self.roles.split(","))
        self.home.mkdir()
        self.config.write_text(
            f"node.id={self.id}\nprocess.roles={self.roles}\nlisteners={listeners}\n"
            f"controller.quorum.voters={voters}\nlog.dirs={self.home}/data\n{SHARED_CONFIG}"
        )
        command = [self.logbus, "kafka-storage", "format", "-t", cluster_id, "-c", str(self.config)]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def start(self, software: str) -> None:
        self.software = software
        kafka = [*JAVA, "-Dlog4j2.level=WARN", "kafka.Kafka"]
        command = kafka if software == "kafka" else [self.logbus, "broker", "--config"]
        with open(self.home / f"{software}.log", "ab") as log:
            self.process = subprocess.Popen([*command, str(self.config)], stdout=log, stderr=log)

    def stop(self, how: signal.Signals = signal.SIGTERM) -> None:
        if self.process is not None:
            self.process.send_signal(how)
            self.process.wait(120)


class SecuredCluster:
    def __init__(self, logbus: str, home: Path, layout: str) -> None:
        self.logbus, self.home, self.moves = logbus, home, 0
        self.servers = {n: Server(n, roles, home, logbus) for n, roles in enumerate(LAYOUTS[layout], 1)}
        self.admin_config = home / "admin.properties"
        self.admin_config.write_text(
            f"security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\nsasl.jaas.config={LOGIN};\n"
            f"ssl.truststore.location={TLS}/trust.jks\nssl.truststore.password=changeit\n"
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for server in self.servers.values():
            server.stop(signal.SIGKILL)

    def brokers(self) -> list[Server]:
        return [server for server in self.servers.values() if "broker" in server.roles]

    def files(self) -> list[str]:
        return [str(server.config) for server in self.servers.values()]

    def bootstrap(self) -> str:
        return ",".join(broker.address for broker in self.brokers())

    def connection(self, through: Server | None = None) -> list[str]:
        bootstrap = through.address if through else self.bootstrap()
        return ["--bootstrap-server", bootstrap, "--command-config", str(self.admin_config)]

    def client_config(self, user: str) -> dict[str, str]:
        return {
            "bootstrap.servers": self.bootstrap(),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": f"{TLS}/ca.pem",
            "sasl.mechanism": "PLAIN",
            "sasl.username": user,
            "sasl.password": user,
        }

    def tool(self, *words: str, through: Server | None = None, stdin: str = "") -> str:
        """Runs a logbus command as the super user, and returns its output."""
        end = words.index("--") if "--" in words else len(words)
        command = [self.logbus, *words[:end], *self.connection(through), *words[end:]]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=self.home, check=False)
        if done.returncode != 0:
            where = f" through node {through.id}" if through else ""
            raise RuntimeError(f"{' '.join(words)}{where} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def start(self) -> None:
        controllers = [server for server in self.servers.values() if "controller" in server.roles]
        voters = ",".join(f"{server.id}@{server.controller_address}" for server in controllers)
        cluster_id = subprocess.check_output([self.logbus, "storage", "random-uuid"], text=True).strip()
        for server in self.servers.values():
            server.format(voters, cluster_id)
            server.start("kafka")
        self.wait_until_stable()

    def wait_until_stable(self) -> None:
        deadline = time.monotonic() + 240
        while True:
            time.sleep(2)
            try:
                rows = self.tool("migrate", "status", "--no-headers", *self.files()).splitlines()
                if len(rows) == len(self.servers) and sum("broker" in row for row in rows) == len(self.brokers()):
                    return
            except RuntimeError:
                if time.monotonic() > deadline:
                    raise
