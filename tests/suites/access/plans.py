"""Draws a deployment and an operator's steps from a seed."""

import random
from dataclasses import dataclass
from enum import StrEnum


class Start(StrEnum):
    NO_FILE = "broker without a file"
    PROPERTIES = "broker with server.properties"
    APACHE = "broker with Apache's variables"
    CONFLUENT = "broker with Confluent's variables"
    BITNAMI = "broker with Bitnami's variables"
    CLUSTER = "local cluster"
    DEMO = "demo"
    PROFILE = "logbus admin with a profile"
    COMMAND_CONFIG = "logbus admin with a command config"
    TUNNEL = "logbus admin with an SSH tunnel"
    PROXY = "logbus admin with a SOCKS proxy"
    EXTERNAL_URL = "logbus admin behind a reverse proxy"


class Authentication(StrEnum):
    NONE = "no authentication"
    PLAIN = "PLAIN"
    SCRAM = "SCRAM-SHA-512"
    OAUTHBEARER = "OAUTHBEARER"
    MUTUAL_TLS = "mutual TLS"


class Authorizer(StrEnum):
    NONE = "no authorizer"
    STRICT = "authorizer"
    LENIENT = "authorizer with allow.everyone.if.no.acl.found"


class Reach(StrEnum):
    LOOPBACK = "on loopback"
    EVERYWHERE = "on all interfaces"


class Controller(StrEnum):
    DEFAULT = "default controller listener"
    SECURED = "secured controller listener"
    PLAINTEXT = "controller listener mapped to PLAINTEXT"


class Daemon(StrEnum):
    """The address and the access settings of a broker's daemon, or of `logbus admin`."""

    DEFAULT = "daemon with its defaults"
    EXPOSED = "daemon on all interfaces"
    NAMED_LISTENER = "daemon with a listener's security"
    PASSWORD_FILE = "daemon with a password file"
    PUBLIC_METRICS = "daemon with a password file and public metrics"
    KAFKA_LOGIN = "daemon with Kafka sign-in"


class Mistake(StrEnum):
    """A setting that leaves a way in. logbus may refuse to start, and the operator then corrects it."""

    NO_JWKS = "OAUTHBEARER without a JWKS URL"
    DEFAULT_PASSWORDS = "only the clients' passwords are set"
    UNMAPPED_CONTROLLER = "the controller listener is not mapped"
    NO_ACCESS_SETTING = "a shared daemon has no access setting"


class Step(StrEnum):
    BACKUP = "backup into a new directory"
    BACKUP_INTO_EXISTING = "backup into an existing directory"
    RECORDING = "recording"
    UNDO_FILE = "undo file"
    EXPORT = "export"
    PLAN = "reassignment plan"
    STALE_SCRIPT = "script of stale topics"
    COPY_STATE = "progress of a copy"
    TOKENS = "token list in each format"
    RESTART = "restart"
    CRASH = "restart after a kill"


IMAGES = (Start.APACHE, Start.CONFLUENT, Start.BITNAMI)
ADMINS = (Start.PROFILE, Start.COMMAND_CONFIG, Start.TUNNEL, Start.PROXY, Start.EXTERNAL_URL)
WITHOUT_SECURITY = (Start.NO_FILE, Start.CLUSTER, Start.DEMO)
PASSWORDS = (Authentication.PLAIN, Authentication.SCRAM)
SASL = (*PASSWORDS, Authentication.OAUTHBEARER)
START_WEIGHTS = dict.fromkeys(Start, 2) | {Start.PROPERTIES: 10, Start.NO_FILE: 3, Start.CLUSTER: 1, Start.DEMO: 1}


@dataclass
class Plan:
    seed: int
    start: Start
    authentication: Authentication = Authentication.NONE
    authorizer: Authorizer = Authorizer.NONE
    has_tls: bool = False
    reach: Reach = Reach.LOOPBACK
    # A PLAINTEXT listener beside the one that authenticates.
    open_listener: Reach | None = None
    controller: Controller = Controller.DEFAULT
    daemon: Daemon = Daemon.DEFAULT
    registry_listener: Reach | None = None
    has_audit_file: bool = False
    mistake: Mistake | None = None
    # The previous release writes the data directory first.
    is_upgraded: bool = False
    steps: tuple[Step, ...] = ()

    @property
    def is_secured(self) -> bool:
        return self.authentication != Authentication.NONE

    @property
    def has_daemon(self) -> bool:
        return self.start not in IMAGES or self.daemon != Daemon.DEFAULT

    def kinds(self) -> list[str]:
        """Returns the features of the deployment, without the steps."""
        has_acls_for_anonymous = self.authorizer != Authorizer.NONE and self.controller != Controller.PLAINTEXT
        optional = {
            "TLS": self.has_tls,
            f"PLAINTEXT listener {self.open_listener}": self.open_listener,
            f"registry listener {self.registry_listener}": self.registry_listener,
            "audit file": self.has_audit_file,
            str(self.mistake): self.mistake,
            "upgrade": self.is_upgraded,
            "ACLs for anonymous clients": self.open_listener and has_acls_for_anonymous,
        }
        always = [
            self.start,
            self.authentication,
            self.authorizer,
            f"clients {self.reach}",
            self.controller,
            self.daemon,
        ]
        return [*map(str, always), *(kind for kind, is_present in optional.items() if is_present)]

    def situation(self) -> str:
        """Returns the combination that decides whom the daemon may serve. A whole run has each one."""
        if self.start in ADMINS:
            credentials = "with credentials" if self.is_secured else "without credentials"
            return f"{self.start} {credentials}" if self.daemon == Daemon.DEFAULT else self.daemon
        if not self.has_daemon:
            return "no daemon"

        open_listener = self.open_listener if self.is_secured else self.reach
        clients = f"anonymous clients {open_listener}" if open_listener else "no anonymous clients"
        authorizer = "no authorizer" if self.authorizer == Authorizer.NONE else "an authorizer"
        return f"{self.daemon}, {clients}, {authorizer}"


def draw(seed: int) -> Plan:
    rng = random.Random(seed)
    plan = Plan(seed, rng.choices(list(START_WEIGHTS), list(START_WEIGHTS.values()))[0])

    if plan.start not in WITHOUT_SECURITY:
        draw_security(plan, rng)
    if plan.start in ADMINS:
        draw_admin(plan, rng)
    elif plan.start not in (Start.CLUSTER, Start.DEMO):
        draw_broker(plan, rng)

    steps = list(Step)
    if plan.authentication not in SASL:
        steps.remove(Step.TOKENS)
    if plan.start == Start.DEMO:
        steps = [step for step in steps if step not in (Step.RESTART, Step.CRASH)]
    else:
        # The previous release accepts what a mistake leaves out, and formats the directory with it.
        plan.is_upgraded = plan.mistake is None and rng.random() < 0.25
    plan.steps = tuple(rng.sample(steps, rng.randint(2, 4)))
    return plan


def draw_security(plan: Plan, rng: random.Random) -> None:
    plan.authentication = rng.choice(list(Authentication))
    plan.authorizer = rng.choice(list(Authorizer))
    plan.has_tls = plan.authentication == Authentication.MUTUAL_TLS or rng.random() < 0.4
    if plan.start not in (Start.TUNNEL, Start.PROXY):
        plan.reach = rng.choice(list(Reach))

    controllers = [Controller.PLAINTEXT]
    if plan.start not in IMAGES:
        controllers += [Controller.DEFAULT] * 2
    if plan.is_secured:
        controllers += [Controller.SECURED] * 2
        plan.open_listener = rng.choice([None, None, None, *Reach]) if plan.start not in ADMINS else None
    plan.controller = rng.choice(controllers)


def draw_broker(plan: Plan, rng: random.Random) -> None:
    daemons = [Daemon.DEFAULT, Daemon.EXPOSED]
    if plan.start == Start.NO_FILE:
        plan.reach = rng.choice([Reach.LOOPBACK, *Reach])
    else:
        daemons.append(Daemon.NAMED_LISTENER)
    if plan.start == Start.PROPERTIES:
        daemons.append(Daemon.DEFAULT)
    plan.daemon = rng.choice(daemons)
    plan.registry_listener = rng.choice([None, None, *Reach]) if plan.has_daemon else None
    plan.has_audit_file = rng.random() < 0.3

    mistakes: list[Mistake | None] = [None, None]
    if plan.authentication == Authentication.OAUTHBEARER:
        mistakes.append(Mistake.NO_JWKS)
    if plan.start == Start.BITNAMI and plan.authentication in PASSWORDS:
        mistakes += [Mistake.DEFAULT_PASSWORDS] * 2
    if plan.start == Start.PROPERTIES and plan.controller == Controller.SECURED:
        mistakes.append(Mistake.UNMAPPED_CONTROLLER)
    plan.mistake = rng.choice(mistakes)


def draw_admin(plan: Plan, rng: random.Random) -> None:
    daemons = [Daemon.DEFAULT] * 5 + [Daemon.EXPOSED, Daemon.PASSWORD_FILE, Daemon.PUBLIC_METRICS]
    if plan.authentication in PASSWORDS:
        daemons += [Daemon.KAFKA_LOGIN] * 2
    plan.daemon = rng.choice(daemons)
    plan.registry_listener = rng.choice([None, Reach.LOOPBACK])
    plan.has_audit_file = rng.random() < 0.3

    if plan.daemon == Daemon.EXPOSED or (plan.start == Start.EXTERNAL_URL and plan.daemon == Daemon.DEFAULT):
        plan.mistake = Mistake.NO_ACCESS_SETTING
