"""A second user, with their own home directory, who changes a resource that a command of the walk changes too."""

import shlex
from collections.abc import Iterator
from itertools import permutations
from random import Random
from typing import Any, NamedTuple

from tests.harness import Cluster

from . import shell
from .effects import PLACEMENT, Difference
from .state import BROKER, TOPIC, Key, State

KINDS = ("offset", "replicas", "config", "quota", "acl", "new topic")
# The second user sets a value that the command neither found nor wrote.
CONFIGS = {
    "retention.ms": ("2592000000", "-1"),
    "cleanup.policy": ("compact,delete",),
    "min.insync.replicas": ("2",),
    "max.message.bytes": ("4000000",),
    "message.max.bytes": ("4000000",),
}
ACL_RESOURCES = {2: "--topic", 3: "--group", 5: "--transactional-id"}
ACL_PREFIXED, ACL_DENY = 4, 2


class Interference(NamedTuple):
    kind: str
    words: list[str]


class Colleague:
    def __init__(self, cluster: Cluster, logbus: str) -> None:
        self._logbus, self._connection, self._home = logbus, cluster.connection(), cluster.home / "colleague"
        self._home.mkdir()

    def run(self, words: list[str]) -> str:
        """Returns an entry for the history."""
        home = str(self._home)
        variables = {"HOME": home, "XDG_CONFIG_HOME": f"{home}/config", "XDG_STATE_HOME": f"{home}/state"}
        result = shell.run([self._logbus, *words, *self._connection], self._home, variables, "key:record\n")
        return f"second user $ {shlex.join(words)}\n{result.text[:500]}[exit code {result.code}]"


def choose(changes: Difference, state: State, rng: Random) -> Interference | None:
    """Chooses the kind first, so that a topic's many keys do not crowd out the others."""
    found = sorted(interferences(changes, state))
    kind = rng.choice(sorted({one.kind for one in found}) or [""])
    return rng.choice([one for one in found if one.kind == kind]) if found else None


def interferences(changes: Difference, state: State) -> Iterator[Interference]:
    partitions = {key.name: change for key, change in changes.items() if key.kind == "partitions"}
    created = {name for name, (old, _) in partitions.items() if old is None}
    deleted = {name for name, (_, new) in partitions.items() if new is None}
    for name in (name for name in created if Key("partitions", name) in state and not name.startswith("__")):
        more = str(state[Key("partitions", name)] + 1)
        yield Interference("new topic", ["topics", "alter", name, "--partitions", more, "--execute"])
        yield Interference("new topic", ["configs", "set", "--topic", name, "segment.ms=86400000"])
        yield Interference("new topic", ["produce", name, "--key-separator", ":"])
    for key, values in changes.items():
        topic = key.detail[0] if key.kind == "offset" else key.name
        if topic not in created | deleted and not topic.startswith("__"):
            yield from (Interference(key.kind, words) for words in commands(key, values, state))


def commands(key: Key, taken: tuple[Any, Any], state: State) -> Iterator[list[str]]:
    """Yields command lines that give `key` a third value."""
    if key.kind == "offset":
        topic, index = key.detail
        start, end = (state.get(Key(kind, topic, index), 0) for kind in ("start", "end"))
        # As docs/tools/changes.md says, an undo takes an offset that has moved forward for a consumer's commit.
        for offset in set(range(start, min(end, taken[1] or 0))) - set(taken):
            reset = ["groups", "reset-offsets", key.name, f"--topic={topic}:{index}"]
            yield [*reset, f"--to-offset={offset}", "--execute"]
    elif key.kind == "replicas" and key in state:
        for replicas in (order for order in permutations([1, 2, 3]) if list(order) not in taken):
            move = ["partitions", "reassign", "move", f"{key.name}:{key.detail}"]
            yield [*move, f"--replicas={','.join(map(str, replicas))}", "--throttle=900MB", "--execute"]
    elif key.kind == "config" and key.detail[0] in (TOPIC, BROKER):
        option = "--topic" if key.detail[0] == TOPIC else "--broker"
        resource = f"{option}={key.name}" if key.name else "--all-brokers"
        for value in set(CONFIGS.get(key.detail[1], ())) - set(taken):
            yield ["configs", "set", resource, f"{key.detail[1]}={value}", "--execute"]
    elif key.kind == "quota":
        entity, name = key.detail
        options = [
            f"--default-{kind.removesuffix('-id')}" if who is None else f"--{kind}={who}" for kind, who in entity
        ]
        yield ["quotas", "set", *options, f"{name}=800000000"]
    elif key.kind == "acl" and key.detail[0] in ACL_RESOURCES:
        # An ACL has no value. This one differs only in its operation, so a filter may select both.
        kind, name, pattern, _host, _operation, permission = key.detail
        principal = f"{'--deny' if permission == ACL_DENY else '--allow'}={key.name}"
        prefixed = ["--prefixed"] if pattern == ACL_PREFIXED else []
        yield ["acls", "add", f"{ACL_RESOURCES[kind]}={name}", *prefixed, principal, "--operation=all"]


def overwritten(theirs: Difference, state: State) -> Difference:
    """Returns the second user's values that the cluster no longer has."""
    values = {key: new for key, (_, new) in theirs.items() if key.kind not in PLACEMENT}
    return {key: (value, state.get(key)) for key, value in values.items() if state.get(key) != value}
