"""Runs the services of a Compose file with Podman.

The caller starts with `enter_namespaces`. Those namespaces stand for the host, and have no route out.
"""

import contextlib
import http.client
import json
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

IMAGE = os.environ.get("LOGBUS_TEST_IMAGE", "localhost/logbus-test")
DEFAULT_NETWORK = "default-network"
# Podman's own limits are above the hard limits of some machines.
LIMITS = ["--ulimit=nofile=16384:16384", "--ulimit=nproc=4096:4096"]
# Under Podman's common parent, all containers together would get the CPU share of one process on a busy machine.
CGROUP = "--cgroup-parent=/"


def run(*words: object) -> str:
    return subprocess.run([str(word) for word in words], check=True, stdout=subprocess.PIPE, text=True).stdout.strip()


def http_get(address: str, path: str) -> tuple[int, str]:
    """Returns the status and the body, or 0 and the error."""
    try:
        with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as connection:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
    except OSError as error:
        return 0, str(error)


def enter_namespaces() -> Path:
    """Runs this program again in new namespaces, where this call returns a temporary directory."""
    if "LOGBUS_SANDBOX" not in os.environ:
        # The mounts, the network and all processes end with these namespaces. The shell reaps Podman's daemons.
        with tempfile.TemporaryDirectory() as directory:
            isolate = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
            program = ["sh", "-c", '"$@"; exit $?', "sh", sys.executable, *sys.argv]
            environment = {**os.environ, "LOGBUS_SANDBOX": directory, "AWS_EC2_METADATA_DISABLED": "true"}
            code = subprocess.run([*isolate, *program], env=environment, check=False).returncode
        sys.exit(code)

    work = Path(os.environ["LOGBUS_SANDBOX"])
    run("ip", "link", "set", "lo", "up")
    configure_podman(work)
    run("podman", "network", "create", DEFAULT_NETWORK)
    return work


def configure_podman(work: Path) -> None:
    """Gives Podman a state of its own, so that several tests can run at once. Only the images are shared."""
    for directory in ("/run", "/dev/shm"):
        run("mount", "-t", "tmpfs", "tmpfs", directory)

    (work / "storage.conf").write_text(f"""
        [storage]
        driver = "overlay"
        runroot = "/run/containers/storage"
        graphroot = "{work}/storage"
        options.additionalimagestores = ["/var/lib/containers/storage"]
    """)
    # crun refuses a machine that has both versions of cgroups.
    (work / "containers.conf").write_text(f"""
        [engine]
        runtime = "runc"
        cgroup_manager = "cgroupfs"
        events_logger = "none"
        [network]
        network_backend = "netavark"
        network_config_dir = "{work}/networks"
    """)
    os.environ["CONTAINERS_STORAGE_CONF"] = str(work / "storage.conf")
    os.environ["CONTAINERS_CONF"] = str(work / "containers.conf")
    os.environ["DISABLE_HC_SYSTEMD"] = "true"


@dataclass
class Image:
    name: str
    root: Path
    health_check: list[str]


@contextlib.contextmanager
def mounted_image(name: str = IMAGE) -> Iterator[Image]:
    """Mounts the image that build-image built, and removes all containers afterwards."""
    template = run("podman", "create", "--pull=never", "--network=none", name)
    try:
        config = json.loads(run("podman", "inspect", template))[0]["Config"]
        yield Image(name, Path(run("podman", "mount", template)), config["Healthcheck"]["Test"])
    finally:
        run("podman", "rm", "--all", "--force", "--time=0")


class Container:
    """A service in the form that `docker compose config` prints."""

    def __init__(self, name: str, service: dict[str, Any], number: int, image: Image, work: Path) -> None:
        self.name = name
        self.service = service
        self.image = image
        self.work = work
        self.hostname = service.get("hostname", f"c0de{number:08x}")
        self.log = work / f"{name}.log"
        self.pid_file = work / f"{name}.pid"
        self.process: subprocess.Popen[bytes] | None = None
        self.health_output = ""

    def volume_options(self) -> Iterator[str]:
        for volume in self.service.get("volumes", []):
            target = volume["target"]
            if volume["type"] == "tmpfs":
                yield f"--tmpfs={target}"
            elif "source" not in volume:
                yield f"--volume={target}"
            else:
                yield f"--volume={self.prepare_source(volume)}:{target}:{'ro' if volume.get('read_only') else 'rw'}"

    def prepare_source(self, volume: dict[str, Any]) -> Path:
        """Creates a volume as Docker does. Podman would give it to the container's user, and hide permission errors."""
        source: Path = self.work / "volumes" / volume["source"]
        if not source.exists():
            source.mkdir(parents=True)

        if volume["type"] == "volume" and not any(source.iterdir()):
            # A link in the image has to be resolved against the image's root.
            resolved = run("chroot", self.image.root, "realpath", "-m", volume["target"])
            in_image = self.image.root / resolved.lstrip("/")
            if in_image.is_dir():
                run("cp", "--archive", "--no-target-directory", in_image, source)
        return source

    def network_options(self) -> Iterator[str]:
        if mode := self.service.get("network_mode"):
            yield f"--network={mode.replace('service:', 'container:')}"
            return

        yield f"--hostname={self.hostname}"
        for network, attachment in self.service.get("networks", {DEFAULT_NETWORK: None}).items():
            attachment = attachment or {}
            aliases = {self.hostname, self.service.get("container_name", self.name), *attachment.get("aliases", [])}
            options = [f"alias={alias}" for alias in sorted(aliases)]
            if address := attachment.get("ipv4_address"):
                options.append(f"ip={address}")
            yield f"--network={network}:{','.join(options)}"

        for port in self.service.get("ports", []):
            if "published" in port:
                yield f"--publish={port['published']}:{port['target']}/{port.get('protocol', 'tcp')}"
        for entry in self.service.get("extra_hosts", []):
            # The published ports are on every address of the host, including the first network's gateway.
            yield "--add-host=" + entry.replace("=", ":", 1).replace("host-gateway", "10.89.0.1")

    def process_options(self) -> Iterator[str]:
        for name, value in self.service.get("environment", {}).items():
            if value is not None:
                yield f"--env={name}={value}"
        for key, option in (("user", "--user"), ("working_dir", "--workdir")):
            if key in self.service:
                yield f"{option}={self.service[key]}"
        for group in self.service.get("group_add", []):
            yield f"--group-add={group}"
        for path in self.service.get("tmpfs", []):
            yield f"--tmpfs={path}"

        if self.service.get("entrypoint") is not None:
            yield f"--entrypoint={json.dumps(self.service['entrypoint'])}"
        if self.service.get("read_only"):
            yield from ("--read-only", "--read-only-tmpfs=false")
        if self.service.get("tty"):
            yield "--tty"

    def start(self) -> None:
        """Creates the container and starts it."""
        # Podman schedules health checks with systemd, so `is_healthy` runs them instead.
        like_docker = ["--passwd=false", "--http-proxy=false", "--no-healthcheck"]
        options = [*LIMITS, *like_docker, *self.volume_options(), *self.network_options(), *self.process_options()]
        identity = [f"--name={self.name}", f"--pidfile={self.pid_file}", CGROUP, "--pull=never"]
        self.attach("run", *identity, *options, self.image.name, *(self.service.get("command") or []))

    def restart(self) -> None:
        self.attach("start", "--attach", self.name)

    def attach(self, *words: str) -> None:
        self.pid_file.unlink(missing_ok=True)
        with self.log.open("a") as log:
            self.process = subprocess.Popen(["podman", *words], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        while self.exit_code() is None and not self.pid_file.exists():
            time.sleep(0.05)

    def remove(self) -> None:
        """Removes the container with its anonymous volumes."""
        run("podman", "rm", "--force", "--volumes", "--time=0", self.name)
        self.wait()
        self.process = None

    def exit_code(self) -> int | None:
        return self.process.poll() if self.process else None

    def is_running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def inside(self, path: str) -> Path:
        """Returns the host's path of a file in the running container."""
        return Path("/proc", self.pid_file.read_text(), "root", path.lstrip("/"))

    def is_listening(self) -> bool:
        """Returns whether a process of the container listens on a TCP port."""
        listen_state = "0A"
        processes = self.inside("/proc")
        try:
            tables = "".join(table.read_text() for table in processes.glob("1/net/tcp*"))
            own = {os.readlink(link) for link in processes.glob("[0-9]*/fd/*")}
        except OSError:
            # A process or a socket has just gone.
            return False
        rows = [line.split() for line in tables.splitlines()]
        return any(row[3] == listen_state and f"socket:[{row[9]}]" in own for row in rows)

    def execute(
        self, command: list[str], text: str = "", timeout: float = 120, user: str | None = None
    ) -> subprocess.CompletedProcess[str]:
        words = ["podman", "exec", "--interactive", *([f"--user={user}"] if user else []), self.name, *command]
        return subprocess.run(words, input=text, capture_output=True, text=True, timeout=timeout, check=False)

    def is_healthy(self, timeout: float = 120) -> bool:
        """Runs the service's health check, or the image's if it has none."""
        check = self.service.get("healthcheck", {})
        kind, *words = check.get("test") or self.image.health_check
        if kind == "NONE" or check.get("disable"):
            return self.is_running()

        try:
            result = self.execute(["/bin/sh", "-c", *words] if kind == "CMD-SHELL" else words, timeout=timeout)
        except subprocess.TimeoutExpired:
            self.health_output = f"no result within {timeout:g} s"
            return False
        self.health_output = f"exit code {result.returncode}: {result.stdout}{result.stderr}"
        return result.returncode == 0

    def signal(self, number: signal.Signals) -> None:
        if self.is_running():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(self.pid_file.read_text()), number)

    def wait(self) -> int:
        return self.process.wait(timeout=150) if self.process else 0
