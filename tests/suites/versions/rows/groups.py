"""`groups`, `lag` and `explain group`."""

from ..check import Check, one, pick
from ..features import GROUP_TYPE_FILTER
from ..table import BOTH_USERS_UP_AND_DOWN, Access, Situation, row
from ..world import BILLING_OFFSETS, IDLE_GROUPS, LIVE_GROUPS, USER_WITHOUT_ACLS
from .topics import NOON

# The rows' groups have one recent commit without a member.
LOST_OFFSETS = r"starts at auto\.offset\.reset|uses assign\(\) may still be"


def billing_lags(c: Check) -> list[int]:
    return [end - committed for end, committed in zip(c.world.flight_counts, BILLING_OFFSETS, strict=True)]


@row("groups list", situations=BOTH_USERS_UP_AND_DOWN)
def list_groups(c: Check) -> None:
    listed = c.json("groups list")
    c.equal(pick(listed, "group"), c.visible(c.oracle.groups()))
    c.equal([one(listed, group=group)["state"] for group in ("app-billing", "app-live")], ["Empty", "Stable"])
    c.equal(pick(c.json("groups list --state Stable"), "group"), c.visible(LIVE_GROUPS))


@row("groups list")
def list_share_groups_shows_no_consumer_group(c: Check) -> None:
    c.equal(consumer_groups_among(c, "groups list --type share"), [])


def consumer_groups_among(c: Check, command: str) -> list[str]:
    """Returns the fixtures that `command` lists. Without the type filter, it may fail or filter by itself."""
    output = c.run(command, exit=0 if c.has(GROUP_TYPE_FILTER) else (0, 1))
    if output.code == 1:
        c.matches(output.text, r"needs? Kafka \d\.\d or later")
    return [group for group in IDLE_GROUPS | LIVE_GROUPS if group in output.out]


@row("groups describe", situations=BOTH_USERS_UP_AND_DOWN)
def describe_groups(c: Check) -> None:
    described = c.json("groups describe app-billing app-live")
    billing, live = one(described, group="app-billing", state="Empty"), one(described, group="app-live", state="Stable")
    c.equal(
        [(p["committed"], p["lag"]) for p in billing["offsets"]],
        list(zip(BILLING_OFFSETS, billing_lags(c), strict=True)),
    )
    c.equal(pick(live["members"], "client_id", "assignment"), [("app-live", [["app-orders", 0], ["app-orders", 1]])])


@row("groups describe", situations=[Situation.LIMITED_USER])
def describe_foreign_group_is_denied(c: Check) -> None:
    c.run("groups describe other-audit", cluster_acl=True)


@row("lag", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def lag(c: Check) -> None:
    (billing,) = c.json("lag app-billing --sample 0s")
    c.equal([partition["lag"] for partition in billing["partitions"]], billing_lags(c))
    everyone = c.json("lag --sample 0s")
    for group, total in {"app-billing": sum(billing_lags(c)), "app-live": 9, "other-audit": 3}.items():
        c.equal([found["lag"] for found in everyone if found["group"] == group], [total] * len(c.visible([group])))
    c.run(f"lag app-billing --sample 0s --max {sum(billing_lags(c))}")
    c.run(f"lag app-billing --sample 0s --max {sum(billing_lags(c)) - 1}", exit=5)


@row("lag", situations=[Situation.LIMITED_USER])
def lag_limit_does_not_pass_without_acls(c: Check) -> None:
    c.run("lag --sample 0s --max 1", user=USER_WITHOUT_ACLS, exit=4)


@row("explain group")
def explain_group(c: Check) -> None:
    for group, state in {"app-billing": "Empty with 0 members", "app-live": "Stable with 1 member"}.items():
        explanation = c.json(f"explain group {group} --sample 0s")
        c.matches(one(explanation["observations"], kind="state")["text"], state)
        # The history is in __consumer_offsets.
        c.equal(explanation["rebalances"] is None, c.limited, "unknown rebalances:")


@row("groups reset-offsets", "groups undo-reset", access=Access.WRITE, situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def reset_offsets_to_datetime(c: Check) -> None:
    group, expected = c.new_group([1, 2, 3]), c.world.flight_offsets_at(NOON)
    reset = f"groups reset-offsets {group} --topic app-flights --to-datetime {NOON} --create"
    c.equal([move["new"] for move in c.json(reset, warns=True)["moves"]], expected)
    c.equal(c.oracle.committed(group, "app-flights"), [1, 2, 3], "offsets after the preview")
    c.run(f"{reset} --execute", warns=True)
    c.equal(c.oracle.committed(group, "app-flights"), expected)
    c.run(f"groups undo-reset {group} --execute", warns=c.limited)
    c.equal(c.oracle.committed(group, "app-flights"), [1, 2, 3])


@row("groups reset-offsets")
def reset_of_active_group_is_refused(c: Check) -> None:
    c.matches(c.run("groups reset-offsets app-live --all-topics --to-latest --execute", exit=1).err, "member")
    c.equal(c.oracle.committed("app-live", "app-orders"), LIVE_GROUPS["app-live"][1])


@row("groups clone", access=Access.WRITE)
def clone_group(c: Check) -> None:
    clone = c.new_name()
    c.run(f"groups clone app-billing {clone} --execute", warns=c.limited)
    c.equal(c.oracle.committed(clone, "app-flights"), BILLING_OFFSETS)


@row("groups declare", access=Access.EXCLUSIVE)
def declare_group(c: Check) -> None:
    group = c.new_group([1, 2, 3])
    command = f"groups declare {group} --job --limit 26h"
    if c.limited:
        c.holds("__logbus_groups" in c.run(command, exit=1).err, "an error that names the topic")
        return

    c.run(command)
    c.holds(any("93600000" in value for value in c.oracle.values("__logbus_groups")), "a record with the limit")
    c.oracle.delete_topics(["__logbus_groups"])
    c.eventually(lambda: "__logbus_groups" in c.oracle.topics(), False, "the topic with the declarations:")


@row("groups delete", access=Access.WRITE)
def delete_group(c: Check) -> None:
    group = c.new_group([1, 2, 3])
    c.run(f"groups delete {group} --yes", warns=c.limited or LOST_OFFSETS)
    c.holds(group not in c.oracle.groups(), "the group to be gone")


@row("groups delete-offsets", access=Access.WRITE)
def delete_group_offsets(c: Check) -> None:
    group = c.new_group([1, 2, 3])
    c.run(f"groups delete-offsets {group} --topic app-flights:1 --yes", warns=LOST_OFFSETS)
    c.equal(c.oracle.committed(group, "app-flights"), [1, 3])
