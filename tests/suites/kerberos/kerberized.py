"""A cluster whose clients, brokers and controllers all authenticate with GSSAPI, and logbus commands for it."""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path

from tests.harness import Cluster, Processes, free_port, waits
from tests.suites.kerberos.realm import Realm

BROKER = "kafka/localhost"
MODULE = "com.sun.security.auth.module.Krb5LoginModule required"
SESSION_MS = 8000
WAIT_SECONDS = 180


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


wait_until = partial(waits.wait_until, seconds=WAIT_SECONDS, pause=0.5)


def assert_contains(text: str, *parts: str) -> None:
    for part in parts:
        assert part in text, f"`{part}` is not in:\n{text}"


class Site:
    """A realm and a cluster. Each node also has a plaintext listener, where the harness checks that it is ready."""

    def __init__(self, logbus: str, home: Path, realm: Realm, cluster: Cluster) -> None:
        self.logbus, self.home, self.realm, self.cluster = logbus, home, realm, cluster
        self.ports = {node_id: free_port() for node_id in cluster.nodes}
        self.bootstrap = ",".join(f"localhost:{port}" for port in self.ports.values())
        self._files = 0
        controllers = {
            n: node.controller_address.replace("127.0.0.1", "localhost") for n, node in cluster.nodes.items()
        }
        jaas = f"{MODULE} {realm.keytab_options(BROKER)};"
        for n, node in cluster.nodes.items():
            listeners = f"CLIENTS://{node.address},KERBEROS://localhost:{self.ports[n]}"
            node.configs |= {
                "listeners": f"{listeners},CONTROLLER://{controllers[n]}",
                "advertised.listeners": listeners,
                "controller.quorum.voters": ",".join(f"{other}@{at}" for other, at in controllers.items()),
                "listener.security.protocol.map": "CLIENTS:PLAINTEXT,KERBEROS:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
                "inter.broker.listener.name": "KERBEROS",
                "sasl.kerberos.service.name": "kafka",
                "listener.name.kerberos.gssapi.sasl.jaas.config": jaas,
                "listener.name.controller.gssapi.sasl.jaas.config": jaas,
                "connections.max.reauth.ms": str(SESSION_MS),
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:kafka;User:admin",
            }

    def write(self, text: str) -> str:
        self._files += 1
        path = self.home / f"file-{self._files}"
        path.write_text(text)
        return str(path)

    def client_file(self, options: str, service: str = "kafka") -> str:
        """Writes a Java client's config with these options of the login module."""
        return self.write(
            f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=GSSAPI\nsasl.kerberos.service.name={service}\n"
            f"sasl.kerberos.kinit.cmd={self.realm.kinit}\nsasl.kerberos.min.time.before.relogin=1000\n"
            f"sasl.jaas.config={MODULE} {options};\n"
        )

    def keytab_file(self, principal: str) -> str:
        return self.client_file(self.realm.keytab_options(principal))

    def command(self, words: str, config: str, bootstrap: str | None = None) -> list[str]:
        connection = ["--bootstrap-server", bootstrap or self.bootstrap, "--command-config", config]
        return [self.logbus, *words.split(), *connection]

    def attempt(
        self,
        words: str,
        config: str,
        *,
        bootstrap: str | None = None,
        stdin: str = "",
        env: Mapping[str, str] | None = None,
    ) -> tuple[int, str]:
        """Runs a logbus command, and returns its exit code and its output."""
        done = subprocess.run(
            self.command(words, config, bootstrap),
            input=stdin,
            env=os.environ | dict(env or {}),
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=WAIT_SECONDS,
            check=False,
        )
        return done.returncode, done.stdout

    def run(self, words: str, config: str, stdin: str = "", env: Mapping[str, str] | None = None) -> str:
        code, output = self.attempt(words, config, stdin=stdin, env=env)
        assert code == 0, f"{words} exited with {code}:\n{output}"
        return output

    def assert_diagnosis(
        self, config: str, *parts: str, bootstrap: str | None = None, env: Mapping[str, str] | None = None
    ) -> None:
        """Asserts that `doctor` fails, and that its output has these parts."""
        code, output = self.attempt("doctor", config, bootstrap=bootstrap or self.bootstrap.split(",")[0], env=env)
        assert code != 0, output
        assert_contains(" ".join(output.split()), *parts)


@contextmanager
def site(description: str | None, nodes: int, broker_ticket_seconds: int) -> Iterator[Site]:
    """Starts a KDC, and configures a cluster that the caller starts."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--logbus", required=True, help="the binary to test")
    logbus = str(Path(parser.parse_args().logbus).resolve())
    with ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="logbus-kerberos-")))
        realm = Realm(home / "realm", stack.enter_context(closing(Processes())))
        realm.add(BROKER, broker_ticket_seconds)
        realm.add("admin")
        os.environ |= realm.environment() | {"XDG_CONFIG_HOME": str(home), "XDG_STATE_HOME": str(home)}
        cluster = stack.enter_context(closing(Cluster("4.4.0", nodes, home=home / "cluster")))
        try:
            yield Site(logbus, home, realm, cluster)
        except BaseException:
            for node in cluster.nodes.values():
                print(f"{node.name}:\n{node.log_tail() if node.log_file.exists() else ''}", file=sys.stderr)
            raise
