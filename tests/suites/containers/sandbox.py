"""Runs the services of a Compose file in Linux namespaces, in place of a container engine.

The caller starts with `enter_namespaces`, whose mount and network namespaces stand for the host.
"""

import contextlib
import json
import os
import select
import signal
import socket
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

IMAGE = "localhost/logbus-test"


def run(*words: object) -> str:
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


@dataclass
class Image:
    root: Path
    config: dict[str, Any]


@contextlib.contextmanager
def mounted_image() -> Iterator[Image]:
    """Mounts the image that build-image built."""
    config = json.loads(run("buildah", "inspect", "--type", "image", IMAGE))["Docker"]["config"]
    mounted = run("buildah", "from", "--pull-never", IMAGE)
    try:
        yield Image(Path(run("buildah", "mount", mounted)), config)
    finally:
        run("buildah", "rm", mounted)


def enter_namespaces() -> Path:
    """Runs this program again in new namespaces, where this call returns a temporary directory."""
    if "LOGBUS_SANDBOX" not in os.environ:
        # The mounts, the network and all processes end with these namespaces.
        with tempfile.TemporaryDirectory() as directory:
            isolate = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
            environment = {**os.environ, "LOGBUS_SANDBOX": directory, "AWS_EC2_METADATA_DISABLED": "true"}
            code = subprocess.run([*isolate, sys.executable, *sys.argv], env=environment, check=False).returncode
        sys.exit(code)
    work = Path(os.environ["LOGBUS_SANDBOX"])
    (work / "hosts").write_text("127.0.0.1 localhost\n")
    create_bridge()
    return work


def create_bridge() -> None:
    run("ip", "link", "set", "lo", "up")
    run("ip", "link", "add", "br0", "up", "type", "bridge")
    run("ip", "addr", "add", "10.98.0.254/24", "dev", "br0")


def publish(port: int, target: tuple[str, int]) -> None:
    """Forwards a loopback port to a container."""
    listener = socket.create_server(("127.0.0.1", port))

    def relay(client: socket.socket) -> None:
        with contextlib.suppress(OSError), client, socket.create_connection(target) as server:
            while True:
                for source in select.select([client, server], [], [])[0]:
                    if not (data := source.recv(65536)):
                        return
                    (server if source is client else client).sendall(data)

    def accept() -> None:
        while True:
            threading.Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()


class Container:
    """A service with its own file system, network, host name and process IDs."""

    def __init__(self, name: str, service: dict[str, Any], number: int, image: Image, work: Path) -> None:
        self.name, self.service, self.image, self.work = name, service, image, work
        self.address = f"10.98.0.{number}"
        self.hostname = service.get("hostname", f"{number:012x}")
        self.root, self.network, self.log = (work / name / part for part in ("root", "network", "log"))
        self.process: subprocess.Popen[bytes] | None = None
        self.mount()
        self.connect(f"veth{number}")

    def mount(self) -> None:
        upper, scratch = self.root.with_name("upper"), self.root.with_name("scratch")
        for directory in (self.root, upper, scratch):
            directory.mkdir(parents=True)
        layers = f"lowerdir={self.image.root},upperdir={upper},workdir={scratch}"
        run("mount", "-t", "overlay", "-o", layers, "overlay", self.root)
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self.root / "dev")
        (self.root / "dev/shm").mkdir()
        (self.root / "dev/shm").chmod(0o1777)
        for device in ("/dev/null", "/dev/urandom"):
            self.bind(Path(device), device)
        self.bind(self.work / "hosts", "/etc/hosts")
        for volume in self.service.get("volumes", []):
            source = self.work / "volumes" / volume["source"]
            if volume["type"] == "volume" and not source.exists():
                # A new volume starts as a copy of the image's directory, including its owner.
                source.parent.mkdir(exist_ok=True)
                self.inside(volume["target"]).mkdir(parents=True, exist_ok=True)
                run("cp", "-a", self.inside(volume["target"]), source)
            self.bind(source, volume["target"])
        if self.service.get("read_only"):
            run("mount", "-o", "remount,bind,ro", self.root)

    def inside(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def bind(self, source: Path, path: str) -> None:
        target = self.inside(path)
        (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
        target.touch()
        run("mount", "--bind", source, target)

    def connect(self, link: str) -> None:
        self.network.touch()
        run("unshare", f"--net={self.network}", "true")
        run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", self.network)
        run("ip", "link", "set", link, "master", "br0", "up")
        for command in ("link set lo up", f"addr add {self.address}/24 dev eth0", "link set eth0 up"):
            run("nsenter", f"--net={self.network}", "ip", *command.split())
        for port in self.service.get("ports", []):
            publish(int(port["published"]), (self.address, port["target"]))

    def as_user(self, command: list[str]) -> list[str]:
        own = [f"{name}={value}" for name, value in self.service.get("environment", {}).items() if value is not None]
        user = self.service.get("user", self.image.config["User"])
        return ["chroot", f"--userspec={user}", str(self.root), "env", "-i", *self.image.config["Env"], *own, *command]

    def start(self) -> None:
        # As with an engine's DNS, a name resolves only once its container has started.
        with (self.work / "hosts").open("a") as hosts:
            print(self.address, self.hostname, self.name, self.service.get("container_name", ""), file=hosts)
        entrypoint = self.service.get("entrypoint") or []
        command = entrypoint + (self.service.get("command") or ([] if entrypoint else self.image.config["Cmd"]))
        prepare = ["sh", "-c", 'hostname "$1" && mount -t proc proc "$2" && shift 2 && exec "$@"', "sh"]
        isolate = ["nsenter", f"--net={self.network}", "unshare", "--uts", "--pid", "--fork", "--kill-child"]
        words = [*isolate, *prepare, self.hostname, str(self.root / "proc"), *self.as_user(command)]
        with self.log.open("a") as log:
            self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def pid(self) -> int | None:
        """Returns the ID of the container's first process, if it runs."""
        if self.process is None or self.process.poll() is not None:
            return None
        children = subprocess.run(["pgrep", "-P", str(self.process.pid)], capture_output=True, check=False).stdout
        return int(children.split()[0]) if children else None

    def is_healthy(self) -> bool:
        """Runs the image's health check, and the service's if it has one."""
        if self.process is not None and (code := self.process.poll()) is not None:
            if code != 0:
                raise RuntimeError(f"{self.name} exited with code {code}")
            return True
        if (pid := self.pid()) is None:
            return False
        tests = [self.image.config["Healthcheck"]["Test"], self.service.get("healthcheck", {}).get("test")]
        for kind, *words in filter(None, tests):
            command = ["/bin/sh", "-c", *words] if kind == "CMD-SHELL" else words
            enter = ["nsenter", f"--target={pid}", "--net", "--uts", "--pid", *self.as_user(command)]
            if kind != "NONE" and subprocess.run(enter, capture_output=True, timeout=120, check=False).returncode != 0:
                return False
        return True

    def signal(self, number: signal.Signals) -> None:
        if (pid := self.pid()) is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def wait(self) -> int:
        return self.process.wait(timeout=150) if self.process else 0
