"""ACLs, SCRAM users and delegation tokens."""

from ..check import Check, one, pick
from ..features import TOKEN_OWNER
from ..table import Access, Situation, row
from ..world import CAROL, CAROL_ITERATIONS, LIMITED_USER, PREFIX


def user_with_acl(c: Check) -> str:
    """Returns a new user who may read app-flights."""
    user = c.new_name()
    c.oracle.allow(user, "TOPIC", "app-flights", "READ")
    c.wait_for_brokers()
    c.eventually(lambda: c.oracle.acls(user), [("app-flights", "READ")])
    return user


def user_with_password(c: Check) -> str:
    user = c.new_name()
    c.oracle.set_scram(user, 4096)
    c.wait_for_brokers()
    c.equal(c.oracle.scram_iterations(user), [4096])
    return user


@row("acls list")
def list_acls(c: Check) -> None:
    acls = c.json(f"acls list --principal User:{LIMITED_USER}", cluster_acl=True)
    c.equal(pick(acls, "resource_name", "pattern_type", "operation"), [(PREFIX, "PREFIXED", "ALL")] * 3)


@row("acls explain")
def explain_acls(c: Check) -> None:
    explain = f"acls explain --principal User:{LIMITED_USER} --operation read --topic"
    c.equal(c.json(f"{explain} app-flights", cluster_acl=True)["entry"]["resource_name"], PREFIX)
    c.equal(c.json(f"{explain} other-ledger", exit=5)["allowed"], False)


@row("acls add", access=Access.WRITE)
def add_acl(c: Check) -> None:
    user = c.new_name()
    c.run(f"acls add --topic app-flights --allow User:{user} --operation read", cluster_acl=True)
    c.eventually(lambda: c.oracle.acls(user), [("app-flights", "READ")])


@row("acls remove", access=Access.WRITE)
def remove_acl(c: Check) -> None:
    user = user_with_acl(c)
    c.run(f"acls remove --topic app-flights --principal User:{user} --yes", cluster_acl=True)
    c.eventually(lambda: c.oracle.acls(user), [])


@row("users list", smoke=True)
def list_users(c: Check) -> None:
    carol = one(c.json("users list", cluster_acl=True), user=CAROL)
    c.equal(pick(carol["credentials"], "mechanism", "iterations"), [("SCRAM-SHA-512", CAROL_ITERATIONS)])


@row("users set-scram", access=Access.WRITE)
def set_scram(c: Check) -> None:
    user = c.new_name()
    c.run(f"users set-scram {user} --iterations 4500", stdin="secret", cluster_acl=True)
    c.eventually(lambda: c.oracle.scram_iterations(user), [4500])


@row("users delete-scram", access=Access.WRITE)
def delete_scram(c: Check) -> None:
    user = user_with_password(c)
    c.run(f"users delete-scram {user} --execute", cluster_acl=True, warns="there is no undo")
    c.eventually(lambda: c.oracle.scram_iterations(user), [])


@row("tokens create", "tokens list", "tokens renew", "tokens expire", access=Access.WRITE)
def token_life_cycle(c: Check) -> None:
    (token,) = c.json("tokens create --renewer User:renewer")
    c.equal((token["owner"], token["renewers"]), (f"User:{c.user}", ["User:renewer"]))

    def expiry_times() -> list[int]:
        return [found["expires_ms"] for found in c.json("tokens list") if found["token_id"] == token["token_id"]]

    c.wait_for_brokers()
    c.eventually(expiry_times, [token["expires_ms"]])
    c.run(f"tokens renew {token['hmac']} --for 1h")
    c.eventually(lambda: [(ms - token["issued_ms"]) // 3_600_000 for ms in expiry_times()], [1], "lifetime in hours")
    c.run(f"tokens expire {token['hmac']} --execute")
    c.eventually(expiry_times, [])


@row("tokens create", access=Access.WRITE, situations=[Situation.SUPER_USER, Situation.LIMITED_USER])
def create_token_for_another_user(c: Check) -> None:
    (token,) = c.json("tokens create --owner User:team", needs=TOKEN_OWNER, cluster_acl=True)
    c.equal(token["owner"], "User:team")
