"""Generates a command's arguments: the shape of one of its examples, with other values and other options."""

import json
from collections.abc import Sequence
from enum import Enum
from pathlib import Path
from random import Random

from .fixtures import GROUPS, TOPICS
from .tree import Command, Shape


class Names(Enum):
    """The kind of name that one argument gets."""

    ORDINARY = "ordinary"
    EMPTY = "empty"
    REPEATED = "repeated"
    WILDCARD = "wildcard"
    INTERNAL = "internal"
    MISTYPED = "mistyped"


TOPIC_NAMES, GROUP_NAMES, BROKERS = list(TOPICS), list(GROUPS), ["1", "2", "3"]
USERS, PRINCIPALS = ["carol", "dave"], ["User:carol", "User:dave"]
PARTITIONS = ["orders:0", "orders:1", "table:0"]
NEW_TOPICS = ["fresh", *TOPIC_NAMES]
CONFIGS = ["retention.ms=1d", "retention.ms=-1", "cleanup.policy=delete", "cleanup.policy=compact"]
CONFIGS += ["retention.ms=1h", "min.insync.replicas=3", "max.message.bytes=2000000"]
BROKER_CONFIGS = ["message.max.bytes=3000000", "log.retention.ms=3600000"]
PASSWORD_VARIABLE = "APP_PASSWORD"
QUOTAS = ["producer_byte_rate=500000000", "producer_byte_rate=600000000", "consumer_byte_rate=700000000"]

# The values that select resources. One of them gets the unusual name.
SELECTIONS: dict[str, Sequence[str]] = {
    **dict.fromkeys(("--topic", "--trim", "TOPIC", "TOPIC[:P]", "FROM"), TOPIC_NAMES),
    **dict.fromkeys(("--group", "GROUP", "GROUP|FILE", "groups clone FROM"), GROUP_NAMES),
    **dict.fromkeys(("TOPIC:PARTITION", "TOPIC[:PARTITION]", "partitions reassign cancel --partition"), PARTITIONS),
    **dict.fromkeys(("TO", "topics create TOPIC"), NEW_TOPICS),
    **dict.fromkeys(("--user", "USER"), USERS),
    **dict.fromkeys(("--allow", "--deny", "--principal", "--owner", "--renewer", "PRINCIPAL"), PRINCIPALS),
    **dict.fromkeys(("ID", "--broker", "--drain"), BROKERS),
    **dict.fromkeys(("--transactional-id", "ID|TOPIC:PARTITION", "transactions describe ID"), ("payer",)),
    **dict.fromkeys(("--onto", "--replicas"), ("1", "2,3", "3,1,2")),
    **dict.fromkeys(("--partitions", "--partition"), ("0", "1")),
    "groups clone TO": ["copied", *GROUP_NAMES],
    "wait NAME": TOPIC_NAMES,
}

# The values of the other arguments, by command and argument, by argument, or by the name of its value. An option that
# has no values here is left out. The files are written by `write_files`.
VALUES: dict[str, Sequence[str]] = {
    **dict.fromkeys(("topics create --partitions", "topics alter --partitions"), ("2", "4", "60")),
    **dict.fromkeys(
        ("topics create --config", "topics alter --config", "configs set NAME=VALUE"), CONFIGS + BROKER_CONFIGS
    ),
    **dict.fromkeys(("--time", "--to-datetime", "--since"), ("-1h", "-3d", "2099-01-01T00:00:00")),
    **dict.fromkeys(("--offset", "--to-offset", "--shift-by"), ("0", "3", "999")),
    **dict.fromkeys(("--by-duration", "--older-than", "--keep", "--after", "--for", "--max-life", "groups declare --limit"), ("2h", "9d")),
    **dict.fromkeys(("--throttle", "brokers throttle --rate", "partitions reassign throttle --rate"), ("900MB",)),
    **dict.fromkeys(("plan --file", "apply --file"), ("manifest.json",)),
    **dict.fromkeys(("backup create DIR", "backup restore PATH"), ("backup",)),
    "configs unset NAME": [config.partition("=")[0] for config in CONFIGS + BROKER_CONFIGS],
    "quotas set NAME=VALUE": QUOTAS,
    "quotas unset NAME": [quota.partition("=")[0] for quota in QUOTAS],
    "backup restore --rename": ["orders=restored"],
    "partitions move-dir --to": ["{log_dir}"],
    "wait --until": ["topic-exists", "no-urp"],
    "--replication-factor": ["1", "2", "3"],
    "--operation": ["read", "write"],
    "--mechanism": ["sha-256", "sha-512"],
    "--client-id": ["app"],
    "--from-file": ["offsets.csv"],
    "--release": ["3.7", "4.4"],
    "--to": ["kafka", "logbus"],
    "--max": ["1", "1000"],
    "CHANGE": ["99999"],
    "CLIENT": ["app"],
    "FEATURE=LEVEL": ["group.version=0", "group.version=1"],
    "HMAC": ["{hmac}"],
    "N": ["2"],
    "PLAN": ["plan.json"],
    "SQL": ["SELECT count(*) FROM orders"],
}

# These keep a command short, and a command that has them always gets them.
LIMITS = {
    "--step-timeout": "2s",
    "--idle": "200ms",
    "--hold": "10ms",
    "--duration": "50ms",
    "--once": "",
    "--sample": "0",
}
OWN_LIMITS = {
    "wait": ["--timeout", "300ms"],
    "topics skew": ["--window", "1h"],
    "report capacity": ["--window", "1h"],
    "bench consume": ["--records", "2"],
    "bench partitions": ["--topics", "1", "2"],
    "bench produce": ["--rate", "100"],
}
# The walk passes the first four itself. With the others, a command does not end, or ends before its change does.
LEFT_OUT = {
    "--dry-run",
    "--execute",
    "--yes",
    "--no-headers",
    "--help",
    "--version",
    "--follow",
    "--watch",
    "--no-wait",
    "--mirror-maker",
}


def generate(command: Command, names: Names, rng: Random) -> tuple[list[str], bool]:
    """Returns the arguments, and whether one of them got the unusual name."""
    shape = rng.choice(command.examples or (Shape((), len(command.positionals)),))
    usable = [option for option in command.options if option not in LEFT_OUT and option not in LIMITS]
    usable = [option for option in usable if not command.options[option] or values(command, option)]
    options = [option for option in shape.options if option in usable]
    if alternatives := [option for option in command.alternatives if option in usable]:
        options = [*(option for option in options if option not in command.alternatives), rng.choice(alternatives)]
    if rng.random() < 0.4 and (others := [o for o in usable if o not in options and o not in command.alternatives]):
        options.append(rng.choice(others))
    positionals = [name for name in command.positionals[: shape.positionals] if values(command, name)]
    selections = [name for name in (*positionals, *options) if values(command, name) in SELECTIONS.values()]
    unusual = rng.choice(selections) if selections and names is not Names.ORDINARY else None
    words = []
    for name in (*positionals, *dict.fromkeys(options)):
        if name in options and not command.options[name]:
            words.append(name)
            continue
        value = rng.choice(values(command, name))
        for one in unusual_values(value, names, rng) if name == unusual else [value]:
            words.append(f"{name}={one}" if name in options else one)
    for option, value in LIMITS.items():
        if option in command.options and (option, command.options[option]) != ("--sample", "RECORDS"):
            words += [option, value] if value else [option]
    return words + OWN_LIMITS.get(command.name, []), unusual is not None


def owned_prefixes(words: Sequence[str], directory: Path) -> tuple[str, ...]:
    """Returns the prefixes of the topics that a command line may change."""
    return owns(directory) if words[0] == "apply" and "--force" not in words else ("",)


def owns(directory: Path) -> tuple[str, ...]:
    return tuple(json.loads((directory / "manifest.json").read_text())["owns"])


def selects_everything(words: Sequence[str], directory: Path) -> bool:
    """Returns whether a command line also names what belongs to the second team."""
    if words[0] == "apply":
        return "" in owns(directory)
    is_for_brokers = any(word.startswith(("--broker", "--all-brokers")) for word in words)
    return is_for_brokers or any("*" in word for word in words)


def values(command: Command, argument: str) -> Sequence[str]:
    value_name = command.options.get(argument, "")
    keys = [f"{command.name} {argument}", *([value_name] if value_name == "PRINCIPAL" else []), argument]
    return next((table[key] for key in keys for table in (VALUES, SELECTIONS) if key in table), ())


def unusual_values(value: str, names: Names, rng: Random) -> list[str]:
    partition = value[value.index(":") :] if value in PARTITIONS else ""
    return {
        Names.EMPTY: [""],
        Names.REPEATED: [value, value],
        Names.WILDCARD: [rng.choice(["*", f"{value[:2]}*", ".*"])],
        Names.INTERNAL: [rng.choice(["__consumer_offsets", "__transaction_state"]) + partition],
        Names.MISTYPED: [f"{value[:-1]}x"],
    }[names]


def write_files(directory: Path, names: Names, rng: Random) -> None:
    """Writes the files that `VALUES` names."""
    topic = rng.choice(TOPIC_NAMES)
    topics = [topic] if names is Names.ORDINARY else unusual_values(topic, names, rng)
    replicas = rng.sample([1, 2, 3], rng.randint(1, 3))
    plan = {"version": 1, "partitions": [{"topic": name, "partition": 0, "replicas": replicas} for name in topics]}
    (directory / "plan.json").write_text(json.dumps(plan))
    offset = rng.choice([0, 7])
    (directory / "offsets.csv").write_text("".join(f"{name},{index},{offset}\n" for name in topics for index in (0, 1)))
    configs = dict(config.split("=") for config in rng.sample(CONFIGS[1:], 1))
    wanted = {"partitions": rng.choice([2, 2, 60]), "configs": configs}
    prefixes = [rng.choice(["", "__", "spare"]), "fresh", *(topics if rng.random() < 0.7 else [])]
    manifest: dict[str, object] = {
        "owns": prefixes if all(prefixes) else [""],
        "topics": {"fresh": {"partitions": 1}} | dict.fromkeys(topics, wanted),
    }
    if rng.random() < 0.5:
        manifest["users"] = {"spare-app": {"SCRAM-SHA-512": {"iterations": 4096, "password_env": PASSWORD_VARIABLE}}}
        manifest["acls"] = {"User:spare-app": [{"allow": "read", "topic": "spare*"}]}
    (directory / "manifest.json").write_text(json.dumps(manifest))
