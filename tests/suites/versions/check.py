"""What a row uses to run logbus and to compare results."""

import json
import re
import shlex
import subprocess
import time
import uuid
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypedDict, Unpack

from tests.harness import SUPER_USER

from .daemon import CLUSTER_PATH, Daemon, environment
from .features import Feature
from .oracle import Record
from .table import Situation
from .world import LIMITED_USER, PREFIX, SCRATCH_PREFIX, World

# Longer than logbus's own default timeout, so that the output shows that one.
COMMAND_TIMEOUT_S = 45
EVENTUALLY_S = 20
KAFKA_NAMED = ("kafka-", "zookeeper-shell", "connect-internal-topics")
DENIAL = r"(?i)authoriz|denied|\bACL"


class Mismatch(Exception):
    """A result is not the expected one."""


class RefusedAsExpected(Exception):
    """Ends a row whose command was correctly refused, because there is no result to check."""


@dataclass(frozen=True)
class Output:
    code: int
    out: str
    err: str

    @property
    def text(self) -> str:
        return self.out + self.err

    def json_lines(self) -> list[Any]:
        return [json.loads(line) for line in self.out.splitlines()]


class Options(TypedDict, total=False):
    exit: int | tuple[int, ...]  # The allowed exit codes; 0 by default.
    needs: Feature  # On a cluster without this feature, the command must fail and name it.
    cluster_acl: bool  # For the limited user, the command must be denied.
    warns: bool | str  # The command may print warnings although it succeeds: any, or those that match this.
    connect: bool  # False if the command line has its own connection options.
    stdin: str
    user: str
    env: Mapping[str, str]


def pick(items: Iterable[Any], *fields: str) -> list[Any]:
    """Returns the given fields of JSON objects, sorted: a tuple for each object, or a value if there is one field."""
    return sorted(tuple(item[f] for f in fields) if len(fields) > 1 else item[fields[0]] for item in items)


def one(items: Iterable[Any], **fields: object) -> Any:
    """Returns the only JSON object that has the given field values."""
    found = [item for item in items if all(item.get(name) == value for name, value in fields.items())]
    if len(found) != 1:
        raise Mismatch(f"expected one item with {fields}, got {len(found)}")
    return found[0]


class Check:
    """One run of one row."""

    def __init__(self, world: World, situation: Situation, cleanup: ExitStack) -> None:
        self.world, self.oracle, self.cluster, self.cleanup = world, world.oracle, world.cluster, cleanup
        self.limited, self.down = situation.limited, situation.broker_down
        self.user = LIMITED_USER if self.limited else SUPER_USER
        self.bootstrap = world.entry.address
        self.config_file = self.cluster.client_file(self.user)
        self.live_brokers = [node.id for node in self.cluster.running_nodes()]
        self.home = self.cluster.home / "rows" / uuid.uuid4().hex[:8]
        self.home.mkdir(parents=True)
        # Each command line or request, with its output.
        self.calls: list[tuple[str, str]] = []

    def has(self, feature: Feature) -> bool:
        return feature.is_in(self.cluster)

    def visible(self, names: Iterable[str]) -> list[str]:
        """Returns those of the topics or groups that the user may describe, sorted."""
        return sorted(name for name in names if name.startswith(PREFIX) or not self.limited)

    def new_name(self) -> str:
        return SCRATCH_PREFIX + uuid.uuid4().hex[:8]

    def new_topic(
        self, values: Sequence[str] = (), replicas: Sequence[int] = (1, 2), configs: Mapping[str, str] | None = None
    ) -> str:
        """Creates a topic with one partition."""
        name = self.new_name()
        self.oracle.create_topic(name, [list(replicas)], configs)
        if values:
            self.oracle.produce(name, [Record(0, None, value) for value in values])
        return name

    def wait_for_brokers(self) -> None:
        """Waits until every broker has applied the changes so far. They do so in order, so a new topic is a marker."""
        self.new_topic(replicas=[1])

    def new_group(self, offsets: Sequence[int]) -> str:
        """Creates a group with committed offsets on app-flights."""
        name = self.new_name()
        self.oracle.commit(name, "app-flights", offsets)
        return name

    def file(self, name: str, content: object) -> Path:
        """Writes text, or anything else as JSON, to the directory in which the commands run."""
        path = self.home / name
        path.write_text(content if isinstance(content, str) else json.dumps(content))
        return path

    def command_line(self, command: str, user: str | None = None) -> list[str]:
        """Returns the arguments of `command` with the connection options."""
        words, connection = shlex.split(command), self.cluster.connection(user or self.user, self.world.entry)
        return [words[0], *connection, *words[1:]] if command.startswith(KAFKA_NAMED) else [*words, *connection]

    def run(self, command: str, **options: Unpack[Options]) -> Output:
        """Runs a native command, or a Kafka-named tool with strict exit codes."""
        user = options.get("user", self.user)
        words = self.command_line(command, user) if options.get("connect", True) else shlex.split(command)
        env = {**environment(self.home), "LOGBUS_STRICT": "1", **options.get("env", {})}
        try:
            done = subprocess.run(
                [self.world.logbus, *words],
                input=options.get("stdin", ""),
                capture_output=True,
                text=True,
                errors="replace",
                cwd=self.home,
                env=env,
                timeout=COMMAND_TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired as timeout:
            self.calls.append(
                (shlex.join(words), f"stderr: {timeout.stderr or b''!r}\nstdout: {timeout.stdout or b''!r}")
            )
            raise Mismatch(f"expected the command to end within {COMMAND_TIMEOUT_S} s") from None
        output = Output(done.returncode, done.stdout, done.stderr)
        self.calls.append((shlex.join(words), f"exit code {output.code}\nstderr: {output.err}\nstdout: {output.out}"))

        if refusal := self._expected_refusal(options.get("needs"), options.get("cluster_acl", False)):
            self.equal(output.code, 1, "exit code")
            if command.startswith(KAFKA_NAMED):
                # Like Kafka's tools, these print the broker's message unchanged, and sometimes on stdout.
                self.matches(output.text, refusal)
            else:
                self.refusal(output.err, refusal)
                self.matches(output.err, "(?m)^error: ")
            raise RefusedAsExpected
        allowed = options.get("exit", 0)
        self.holds(output.code in (allowed if isinstance(allowed, tuple) else (allowed,)), f"exit code {allowed}")
        warns = options.get("warns", False)
        if output.code == 0 and not self.down and warns is not True:
            warnings = [line for line in output.err.splitlines() if re.search(r"(?i)^(warning|error)|\bWARN\b", line)]
            self.equal([line for line in warnings if not (warns and re.search(warns, line))], [], "warnings")
        return output

    def json(self, command: str, **options: Unpack[Options]) -> Any:
        """Runs a command with JSON output, and returns the document's `data`."""
        if command.startswith(KAFKA_NAMED):
            options["env"] = {**options.get("env", {}), "LOGBUS_OUTPUT": "json"}
        else:
            command += " -o json"
        return json.loads(self.run(command, **options).out)["data"]

    def http(
        self,
        request: str,
        body: object = None,
        *,
        status: int = 200,
        needs: Feature | None = None,
        cluster_acl: bool = False,
        user: str | None = None,
        daemon: Daemon | None = None,
    ) -> Any:
        """Sends a request such as `GET ~/topics`, signed in as the user, and returns the JSON or text."""
        method, path = request.split(" ")
        signed_in = None if daemon else user or self.user
        with (daemon or self.world.daemon).send(method, self.url_path(path), body, signed_in) as response:
            text = response.read().decode()
        self.calls.append((request if body is None else f"{request} {json.dumps(body)}", f"{response.status} {text}"))
        if refusal := self._expected_refusal(needs, cluster_acl):
            self.equal(response.status, 403 if re.search(DENIAL, text) else 400, "status")
            self.refusal(text, refusal)
            raise RefusedAsExpected
        self.equal(response.status, status, "status")
        return json.loads(text) if text and "json" in response.getheader("Content-Type", "") else text

    def denied(self, request: str, body: object = None) -> None:
        """Checks that Kafka's ACLs deny a request. Unlike `cluster_acl`, this does not end the row."""
        self.refusal(self.http(request, body, status=403)["message"])

    def url_path(self, path: str) -> str:
        return path.replace("~", CLUSTER_PATH.format(cluster_id=self.world.cluster_id))

    def _expected_refusal(self, needs: Feature | None, cluster_acl: bool) -> str | None:
        """Returns a regular expression for the error, if there must be one. If both causes apply, either is right."""
        patterns = [DENIAL] if cluster_acl and self.limited else []
        if needs is not None and not self.has(needs):
            patterns.append(needs.error_pattern(self.cluster))
        return "|".join(patterns) or None

    def refusal(self, text: str, pattern: str = DENIAL) -> None:
        self.matches(text, pattern)
        self.holds("Request(processor" not in text, "an error that does not quote Kafka's request object")

    def holds(self, condition: object, what: str) -> None:
        if not condition:
            raise Mismatch(f"expected {what}")

    def equal(self, actual: object, expected: object, what: str = "result") -> None:
        if actual != expected:
            raise Mismatch(f"expected {what} {expected!r:.600}, got {actual!r:.600}")

    def matches(self, text: str, *patterns: str) -> None:
        for pattern in patterns:
            self.holds(re.search(pattern, text), f"a match for /{pattern}/")

    def eventually(self, actual: Callable[[], object], expected: object, what: str = "result") -> None:
        """Like `equal`, for a change that takes a moment to reach every broker or the daemon's snapshot."""
        self.retry(lambda: self.equal(actual(), expected, what))

    def retry(self, check: Callable[[], None]) -> None:
        deadline = time.monotonic() + EVENTUALLY_S
        while True:
            calls = len(self.calls)
            try:
                return check()
            except Mismatch:
                if time.monotonic() > deadline:
                    raise
            del self.calls[calls:]
            time.sleep(0.25)
