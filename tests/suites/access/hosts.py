"""Three hosts and their users, in namespaces that end with the test.

The server runs what is tested. The remote host is on the server's network. The inner host is reachable only from the
server, and has the cluster that a tunnel or a proxy leads to.
"""

import codecs
import os
import pickle
import socket
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from tests.harness import run
from tests.harness.isolated.namespaces import require_isolation

SERVER_ADDRESS, BASTION_ADDRESS = "192.0.2.1", "198.51.100.2"
OWNER_ID, NOBODY_ID = 1500, 65534
HOME = Path("/run/home")
# The files that the test writes for the owner, who keeps them private.
PRIVATE = Path("/run/private")
# What the owner's commands print.
OUTPUT = Path("/run/output")
LOGBUS, PREVIOUS_LOGBUS, BASTION_TOOLS = Path("/run/bin/logbus"), Path("/run/previous/logbus"), Path("/run/bastion")
TEMPORARY = (Path("/tmp"), Path("/var/tmp"), Path("/dev/shm"))
ENVIRONMENT = {
    "HOME": str(HOME),
    "USER": "owner",
    "PATH": f"{LOGBUS.parent}:{BASTION_TOOLS}/usr/bin:/usr/bin:/bin",
    "TERM": "xterm",
    "AWS_EC2_METADATA_DISABLED": "true",
}


class ActionError(Exception):
    pass


@dataclass(frozen=True)
class User:
    name: str
    host: str
    uid: int

    def call[**P, T](self, function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Calls a function in a process of this user on this host."""

        def action() -> T:
            self.become()
            return function(*args, **kwargs)

        return call_in_child(action)

    def become(self) -> None:
        with open(f"/run/netns/{self.host}") as namespace:
            os.setns(namespace, os.CLONE_NEWNET)
        os.setgroups([])
        os.setgid(self.uid)
        os.setuid(self.uid)

    def start(
        self, command: Sequence[str | Path], output: Path, variables: Mapping[str, str] = {}, **options: Any
    ) -> subprocess.Popen[bytes]:
        enter = ["nsenter", f"--net=/run/netns/{self.host}", f"--setuid={self.uid}", f"--setgid={self.uid}"]
        with output.open("ab") as file:
            streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file} | options
            return subprocess.Popen([*enter, *command], env={**ENVIRONMENT, **variables}, cwd=HOME, **streams)


OWNER = User("the owner", "server", OWNER_ID)
INNER_OWNER = User("the owner", "inner", OWNER_ID)
LOCAL_USER = User("another local user", "server", NOBODY_ID)
REMOTE_USER = User("a user on another host", "remote", NOBODY_ID)


def call_in_child[T](function: Callable[[], T]) -> T:
    """Calls a function in a forked process. The caller must have no threads, so Kafka clients run only in such a child."""
    with tempfile.TemporaryFile() as result:
        child = os.fork()
        if child == 0:
            try:
                pickle.dump((function(), None), result)
            except BaseException:  # noqa: BLE001 - the parent raises it
                pickle.dump((None, traceback.format_exc()), result)
            result.flush()
            sys.stdout.flush()
            os._exit(0)

        # The first process of a namespace inherits the orphans, such as the nodes of a local cluster.
        while os.waitpid(-1 if os.getpid() == 1 else child, 0)[0] != child:
            pass
        result.seek(0)
        value, error = pickle.load(result)

    if error:
        raise ActionError(error)
    return value


@contextmanager
def site(logbus: Path, previous: Path, bastion_tools: Path) -> Iterator[None]:
    require_isolation()
    os.umask(0o022)
    os.unshare(os.CLONE_NEWUTS)
    socket.sethostname("server")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run")

    # The users may have no access to the repository or to Python's modules, which sockets load on first use.
    codecs.lookup("idna")
    for source, target in ((logbus, LOGBUS), (previous, PREVIOUS_LOGBUS), (bastion_tools, BASTION_TOOLS)):
        target.parent.mkdir(exist_ok=True)
        if source.is_dir():
            target.mkdir()
        else:
            target.touch()
        run("mount", "--bind", source, target)

    create_users()
    create_network()
    for directory in TEMPORARY:
        run("mount", "-t", "tmpfs", "tmpfs", directory)
    try:
        yield
    finally:
        # The result of the isolated call goes to a file in one of them.
        run("umount", "--lazy", *TEMPORARY)


def create_users() -> None:
    for directory, mode in ((HOME, 0o755), (PRIVATE, 0o700), (OUTPUT, 0o700)):
        directory.mkdir(mode)
        os.chown(directory, OWNER_ID, OWNER_ID)

    users = [("root", 0, "/"), ("sshd", 999, "/run/sshd"), ("owner", OWNER_ID, HOME), ("nobody", NOBODY_ID, "/")]
    replace_file("/etc/passwd", "".join(f"{name}:*:{uid}:{uid}::{home}:/bin/sh\n" for name, uid, home in users))


def create_network() -> None:
    replace_file("/etc/hosts", f"127.0.0.1 localhost\n{SERVER_ADDRESS} server\n{BASTION_ADDRESS} bastion\n")
    for host in ("server", "remote", "inner"):
        run("ip", "netns", "add", host)
        run("ip", "-n", host, "link", "set", "lo", "up")

    for peer, near, far in (("remote", SERVER_ADDRESS, "192.0.2.2"), ("inner", "198.51.100.1", BASTION_ADDRESS)):
        run("ip", "-n", "server", "link", "add", peer, "type", "veth", "peer", "name", "server", "netns", peer)
        for host, link, address in (("server", peer, near), (peer, "server", far)):
            run("ip", "-n", host, "address", "add", f"{address}/24", "dev", link)
            run("ip", "-n", host, "link", "set", link, "up")


def replace_file(path: str, text: str) -> None:
    copy = Path("/run", Path(path).name)
    copy.write_text(text)
    run("mount", "--bind", copy, path)


def private_file(name: str, text: str) -> Path:
    path = PRIVATE / name
    path.write_text(text)
    os.chown(path, OWNER_ID, OWNER_ID)
    return path


def owners_directory(name: str) -> Path:
    """Creates a directory as `mkdir` or a container engine does."""
    path = HOME / name
    path.mkdir()
    os.chown(path, OWNER_ID, OWNER_ID)
    return path


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def listening_ports() -> list[int]:
    """Returns the TCP ports on which the owner's processes listen on the caller's host."""
    listen_state = "0A"
    tables = Path("/proc/net").glob("tcp*")
    rows = [line.split() for table in tables for line in table.read_text().splitlines()[1:]]
    own = [row[1] for row in rows if row[3] == listen_state and int(row[7]) == OWNER_ID]
    return sorted({int(address.split(":")[1], 16) for address in own})


def reachable(user: User, ports: Sequence[int]) -> list[Address]:
    """Returns the server's addresses that accept a connection from the user."""

    def accepts(address: Address) -> bool:
        try:
            socket.create_connection(address, timeout=30).close()
        except OSError:
            return False
        return True

    hosts = ["127.0.0.1", "::1", SERVER_ADDRESS] if user.host == "server" else [SERVER_ADDRESS]
    return user.call(lambda: [Address(host, port) for port in ports for host in hosts if accepts(Address(host, port))])
