"""The steps of an operator. Each returns whether it took effect."""

import base64
import json
import signal

from tests.harness import wait_until
from tests.suites.access.deployment import COMMAND_TIMEOUT, Deployment
from tests.suites.access.hosts import HOME, LOGBUS, owners_directory
from tests.suites.access.plans import Step
from tests.suites.access.planted import GUARDED, UNGUARDED, Markers, Resources

FORMATS = ("table", "wide", "json", "yaml", "csv", "name")


def take(step: Step, deployment: Deployment, resources: Resources, markers: Markers) -> bool:
    topic = resources.topics[GUARDED]

    def writes(name: str, line: str, codes: tuple[int, ...] = (0,)) -> bool:
        deployment.run(LOGBUS, *line.split(), *deployment.connection, codes=codes)
        path = HOME / name
        return path.is_file() or any(child.is_file() for child in path.rglob("*"))

    match step:
        case Step.BACKUP:
            return writes("backup", f"backup create backup --topic {topic}")
        case Step.BACKUP_INTO_EXISTING:
            owners_directory("backups")
            return writes("backups", f"backup create backups --topic {topic}")
        case Step.UNDO_FILE:
            line = f"groups reset-offsets {resources.group} --topic {topic} --to-earliest --execute"
            return writes(".local/state/logbus/undo", line)
        case Step.EXPORT:
            return writes("cluster.yaml", "export --out cluster.yaml")
        case Step.PLAN:
            line = f"partitions reassign plan --topic {topic} --balance --out plan.json --save-snapshot snapshot.json"
            return writes("snapshot.json", line, codes=(0, 5))
        case Step.STALE_SCRIPT:
            return writes("stale.sh", "report stale --script stale.sh", codes=(0, 4, 5))
        case Step.COPY_STATE:
            return writes("progress", f"copy {resources.topics[UNGUARDED]} copied --create-topics --state progress")
        case Step.RECORDING:
            return record(deployment)
        case Step.TOKENS:
            return list_tokens(deployment, markers)
        case Step.RESTART | Step.CRASH:
            deployment.stop_brokers(signal.SIGKILL if step == Step.CRASH else signal.SIGTERM)
            deployment.start_brokers()
            return True


def record(deployment: Deployment) -> bool:
    file = HOME / "incident.jsonl.zst"

    def has_content() -> bool:
        return file.exists() and file.stat().st_size > 0

    recorder, _ = deployment.spawn(deployment.owner, LOGBUS, "top", "--record", file, *deployment.connection)
    wait_until("the recording has begun", lambda: has_content() or recorder.poll() is not None)
    recorder.send_signal(signal.SIGINT)
    recorder.wait(COMMAND_TIMEOUT)
    return has_content()


def list_tokens(deployment: Deployment, markers: Markers) -> bool:
    """The outputs stay, and are searched for the HMAC. Only the command that creates a token may print it."""
    output = deployment.run(LOGBUS, "tokens", "create", "-o", "json", *deployment.connection)
    token = json.loads(output.read_text())["data"]
    output.unlink()
    hmac, token_id = find(token, "hmac"), find(token, "token_id")
    markers.labels |= dict.fromkeys((hmac, base64.b64decode(hmac).hex()), "a token's HMAC")

    outputs = [deployment.run(LOGBUS, "tokens", "list", "-o", form, *deployment.connection) for form in FORMATS]
    return token_id in outputs[-1].read_text()


def find(document: object, key: str) -> str:
    """Returns the first text with this key, at any depth."""
    return json.dumps(document).split(f'"{key}": "')[1].split('"')[0]
