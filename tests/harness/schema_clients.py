"""The flights and the client programs, for the schema tests and bench/schemas.py."""

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CACHE = ROOT / ".cache/schemas"
SCHEMAS = HERE / "flights"
CLIENTS = {
    "confluent": ["env", f"PYTHONPATH={CACHE}/generated", f"{CACHE}/venv/bin/python", f"{HERE}/confluent.py"],
    "franz": [f"{CACHE}/franz"],
    "kafkajs": ["env", f"NODE_PATH={CACHE}/node_modules", "node", f"{HERE}/node/kafkajs.js"],
}
TEXT_COLUMNS = {"carrier", "tailnum", "origin", "dest", "time_hour"}

Flight = dict[str, Any]

# For the modules that start brokers.
sys.path.append(str(ROOT / "bench"))


def isolate(directory: str) -> None:
    """Keeps child processes away from the user's profiles and state."""
    for name in [name for name in os.environ if name.startswith("LOGBUS_")]:
        del os.environ[name]
    os.environ.update(XDG_CONFIG_HOME=f"{directory}/config", XDG_STATE_HOME=f"{directory}/state")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


def run(*command: str, stdin: str = "") -> str:
    """Returns the stdout of a command, or raises an error with its stderr."""
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=300, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)} exited with {done.returncode}:\n{done.stderr[-1500:]}")
    return done.stdout


def flights(count: int) -> list[Flight]:
    """Returns the first flights of the data set, with the types of flights/flight.avsc."""
    lines = run(f"{ROOT}/.cache/venv/bin/python", f"{ROOT}/tests/harness/clients/flights.py", str(count), "/dev/stdout")
    typed = []
    for line in lines.splitlines():
        flight = {
            name: None if text in ("", "NA") else text if name in TEXT_COLUMNS else int(text)
            for name, text in json.loads(line.partition("\t")[2]).items()
        }
        route = {name: flight.pop(name) for name in ("origin", "dest", "distance")}
        typed.append({**flight, "route": route})
    return typed


def json_lines(values: list[Flight]) -> str:
    return "".join(json.dumps(value) + "\n" for value in values)
