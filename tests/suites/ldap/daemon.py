"""An admin daemon with LDAP sign-in, and the requests of its users."""

import base64
import http.client
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.harness.standalone import AdminDaemon, StandaloneBroker
from tests.suites.ldap.directory import PASSWORD_SUFFIX, password

TIMEOUT_S = 180


def basic(user: str, secret: str | None = None) -> dict[str, str]:
    credentials = f"{user}:{password(user) if secret is None else secret}"
    return {"Authorization": "Basic " + base64.b64encode(credentials.encode()).decode()}


class Daemon(AdminDaemon):
    """`access` is the section of the config file."""

    def __init__(self, broker: StandaloneBroker, home: Path, name: str, access: Mapping[str, Any]) -> None:
        config = home / f"{name}.yaml"
        config.write_text(json.dumps({"access": access}))
        super().__init__(broker.logbus, home, broker.address, "--config", str(config), name=name)

    def send(self, path: str, headers: Mapping[str, str], body: object = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT_S)
        if body is None:
            connection.request("GET", path, headers=dict(headers))
        else:
            connection.request("POST", path, json.dumps(body), {"Content-Type": "application/json", **headers})
        return connection.getresponse()

    def status(self, headers: Mapping[str, str]) -> int:
        """Returns the status of a request that needs the viewer role."""
        with self.send("/v3/clusters", headers) as response:
            return response.status

    def identity(self, headers: Mapping[str, str]) -> tuple[str | None, str | None]:
        """Returns the caller's name and role."""
        session = json.load(self.send("/api/session", headers))
        return session["user"], session["role"]

    def submit(self, user: str, secret: str | None = None) -> http.client.HTTPResponse:
        """Submits the console's form."""
        return self.send("/api/session", {}, {"username": user, "password": secret or password(user)})

    def sign_in(self, user: str, secret: str | None = None) -> dict[str, str]:
        """Returns the header with the cookie of a new session."""
        with self.submit(user, secret) as response:
            assert response.status == 200, response.read()
            return {"Cookie": response.headers["Set-Cookie"].split(";")[0]}

    def failures(self) -> list[str]:
        """Returns the log lines of failed LDAP sign-ins."""
        log = self.log_file.read_text()
        assert PASSWORD_SUFFIX not in log, f"the log has a password:\n{log}"
        return [line for line in log.splitlines() if "LDAP sign-in failed" in line]
