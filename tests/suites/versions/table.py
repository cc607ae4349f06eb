"""The table of rows. A row is a function that runs commands or routes and checks their results:

    @row("topics create", access=Access.WRITE)
    def create_topic(c: Check) -> None:
        topic = c.new_name()
        c.run(f"topics create {topic} -p 4 -r 2")
        c.eventually(lambda: len(c.oracle.partitions(topic)), 4)

A row runs once in each of its situations, on each release. It fails unless it runs everything that it claims to cover.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .check import Check


class Situation(Enum):
    """The user and the state of the cluster, in the order in which the suite runs them."""

    SUPER_USER = "super-user"
    LIMITED_USER = "limited-user"
    BROKER_DOWN = "broker-down"
    LIMITED_USER_BROKER_DOWN = "limited-user-broker-down"
    ZOOKEEPER_DOWN = "zookeeper-down"

    @property
    def limited(self) -> bool:
        return self in (Situation.LIMITED_USER, Situation.LIMITED_USER_BROKER_DOWN)

    @property
    def broker_down(self) -> bool:
        return self not in (Situation.SUPER_USER, Situation.LIMITED_USER)


# Every command and route needs a row in each of these.
REQUIRED = (Situation.SUPER_USER, Situation.LIMITED_USER, Situation.BROKER_DOWN)
BOTH_USERS_UP_AND_DOWN = (*REQUIRED, Situation.LIMITED_USER_BROKER_DOWN)


class Access(Enum):
    """What a row changes, which determines the rows that may run at the same time."""

    READ = auto()  # Changes nothing. Runs with other such rows, while the cluster has only the fixtures.
    WRITE = auto()  # Changes only resources of its own. Runs with other such rows.
    EXCLUSIVE = auto()  # Changes the whole cluster, or needs it to be quiet. Runs alone.


Body = Callable[["Check"], None]


@dataclass(frozen=True)
class Row:
    name: str
    covers: tuple[str, ...]
    body: Body
    access: Access
    situations: Sequence[Situation]
    smoke: bool


ROWS: list[Row] = []


def row(
    *covers: str, access: Access = Access.READ, situations: Sequence[Situation] = REQUIRED, smoke: bool = False
) -> Callable[[Body], Body]:
    """Adds a row for commands such as `topics list`, or routes such as `GET ~/topics`, where `~` is the cluster."""

    def add(body: Body) -> Body:
        ROWS.append(Row(body.__name__, covers, body, access, situations, smoke))
        return body

    return add
