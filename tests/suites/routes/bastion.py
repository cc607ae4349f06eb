"""Reaches Apache Kafka over SASL_SSL from a network namespace that can connect only to sshd and a SOCKS proxy.

Needs root. Everything runs in new network, mount and process namespaces.
"""

import argparse
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from tests.harness import Cluster, Release, free_port, wait_until
from tests.harness.bastion import TOOLS, install_tools
from tests.harness.configs import login

KAFKA = "4.4.0"
INSIDE = "LOGBUS_TEST_IN_NAMESPACE"
BASTION = "192.0.2.1"
WAIT_SECONDS = 180


def run(*command: str | Path, cwd: Path | None = None) -> None:
    subprocess.run(command, check=True, cwd=cwd, stdout=subprocess.DEVNULL)


def pids(word: str) -> list[int]:
    """Returns the processes of this test's namespace that have `word` in their command line."""
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            if word.encode() in (entry / "cmdline").read_bytes():
                found.append(int(entry.name))
        except OSError:
            continue
    return found


def secure(cluster: Cluster) -> str:
    """Adds a SASL_SSL listener to each broker, and returns the address of one."""
    home, addresses = cluster.home, []
    names = ["-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost"]
    files = ["-keyout", "key.pem", "-out", "cert.pem"]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "90", *names, *files, cwd=home)
    (home / "store.pem").write_text((home / "key.pem").read_text() + (home / "cert.pem").read_text())
    for node in cluster.nodes.values():
        port, configs = free_port(), node.configs
        configs["listeners"] += f",TLS://127.0.0.1:{port}"
        configs["advertised.listeners"] += f",TLS://localhost:{port}"
        configs["listener.security.protocol.map"] += ",TLS:SASL_SSL"
        configs["listener.name.tls.plain.sasl.jaas.config"] = configs["listener.name.clients.plain.sasl.jaas.config"]
        configs |= {"ssl.keystore.type": "PEM", "ssl.keystore.location": str(home / "store.pem")}
        addresses.append(f"localhost:{port}")
    (home / "tls.properties").write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={home}/cert.pem\n"
        f"sasl.mechanism=PLAIN\nsasl.jaas.config={login('admin')};\n"
    )
    return addresses[0]


class Laptop:
    """The operator's network namespace."""

    def __init__(self, logbus: str, cluster: Cluster, bootstrap: str) -> None:
        self.cluster, self.home, self.binary = cluster, cluster.home, logbus
        self.connection = ["--bootstrap-server", bootstrap, "--command-config", str(self.home / "tls.properties")]
        run("ip", "netns", "add", "laptop")
        run("ip", "link", "add", "bastion", "type", "veth", "peer", "name", "laptop", "netns", "laptop")
        for options, link, address in [([], "bastion", BASTION), (["-n", "laptop"], "laptop", "192.0.2.2")]:
            run("ip", *options, "address", "add", f"{address}/24", "dev", link)
            run("ip", *options, "link", "set", link, "up")
        run("ip", "-n", "laptop", "link", "set", "lo", "up")
        for name in ["bin", "tmp"]:
            (self.home / name).mkdir()
        # ssh ignores $HOME, so a wrapper gives it the config.
        (self.home / "bin/ssh").write_text(f'#!/bin/sh\nexec {TOOLS}/usr/bin/ssh -F {self.home}/ssh_config "$@"\n')
        (self.home / "bin/ssh").chmod(0o755)
        (self.home / "ssh_config").write_text(
            f"Host bastion\nHostName {BASTION}\nIdentityFile {self.home}/user_key\nIdentitiesOnly yes\n"
            f"UserKnownHostsFile {self.home}/known_hosts\nStrictHostKeyChecking accept-new\n"
        )
        self.env = os.environ | {"PATH": f"{self.home}/bin:{os.environ['PATH']}", "TMPDIR": f"{self.home}/tmp"}
        self.env |= {"XDG_CONFIG_HOME": f"{self.home}/config", "LOGBUS_UNDO_DIR": f"{self.home}/undo"}

    def run(self, *command: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
        words = ["ip", "netns", "exec", "laptop", *command]
        return subprocess.run(
            words, input=stdin, env=self.env, capture_output=True, text=True, timeout=WAIT_SECONDS, check=False
        )

    def logbus(self, *args: str, stdin: str = "") -> str:
        done = self.run(self.binary, *args, *self.connection, stdin=stdin)
        assert done.returncode == 0, f"{args} exited with {done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout

    def once_ready(self, *args: str) -> str:
        """Repeats a read-only command while a server starts, or a cold JVM is too slow for it."""
        deadline = time.monotonic() + WAIT_SECONDS
        while (done := self.run(self.binary, *args, *self.connection)).returncode != 0:
            assert time.monotonic() < deadline, f"{args} exited with {done.returncode}: {done.stdout}{done.stderr}"
            time.sleep(1)
        return done.stdout

    def start(self, log: Path, *args: str) -> subprocess.Popen[bytes]:
        command = ["ip", "netns", "exec", "laptop", self.binary, *args, *self.connection]
        return self.cluster.processes.start(command, log, self.env)

    def get(self, url: str) -> str:
        script = "import sys, urllib.request as r; print(r.build_opener(r.ProxyHandler({})).open(sys.argv[1]).read())"
        return self.run(sys.executable, "-c", script, url).stdout


def start_sshd(cluster: Cluster) -> None:
    home = cluster.home
    if not (home / "host_key").exists():
        for key in ["host_key", "user_key"]:
            run(TOOLS / "usr/bin/ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", home / key)
        (home / "passwd").write_text("root:*:0:0::/:/bin/false\nsshd:*:999:65534::/run/sshd:/bin/false\n")
        run("mount", "--bind", home / "passwd", "/etc/passwd")
        Path("/run/sshd").mkdir()
    options = [f"ListenAddress={BASTION}", f"AuthorizedKeysFile={home}/user_key.pub", "StrictModes=no", "PidFile=none"]
    command = [f"{TOOLS}/usr/sbin/sshd", "-D", "-e", "-f", "/dev/null", "-h", f"{home}/host_key"]
    libraries = ":".join(str(path) for path in (TOOLS / "usr/lib").glob("*-linux-gnu"))
    env = os.environ | {"LD_LIBRARY_PATH": libraries}
    cluster.processes.start([*command, *(f"-o{option}" for option in options)], home / "sshd.log", env)


def start_proxy(cluster: Cluster) -> None:
    cluster.processes.start([f"{TOOLS}/usr/bin/microsocks", "-i", BASTION, "-p", "1080"], cluster.home / "socks.log")


def check_route(laptop: Laptop, name: str, route: list[str], server: str, start: Callable[[Cluster], None]) -> None:
    def produce(value: str) -> None:
        cluster.tool("kafka-console-producer", "--topic", name, stdin=f"{value}\n")

    cluster = laptop.cluster
    start(cluster)
    laptop.once_ready("topics", "list", *route)
    laptop.logbus("topics", "create", name, "--partitions", "3", *route)
    laptop.logbus("produce", name, *route, stdin="first\n")
    top = json.loads(laptop.once_ready("top", "--once", "-o", "json", *route))["data"]
    assert name in json.dumps(top["topics"]) and len(top["brokers"]) == len(cluster.nodes), top
    laptop.logbus("groups", "reset-offsets", name, "--topic", name, "--to-latest", "--create", "--execute", *route)
    described = cluster.tool("kafka-consumer-groups", "--describe", "--group", name).stdout
    assert sorted(line.split()[3] for line in described.splitlines() if line.startswith(name)) == ["0", "0", "1"]

    records, url = laptop.home / f"{name}.records", f"127.0.0.1:{free_port()}"
    consumer = laptop.start(records, "consume", name, "--from", "earliest", *route)
    daemon = laptop.start(laptop.home / f"{name}.log", "admin", "--listen", url, *route)
    wait_until("the consumer reads", lambda: "first" in records.read_text())
    wait_until("the daemon lists the topic", lambda: f'topic="{name}"' in laptop.get(f"http://{url}/metrics"))

    for pid in pids(server):
        os.kill(pid, signal.SIGKILL)
    down = laptop.run(laptop.binary, "topics", "list", *laptop.connection, *route)
    assert down.returncode == 3 and name in down.stderr, down
    produce("second")
    cluster.tool("kafka-topics", "--create", "--topic", f"{name}-later")
    start(cluster)
    wait_until("the consumer recovers", lambda: "second" in records.read_text())
    wait_until("the daemon recovers", lambda: f'topic="{name}-later"' in laptop.get(f"http://{url}/metrics"))
    assert records.read_text().count("first") == 1, records.read_text()

    consumer.send_signal(signal.SIGINT)
    daemon.kill()
    wait_until("both exit", lambda: consumer.poll() is not None and daemon.poll() is not None)
    wait_until("no process is left", lambda: not pids("logbus-ssh-"))
    assert not list((laptop.home / "tmp").glob("logbus-ssh-*"))
    print(f"{name}: ok", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath)
    args = parser.parse_args()
    if INSIDE not in os.environ:
        Release(KAFKA).class_path()
        install_tools()
        spaces = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
        os.execvpe("unshare", [*spaces, sys.executable, *sys.argv], os.environ | {INSIDE: "1"})
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "set", "lo", "up")
    cluster = Cluster(KAFKA, users=[])
    bootstrap = secure(cluster)
    with cluster:
        laptop = Laptop(args.logbus, cluster, bootstrap)
        assert laptop.run(args.logbus, "topics", "list", *laptop.connection).returncode == 3
        try:
            check_route(laptop, "ssh", ["--ssh", "bastion"], "sshd", start_sshd)
            check_route(laptop, "proxy", ["--proxy", f"socks5h://{BASTION}:1080"], "microsocks", start_proxy)
        except BaseException:
            for log in [*cluster.home.glob("*.log"), *cluster.home.glob("*.records")]:
                print(f"{log.name}:\n{log.read_text()[-2000:]}", file=sys.stderr)
            raise
        # The Kafka-named tools take the route from the client file.
        with open(cluster.home / "tls.properties", "a") as file:
            file.write("logbus.ssh=bastion\n")
        assert "proxy-later" in laptop.logbus("kafka-topics", "--list")


if __name__ == "__main__":
    main()
