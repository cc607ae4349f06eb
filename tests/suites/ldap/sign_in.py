"""Signs in to `logbus admin` with the users of an OpenLDAP server."""

import argparse
import json
import signal
import subprocess
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

from tests.harness.commands import isolate
from tests.harness.standalone import StandaloneBroker
from tests.harness.waits import wait_until
from tests.suites.ldap.daemon import Daemon, basic
from tests.suites.ldap.directory import (
    GROUPS,
    HOTP_CODES,
    MANY_GROUPS,
    ODD_NAME,
    PASSWORD_SUFFIX,
    PEOPLE,
    SERVICE_ACCOUNT,
    Directory,
    create_ca,
    group_dn,
    password,
    user_dn,
)

# The bcrypt hash of "from-the-file".
FILE_HASH = "$2b$04$/trxu9DJW7FMsWWopFlN7uyI45CAyuII/Dri5G1xZ3Z6u8AO30fba"
GROUP_GRANTS = {
    "CN=SRE, OU=Groups, DC=example, DC=org": {"role": "admin"},
    group_dn("operators"): {"role": "operator"},
    group_dn("posix"): {"role": "viewer"},
}
EVERYONE = {"default": {"role": "viewer"}}


class Scene:
    """A directory and a broker, which the tests share."""

    def __init__(self, home: Path, broker: StandaloneBroker, directory: Directory) -> None:
        self.home = home
        self.broker = broker
        self.directory = directory
        self._daemons = 0

    def daemon(self, access: Mapping[str, Any] | None = None, **settings: object) -> Daemon:
        """Returns a daemon that uses LDAPS. `settings` change `access.ldap`, and `None` removes a key."""
        defaults = {
            "url": self.directory.ldaps_url,
            "ca_file": "ca.pem",
            "bind_dn": SERVICE_ACCOUNT,
            "bind_password": {"file": "service-password"},
            "user_base": PEOPLE,
            "group_base": GROUPS,
            "timeout": "60s",
        }
        ldap = {key: value for key, value in (defaults | settings).items() if value is not None}
        section = {"ldap": ldap, "groups": GROUP_GRANTS, **(access or {})}
        self._daemons += 1
        return Daemon(self.broker, self.home, f"admin-{self._daemons}", section)


def check_refused(daemon: Daemon, headers: Mapping[str, str], status: int, *logged: str) -> None:
    """Checks the status of a request, and that it logs one line with these texts."""
    known = len(daemon.failures())
    actual = daemon.status(headers)
    assert actual == status, f"expected {status}, got {actual}:\n{daemon.log_tail()}"

    wait_until("the failure is logged", lambda: len(daemon.failures()) > known)
    [line] = daemon.failures()[known:]
    assert all(text in line for text in logged), f"expected {logged} in: {line}"
    print(f"    {status}: {line[line.index('LDAP') :]}")


def wait_for_end(stream: HTTPResponse) -> None:
    wait_until("the stream ends", lambda: not stream.read1())


def the_form_and_basic_work_over_ldaps_with_one_bind_each(scene: Scene) -> None:
    with scene.daemon() as daemon:
        known = scene.directory.bind_count("ann")
        assert daemon.identity(daemon.sign_in("ann")) == ("ann", "admin")
        assert [daemon.status(basic("ann")) for _ in range(3)] == [200] * 3
        assert scene.directory.bind_count("ann") == known + 2

        check_refused(daemon, basic("ann", password("bob")), 401, "at user bind", user_dn("ann"), "invalidCredentials")
        check_refused(daemon, basic(password("ann"), "ann"), 401, "at user search", "no entry")


def start_tls_encrypts_the_binds(scene: Scene) -> None:
    with scene.daemon(url=scene.directory.url, start_tls=True) as daemon:
        start = len(scene.directory.log_file.read_text())
        assert daemon.identity(basic("ann")) == ("ann", "admin")
        log = scene.directory.log_file.read_text()[start:]
        assert log.index("TLS established") < log.index(" BIND "), log


def no_password_is_sent_if_tls_fails(scene: Scene) -> None:
    create_ca(scene.home, "other-ca")
    known = len(scene.directory.binds())
    failing: list[dict[str, Any]] = [
        {"ca_file": "other-ca.pem"},
        {"ca_file": None},
        {"ca_file": "other-ca.pem", "url": scene.directory.url, "start_tls": True},
        {"url": scene.directory.ldaps_url.replace("127.0.0.1", "localhost")},
    ]
    for settings in failing:
        with scene.daemon(None, **settings) as daemon:
            check_refused(daemon, basic("ann"), 503, "at connect", "TLS handshake failed")
    assert len(scene.directory.binds()) == known

    with Directory(scene.home, None, "without-tls") as plain, scene.daemon(url=plain.url, start_tls=True) as daemon:
        check_refused(daemon, basic("ann"), 503, "at connect", "unsupported extended operation")
        assert plain.binds() == []


def nested_groups_count_up_to_the_depth(scene: Scene) -> None:
    with scene.daemon(group_depth=20) as daemon:
        assert daemon.identity(basic("bob")) == ("bob", "operator")
    with scene.daemon(group_depth=3) as daemon:
        assert daemon.identity(basic("bob")) == ("bob", "operator")
    with scene.daemon(group_depth=2) as daemon:
        check_refused(daemon, basic("bob"), 403, "at role mapping", group_dn("platform"))


def a_group_with_the_same_cn_in_another_unit_grants_nothing(scene: Scene) -> None:
    with scene.daemon() as daemon:
        check_refused(daemon, basic("eve"), 403, "at role mapping", "cn=sre,ou=guests")


def empty_and_oversized_credentials_never_reach_the_directory(scene: Scene) -> None:
    with scene.daemon() as daemon:
        known = len(scene.directory.binds())
        check_refused(daemon, basic("ann", ""), 401, "at input validation", "empty")
        check_refused(daemon, basic("a" * 1025, "x"), 401, "at input validation", "too long")
        check_refused(daemon, basic("ann", "x" * 1025), 401, "at input validation", "too long")
        check_refused(daemon, basic("ann\0", password("ann")), 401, "at input validation", "NUL")
        assert daemon.send("/api/session", {}, {"username": "ann", "password": ""}).status == 401
        assert len(scene.directory.binds()) == known


def filter_characters_in_names_and_dns_are_text(scene: Scene) -> None:
    with scene.daemon() as daemon:
        assert daemon.identity(basic(ODD_NAME)) == (ODD_NAME, "operator")
        for name in ["an*", "ann)(uid=ann", r"\61nn"]:
            check_refused(daemon, basic(name, password("ann")), 401, "at user search", "no entry")


def an_ambiguous_name_is_refused(scene: Scene) -> None:
    with scene.daemon() as daemon:
        check_refused(daemon, basic("twin"), 401, "at user search", "more than one entry", user_dn("twin two"))
        check_refused(daemon, basic("alias"), 401, "at user search", "exactly one readable value of uid")


def the_directory_spells_the_name(scene: Scene) -> None:
    access = {"users": {"dan": {"role": "viewer"}}, "default": {"role": "admin"}, "groups": {}}
    user_filter = "(&(objectClass=person)(|(uid={user})(mail={user})))"
    with scene.daemon(access, user_filter=user_filter, group_base=None) as daemon:
        for name in ["dan", "DAN", " Dan ", "dan@example.org"]:
            assert daemon.identity(basic(name, password("dan"))) == ("dan", "viewer"), name


def posix_groups_work_without_tls_on_loopback(scene: Scene) -> None:
    with scene.daemon(url=scene.directory.url, ca_file=None, group_filter="(memberUid={user})") as daemon:
        assert daemon.identity(basic("DAN", password("dan"))) == ("dan", "viewer")


def the_password_file_owns_its_names(scene: Scene) -> None:
    (scene.home / "users").write_text(f"prometheus:{FILE_HASH}\n")
    with scene.daemon({"password_file": "users", "users": {"prometheus": {"role": "viewer"}}}) as daemon:
        known = len(scene.directory.binds())
        assert daemon.status(basic("prometheus", "from-the-file")) == 200
        assert daemon.status(basic("prometheus")) == 401
        assert len(scene.directory.binds()) == known

        check_refused(daemon, basic("Prometheus", password("prometheus")), 401, "password file")
        assert daemon.status(basic("ann")) == 200


def a_misconfigured_search_is_not_a_wrong_password(scene: Scene) -> None:
    secret = scene.home / "rotated"
    secret.write_text(password("outdated"))
    with scene.daemon(bind_password={"file": secret.name}) as daemon:
        check_refused(daemon, basic("ann"), 503, "at service account bind", "invalidCredentials")
        secret.write_text(password("logbus"))
        assert daemon.status(basic("ann")) == 200

    with scene.daemon(user_base=f"ou=missing,{PEOPLE}") as daemon:
        check_refused(daemon, basic("ann"), 503, "at user search", "noSuchObject")
    with scene.daemon({"groups": {}, **EVERYONE}, group_base=f"ou=missing,{GROUPS}") as daemon:
        check_refused(daemon, basic("ann"), 503, "at group search", "noSuchObject")


def a_directory_that_hangs_times_out(scene: Scene) -> None:
    with Directory(scene.home, None, "frozen") as frozen:
        frozen.send_signal(signal.SIGSTOP)
        with scene.daemon(url=frozen.url, ca_file=None, timeout="1s") as daemon:
            check_refused(daemon, basic("ann"), 503, "no response within 1s")


def a_session_is_suspended_while_the_directory_is_down(scene: Scene) -> None:
    with scene.daemon() as daemon:
        session = daemon.sign_in("ann")
        scene.directory.stop()
        check_refused(daemon, basic("bob"), 503, "at connect", "refused")
        wait_until("the session is checked again", lambda: daemon.status(session) == 503)

        scene.directory.start()
        scene.directory.wait_until_ready()
        assert daemon.status(session) == 200


def sessions_and_streams_end_with_the_access(scene: Scene) -> None:
    with scene.daemon() as daemon:
        sessions = {user: daemon.sign_in(user) for user in ["leaver", "mover"]}

        def clusters() -> Any:
            return json.load(daemon.send("/v3/clusters", basic("ann"))).get("data")

        wait_until("the daemon has reached the cluster", clusters)
        events = f"/v3/clusters/{clusters()[0]['cluster_id']}/events"
        streams = [daemon.send(events, headers) for headers in [*sessions.values(), basic("leaver")]]
        assert [stream.status for stream in streams] == [200, 200, 200]

        scene.directory.modify(f"dn: {user_dn('leaver')}\nchangetype: delete\n")
        scene.directory.modify(
            f"dn: {group_dn('sre')}\nchangetype: modify\ndelete: member\nmember: {user_dn('mover')}\n"
        )
        for stream in streams:
            wait_for_end(stream)

        assert daemon.status(sessions["leaver"]) == 401
        assert daemon.status(basic("leaver")) == 401
        assert daemon.identity(sessions["mover"]) == ("mover", "operator")


def a_user_has_no_role_until_one_is_granted(scene: Scene) -> None:
    with scene.daemon() as daemon:
        check_refused(daemon, basic("dan"), 403, "user dan has no role", "access.groups")
        assert '`"dan": {role: viewer}`' in json.load(daemon.submit("dan"))["message"]


def sessions_never_bind_again(scene: Scene) -> None:
    with scene.daemon(EVERYONE) as daemon:
        one_time = password("otp") + HOTP_CODES[1]
        lasting = [daemon.sign_in("otp", one_time), daemon.sign_in("expired")]
        ending = [daemon.sign_in(user) for user in ["locked", "changer", "changer", "changer"]]

        for user, attribute, value in [
            ("locked", "pwdAccountLockedTime", "000001010000Z"),
            ("changer", "userPassword", password("changed")),
        ]:
            change = f"replace: {attribute}\n{attribute}: {value}\n-\nreplace: pwdReset\npwdReset: FALSE\n"
            scene.directory.modify(f"dn: {user_dn(user)}\nchangetype: modify\n{change}")
        wait_until("the sessions end", lambda: all(daemon.status(session) == 401 for session in ending))

        # These sessions are older, so they are due for a check too.
        assert [daemon.status(session) for session in lasting] == [200, 200]
        binds = [scene.directory.bind_count(user) for user in ["otp", "expired", "locked", "changer"]]
        assert binds == [1, 1, 1, 3], binds
        daemon.sign_in("changer", password("changed"))

        check_refused(daemon, basic("otp", one_time), 401, "at user bind", "invalidCredentials")
        assert daemon.submit("otp", one_time).status == 401
        daemon.sign_in("otp", password("otp") + HOTP_CODES[2])


def a_script_with_a_wrong_password_does_not_lock_the_account(scene: Scene) -> None:
    with scene.daemon(EVERYONE) as daemon, ThreadPoolExecutor(8) as pool:
        outdated = basic("scripted", password("outdated"))
        assert set(pool.map(daemon.status, [outdated] * 32)) == {401}
        assert daemon.submit("scripted", password("outdated")).status == 401

        assert scene.directory.bind_count("scripted") == 1
        assert daemon.status(basic("scripted")) == 200


def a_temporary_password_must_be_changed_first(scene: Scene) -> None:
    with scene.daemon(EVERYONE) as daemon:
        check_refused(daemon, basic("temporary"), 401, "at user bind", "was reset")
        assert "change it in the directory" in json.load(daemon.submit("temporary"))["message"]


def groups_are_paged_up_to_the_limit_of_the_server(scene: Scene) -> None:
    access = {"groups": {group_dn(f"many-{MANY_GROUPS - 1}"): {"role": "operator"}}}
    with scene.daemon(access) as daemon:
        check_refused(daemon, basic("joiner"), 503, "at group search", "at most 500 entries", "size.prtotal")

    paging = Directory(scene.home, None, "paging", size_limit="size=500 size.prtotal=unlimited")
    with paging, scene.daemon(access, url=paging.url, ca_file=None) as daemon:
        assert daemon.identity(basic("joiner")) == ("joiner", "operator")


def the_next_server_takes_over_only_from_one_that_does_not_respond(scene: Scene) -> None:
    with Directory(scene.home, None, "first") as first, Directory(scene.home, None, "second") as second:
        with scene.daemon(url=[first.url, second.url], ca_file=None) as daemon:
            assert daemon.status(basic("ann", password("outdated"))) == 401
            assert second.binds() == []

            first.stop()
            assert daemon.identity(daemon.sign_in("ann")) == ("ann", "admin")
            assert daemon.status(basic("ann", password("outdated"))) == 401
            assert second.bind_count("ann") == 1

        first.start()
        first.wait_until_ready()
        first.send_signal(signal.SIGSTOP)
        with scene.daemon(url=[first.url, second.url], ca_file=None, timeout="5s") as daemon:
            assert daemon.identity(basic("bob")) == ("bob", "operator")


def mistakes_in_the_config_stop_the_daemon(scene: Scene) -> None:
    for daemon, expected in [
        (scene.daemon({"groups": {"sre": {"role": "admin"}}}), "full DN"),
        (scene.daemon({"groups": {}}), "no user can sign in"),
        (scene.daemon(url=[]), "at least one server"),
        (scene.daemon({"kafka": {}}), "cannot be combined with Kafka credentials"),
        (scene.daemon(ca_file="missing.pem"), "access.ldap.ca_file"),
        (scene.daemon(bind_password={"file": "missing"}), "access.ldap.bind_password: cannot read"),
        (scene.daemon(bind_password=None), "bind_password"),
        (scene.daemon(user_filter="(uid={0})"), "must contain {user}"),
        (scene.daemon(timeout="soon"), "access.ldap.timeout"),
        (scene.daemon(starttls=True), "did you mean start_tls?"),
    ]:
        done = subprocess.run(daemon.command, capture_output=True, text=True, timeout=180, check=False)
        assert done.returncode != 0, done
        assert expected in done.stderr, done
        assert PASSWORD_SUFFIX not in done.stderr, done
        print(f"    {done.stderr.splitlines()[0]}")


TESTS = [
    the_form_and_basic_work_over_ldaps_with_one_bind_each,
    start_tls_encrypts_the_binds,
    no_password_is_sent_if_tls_fails,
    nested_groups_count_up_to_the_depth,
    a_group_with_the_same_cn_in_another_unit_grants_nothing,
    empty_and_oversized_credentials_never_reach_the_directory,
    filter_characters_in_names_and_dns_are_text,
    an_ambiguous_name_is_refused,
    the_directory_spells_the_name,
    posix_groups_work_without_tls_on_loopback,
    the_password_file_owns_its_names,
    a_misconfigured_search_is_not_a_wrong_password,
    mistakes_in_the_config_stop_the_daemon,
    a_directory_that_hangs_times_out,
    a_session_is_suspended_while_the_directory_is_down,
    sessions_and_streams_end_with_the_access,
    a_user_has_no_role_until_one_is_granted,
    sessions_never_bind_again,
    a_script_with_a_wrong_password_does_not_lock_the_account,
    a_temporary_password_must_be_changed_first,
    groups_are_paged_up_to_the_limit_of_the_server,
    the_next_server_takes_over_only_from_one_that_does_not_respond,
]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, help="the binary under test")
    logbus = parser.parse_args().logbus

    with tempfile.TemporaryDirectory(prefix="logbus-ldap-") as temporary:
        home = Path(temporary)
        isolate(home)
        (home / "service-password").write_text(password("logbus") + "\n")

        with StandaloneBroker(logbus, home) as broker, Directory(home, create_ca(home, "ca")) as directory:
            scene = Scene(home, broker, directory)
            for test in TESTS:
                print(test.__name__.replace("_", " "), flush=True)
                test(scene)
    print(f"{len(TESTS)} tests passed")


if __name__ == "__main__":
    main()
