"""Runs a Flink session cluster and its SQL Gateway on loopback ports. tests/suites/sql/flink-setup installs them."""

import http.client
import json
import os
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from tests.harness import CACHE, free_port, waits

HOME = CACHE / "flink"
HOST = "127.0.0.1"
TIMEOUT_SECONDS = 300

wait_until = partial(waits.wait_until, seconds=TIMEOUT_SECONDS, pause=0.5)


def get(port: int, path: str) -> dict[str, Any]:
    """Returns a JSON resource, or nothing while the server is starting."""
    connection = http.client.HTTPConnection(HOST, port, timeout=10)
    try:
        connection.request("GET", path)
        return dict(json.load(connection.getresponse()))
    except OSError:
        return {}
    finally:
        connection.close()


def write_config(directory: Path, rest_port: int, gateway_port: int) -> None:
    hosts = ["jobmanager.bind-host", "jobmanager.rpc.address", "taskmanager.bind-host", "taskmanager.host"]
    hosts += [
        f"{server}.{key}" for server in ("rest", "sql-gateway.endpoint.rest") for key in ("address", "bind-address")
    ]
    # The distribution's options open the JDK's modules. The added ones make short runs cheaper.
    defaults = (HOME / "conf/config.yaml").read_text().splitlines()
    java_options = next(line for line in defaults if line.lstrip().startswith("all: ")).partition(": ")[2]
    config = dict.fromkeys(hosts, HOST) | {
        "env.java.opts.all": f"{java_options} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        "jobmanager.rpc.port": free_port(),
        "jobmanager.memory.process.size": "1g",
        "taskmanager.memory.process.size": "2g",
        "taskmanager.numberOfTaskSlots": 2,
        "rest.port": rest_port,
        "sql-gateway.endpoint.rest.port": gateway_port,
        "io.tmp.dirs": directory,
        "web.tmpdir": directory,
        "env.pid.dir": directory,
    }
    (directory / "config.yaml").write_text("".join(f"{key}: {value}\n" for key, value in config.items()))
    shutil.copy(HOME / "conf/log4j-console.properties", directory)


@contextmanager
def running(directory: Path) -> Iterator[str]:
    """Starts the JobManager, one TaskManager and the gateway, and yields the gateway's URL."""
    assert (HOME / "complete").exists(), "Flink is not installed; run tests/suites/sql/flink-setup"
    directory.mkdir()
    rest_port, gateway_port = free_port(), free_port()
    write_config(directory, rest_port, gateway_port)
    environment = os.environ | {"FLINK_CONF_DIR": str(directory), "FLINK_LOG_DIR": str(directory)}
    with ExitStack() as stack:
        processes = {}
        for name in ("jobmanager", "taskmanager", "sql-gateway"):
            with open(directory / f"{name}.out", "wb") as log:
                # In the foreground, each script replaces itself with its JVM.
                command = [f"{HOME}/bin/{name}.sh", "start-foreground"]
                process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            processes[name] = stack.enter_context(process)
            stack.callback(process.kill)

        def is_ready() -> bool:
            for name, process in processes.items():
                assert process.poll() is None, f"{name} exited:\n{(directory / f'{name}.out').read_text()[-3000:]}"
            return bool(get(gateway_port, "/v1/info") and get(rest_port, "/overview").get("slots-total"))

        wait_until("Flink has started", is_ready)
        yield f"http://{HOST}:{gateway_port}"
