"""Runs code in new network, mount and process namespaces. Everything in them ends when that code returns."""

import os
import pickle
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from ..errors import LaunchError
from ..paths import ROOT

NAMESPACES = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]
DIE_WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]


class IsolatedError(Exception):
    """A function has failed in its namespaces. Its traceback is on stderr."""


def can_isolate() -> bool:
    return subprocess.run([*NAMESPACES, "true"], capture_output=True, check=False).returncode == 0


def require_isolation() -> None:
    """Keeps a test from changing the network or the resolver of the machine itself."""
    routes = Path("/proc/net/route").read_text().splitlines()[1:]
    has_default_route = any(route.split()[1] == "00000000" for route in routes)
    if os.getpid() != 1 or has_default_route:
        raise LaunchError("this must run in namespaces of its own: use `call_isolated`")


def call_isolated[**P, T](function: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls a function in a new process. The call and its result are pickled, so it cannot be in `__main__`.

    The namespaces have no route to a package registry, so fetch any jars first.
    """
    if not can_isolate():
        raise SystemExit("namespaces are not allowed here: run it as root")

    with tempfile.TemporaryDirectory(prefix="logbus-call-") as directory:
        Path(directory, "call").write_bytes(pickle.dumps((function, args, kwargs)))
        command = [*DIE_WITH_PARENT, *NAMESPACES, sys.executable, "-m", __name__, directory]
        code = subprocess.call(command, env={**os.environ, "PYTHONPATH": str(ROOT)})
        if code != 0:
            raise IsolatedError(f"{function.__name__} exited with {code}")
        result: T = pickle.loads(Path(directory, "result").read_bytes())
        return result


def _serve_call(directory: Path) -> None:
    function, args, kwargs = pickle.loads((directory / "call").read_bytes())
    (directory / "result").write_bytes(pickle.dumps(function(*args, **kwargs)))


if __name__ == "__main__":
    try:
        _serve_call(Path(sys.argv[1]))
    except KeyboardInterrupt:
        sys.exit(130)
