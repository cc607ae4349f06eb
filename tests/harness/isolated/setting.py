"""The conditions that a cluster runs in: its network, and the stresses that a chaos run or a history adds."""

import argparse
import random
from dataclasses import dataclass, replace

ROUND_TRIPS_MS = (0, 2, 40, 150)
SLOW_LOOKUP_MS = 200
FIREWALL_IDLE_SECONDS = 15
PLAIN_SHARE = 0.1
SYNTAX = "`plain`, or a comma-separated list of rtt=MS, client-rtt=MS, sasl-ssl, dns=MS and firewall=SECONDS"

HEAVY_WRITES = "heavy-writes"
SLOW_DISK = "slow-disk"
NO_NEW_CONNECTIONS = "no-new-connections"
SLOW_SYNCS = "slow-syncs"
THROTTLED = "throttled"
PACKET_LOSS = "packet-loss"
BUSY = "busy"
SICKNESSES = (SLOW_SYNCS, THROTTLED, PACKET_LOSS)
STRESSES = (HEAVY_WRITES, SLOW_DISK, NO_NEW_CONNECTIONS, *SICKNESSES, BUSY)
STRESS_SHARE = 0.25
SYNTAX_WITH_STRESSES = f"{SYNTAX}. The list may also have these stresses: {', '.join(STRESSES)}"


@dataclass(frozen=True)
class Setting:
    # Between any two nodes.
    round_trip_ms: int = 0
    # Between the test's clients and a node's remote listener.
    client_round_trip_ms: int = 0
    # For the controller listener and the remote listener, which is also the inter-broker listener.
    sasl_ssl: bool = False
    # The duration of a DNS lookup. With None, the nodes have no host names, so their addresses cannot change.
    lookup_ms: int | None = None
    # The firewall between the nodes forgets a connection that is idle for this long.
    firewall_idle_seconds: int | None = None
    # Some of `STRESSES`, in that order. A site only prepares for them, and the test injects them.
    stresses: tuple[str, ...] = ()

    @property
    def is_plain(self) -> bool:
        """Whether the nodes reach each other directly, as on loopback."""
        # It takes the router to drop new connections.
        return self.without_stresses() == Setting() and NO_NEW_CONNECTIONS not in self.stresses

    @property
    def has_names(self) -> bool:
        return self.lookup_ms is not None

    @property
    def connect_ms(self) -> int:
        """The time that a node needs to connect to another: DNS, TCP and ApiVersions, and TLS and SASL if used."""
        round_trips = 5 if self.sasl_ssl else 2
        return (self.lookup_ms or 0) + round_trips * self.round_trip_ms

    def extend_timeout(self, loopback_ms: int, default_ms: int) -> int:
        """Adds the time for a few connections to a timeout that a test has shortened, up to the config's default."""
        # A shortened timeout would expire while all nodes are sick, and shrink the ISRs.
        if any(stress in SICKNESSES for stress in self.stresses):
            return default_ms
        return max(loopback_ms, min(default_ms, loopback_ms + 6 * self.connect_ms))

    def without_stresses(self) -> Setting:
        return replace(self, stresses=())

    def parts(self) -> list[str]:
        if self.is_plain:
            return ["plain", *self.stresses]
        parts = [f"rtt={self.round_trip_ms}"]
        if self.client_round_trip_ms:
            parts.append(f"client-rtt={self.client_round_trip_ms}")
        if self.sasl_ssl:
            parts.append("sasl-ssl")
        if self.has_names:
            parts.append(f"dns={self.lookup_ms}")
        if self.firewall_idle_seconds is not None:
            parts.append(f"firewall={self.firewall_idle_seconds}")
        return [*parts, *self.stresses]

    def __str__(self) -> str:
        return ",".join(self.parts())


def parse_setting(text: str) -> Setting:
    """Parses the value of a `--setting` option, which is also how a setting prints itself."""
    if text == "plain":
        return Setting()

    parts = text.split(",")
    numbers: dict[str, int] = {}
    for part in parts:
        name, _, value = part.partition("=")
        if name in ("rtt", "client-rtt", "dns", "firewall") and value.isdecimal():
            numbers[name] = int(value)
        elif part != "sasl-ssl":
            raise argparse.ArgumentTypeError(f"cannot parse `{part}`: expected {SYNTAX}")

    return Setting(
        round_trip_ms=numbers.get("rtt", 0),
        client_round_trip_ms=numbers.get("client-rtt", 0),
        sasl_ssl="sasl-ssl" in parts,
        lookup_ms=numbers.get("dns"),
        firewall_idle_seconds=numbers.get("firewall"),
    )


def parse_setting_with_stresses(text: str) -> Setting:
    """Like `parse_setting`, for the tests that inject stresses."""
    parts = text.split(",")
    network = ",".join(part for part in parts if part not in STRESSES)
    stresses = tuple(stress for stress in STRESSES if stress in parts)

    try:
        setting = parse_setting(network) if network or not stresses else Setting()
    except argparse.ArgumentTypeError:
        raise argparse.ArgumentTypeError(f"cannot parse `{text}`: expected {SYNTAX_WITH_STRESSES}") from None
    return replace(setting, stresses=stresses)


def draw_setting(seed: int) -> Setting:
    """Uses its own random numbers, so that forcing another setting does not change what else the seed selects."""
    network = _draw_network(seed)

    stresses = [stress for stress in STRESSES if random.Random(f"setting {stress} {seed}").random() < STRESS_SHARE]
    if network.is_plain and NO_NEW_CONNECTIONS in stresses:
        stresses.remove(NO_NEW_CONNECTIONS)
    return replace(network, stresses=tuple(stresses))


def _draw_network(seed: int) -> Setting:
    dice = random.Random(f"setting {seed}")
    if dice.random() < PLAIN_SHARE:
        return Setting()
    return Setting(
        round_trip_ms=dice.choice(ROUND_TRIPS_MS),
        sasl_ssl=dice.choice((False, True)),
        lookup_ms=dice.choice((None, 0, SLOW_LOOKUP_MS)),
        firewall_idle_seconds=dice.choice((None, FIREWALL_IDLE_SECONDS)),
    )


# Every part that a drawn setting can have.
DRAWN_PARTS = (
    "plain",
    *(f"rtt={milliseconds}" for milliseconds in ROUND_TRIPS_MS),
    "sasl-ssl",
    "dns=0",
    f"dns={SLOW_LOOKUP_MS}",
    f"firewall={FIREWALL_IDLE_SECONDS}",
    *STRESSES,
)
