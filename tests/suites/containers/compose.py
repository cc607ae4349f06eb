"""Starts a Compose file with the image of build-image, and checks that its cluster keeps a record across a restart.

Services with another image than logbus or apache/kafka are skipped. Needs root, buildah, iproute2 and Docker Compose,
which only parses the file.
"""

import argparse
import json
import shutil
import signal
import subprocess
import time
from pathlib import Path

from tests.suites.containers.sandbox import Container, enter_namespaces, mounted_image, run


def wait_until_healthy(containers: list[Container]) -> None:
    deadline = time.monotonic() + 120
    for container in containers:
        while not container.is_healthy():
            if time.monotonic() > deadline:
                raise TimeoutError(f"{container.name} did not become healthy")
            time.sleep(0.3)


def start(containers: list[Container]) -> None:
    """Starts the containers in the order of their dependencies."""
    waiting = {container.name: container for container in containers}
    by_name = dict(waiting)
    while waiting:
        ready = next(c for c in waiting.values() if not waiting.keys() & c.service.get("depends_on", {}).keys())
        for name, dependency in ready.service.get("depends_on", {}).items():
            if name in by_name and dependency["condition"] != "service_started":
                wait_until_healthy([by_name[name]])
        waiting.pop(ready.name).start()
    wait_until_healthy(containers)


def stop(containers: list[Container]) -> None:
    for container in containers:
        container.signal(signal.SIGTERM)
    for container in containers:
        if (code := container.wait()) != 0:
            raise RuntimeError(f"{container.name} exited with code {code} after SIGTERM")


def check(containers: list[Container], logbus: Path, client_options: list[str]) -> None:
    port = next(port["published"] for container in containers for port in container.service.get("ports", []))

    def client(line: str, text: str = "") -> str:
        words = [str(logbus), *line.split(), "-b", f"localhost:{port}", *client_options]
        return subprocess.run(words, input=text, stdout=subprocess.PIPE, text=True, timeout=90, check=True).stdout

    start(containers)
    client("topics create smoke")
    client("produce smoke", "hello\n")
    began = time.monotonic()
    stop(containers)
    print(f"stopped in {time.monotonic() - began:.1f} s")
    start(containers)
    client("wait --until topic-ready smoke --timeout 60s")
    if (read := client("consume smoke --from-beginning --until end")) != "hello\n":
        raise RuntimeError(f"expected one record, but read {read!r}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("file", help="the Compose file")
    parser.add_argument("--logbus", type=Path, required=True, help="the binary to use as the client")
    parser.add_argument("--command-config", help="client properties for the first published port")
    parser.add_argument("--logs", action="store_true", help="print the containers' logs even if the check passes")
    args = parser.parse_args()
    work = enter_namespaces()
    compose = ["docker-compose"] if shutil.which("docker-compose") else ["docker", "compose"]
    services = json.loads(run(*compose, "--file", args.file, "config", "--format", "json"))["services"]
    ours = [name for name, s in services.items() if any(w in s.get("image", "") for w in ("logbus", "apache/kafka"))]
    shows_logs = True
    with mounted_image() as image:
        containers = [Container(name, services[name], n, image, work) for n, name in enumerate(ours, 1)]
        try:
            check(containers, args.logbus, ["--command-config", args.command_config] if args.command_config else [])
            shows_logs = args.logs
            print(f"ok: {args.file} ({', '.join(ours)})")
        finally:
            for container in containers:
                container.signal(signal.SIGKILL)
                if shows_logs and container.log.exists():
                    print(f"--- {container.name}\n{container.log.read_text()}")


if __name__ == "__main__":
    main()
