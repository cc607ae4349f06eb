"""logbus servers that take their configuration from the command line."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Self

from . import wire
from .node import Server
from .processes import Processes, free_address


class Standalone(Server):
    """A command with its files in `home`/`name`. Entering it starts it, and leaving it kills it."""

    def __init__(self, name: str, home: str | Path) -> None:
        super().__init__(name, Path(home), Processes())
        self.command: list[str] = []

    def __enter__(self) -> Self:
        try:
            self.start()
            self.wait_until_ready()
        except BaseException:
            self._processes.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self._processes.close()

    def start(self) -> None:
        self._launch(self.command)


class StandaloneBroker(Standalone):
    """`logbus broker` on a directory that it formats itself.

    `listeners` are the security protocols of more listeners, whose addresses are in `addresses`. `admin` turns on the
    admin listener, at `admin_address`.
    """

    def __init__(
        self,
        logbus: str | Path,
        home: str | Path,
        configs: Mapping[str, str] | None = None,
        *,
        listeners: Sequence[str] = (),
        admin: bool = False,
        name: str = "broker",
    ) -> None:
        super().__init__(name, home)
        self.logbus = str(logbus)
        self.admin_address = free_address() if admin else ""
        self.addresses = {"PLAINTEXT": self.address} | {protocol: free_address() for protocol in listeners}
        all_listeners = ",".join(f"{protocol}://{address}" for protocol, address in self.addresses.items())
        self.command = [self.logbus, "broker", "--data-dir", str(self.data_dir)]
        self.command += ["--admin-listener", self.admin_address or "none"]
        self.command += [f"--override=listeners={all_listeners}"] if listeners else ["--listener", self.address]
        self.command += [f"--override={key}={value}" for key, value in (configs or {}).items()]

    def check_ready(self) -> None:
        with wire.connect(self.address, timeout=5) as connection:
            if not wire.metadata(connection, []).brokers:
                raise ConnectionError(f"{self.name} lists no broker")
        if self.admin_address:
            wire.connect(self.admin_address, timeout=5).close()


class AdminDaemon(Standalone):
    """`logbus admin` for the cluster at `bootstrap`. It serves HTTP at `address`."""

    def __init__(
        self, logbus: str | Path, home: str | Path, bootstrap: str, *options: str, name: str = "admin"
    ) -> None:
        super().__init__(name, home)
        self.command = [str(logbus), "admin", "-b", bootstrap, "--listen", self.address]
        self.command += ["--data-dir", str(self.data_dir), *options]
