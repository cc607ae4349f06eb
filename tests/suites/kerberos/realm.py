"""An MIT KDC on loopback whose tickets expire within seconds."""

import os
import socket
import subprocess
import sys
import time
from pathlib import Path

from tests.harness import ROOT, Processes, free_port

NAME = "LOGBUS.TEST"
TICKET_SECONDS = 24
SKEW_SECONDS = 8
# An expired ticket is accepted for as long as the allowed clock skew. This is more than twice that total.
LONGER_THAN_TWO_TICKETS = 2 * (TICKET_SECONDS + SKEW_SECONDS) + 6

PROGRAMS = ROOT / ".cache/kerberos"


def library_directory() -> Path:
    for plug_ins in PROGRAMS.glob("usr/lib/*/sasl2"):
        return plug_ins.parent
    sys.exit("the Kerberos programs are missing: run tests/suites/kerberos/setup")


def with_clock(offset: str) -> dict[str, str]:
    """Returns the variables that shift the wall clock of a process."""
    preload = library_directory() / "faketime/libfaketimeMT.so.1"
    return {"LD_PRELOAD": str(preload), "FAKETIME": offset, "FAKETIME_DONT_FAKE_MONOTONIC": "1"}


class Realm:
    def __init__(self, home: Path, processes: Processes) -> None:
        home.mkdir()
        self.home, self.port, self.log = home, free_port(udp=True), home / "kdc.log"
        self.config = self.write_config("krb5.conf")
        address = f"127.0.0.1:{self.port}"
        (home / "kdc.conf").write_text(
            f"[kdcdefaults]\nkdc_listen = {address}\nkdc_tcp_listen = {address}\n"
            f"[realms]\n{NAME} = {{\ndatabase_name = {home}/principals\nkey_stash_file = {home}/stash\n"
            "max_life = 1h\nmax_renewable_life = 1h\nsupported_enctypes = aes256-cts:normal\n}\n"
            f"[dbmodules]\ndb_module_dir = {library_directory()}/krb5/plugins/kdb\n"
            f"[logging]\nkdc = FILE:{self.log}\n"
        )
        self._environment = os.environ | {
            "KRB5_CONFIG": str(self.config),
            "KRB5_KDC_PROFILE": str(home / "kdc.conf"),
            "LD_LIBRARY_PATH": str(library_directory()),
        }
        self._run("sbin/kdb5_util", "create", "-s", "-P", "master")
        processes.start([str(PROGRAMS / "usr/sbin/krb5kdc"), "-n"], self.log, self._environment)
        self._wait_until_listening()
        # Clients run this as sasl.kerberos.kinit.cmd.
        self.kinit = home / "kinit"
        self.kinit.write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={library_directory()} exec {PROGRAMS}/usr/bin/kinit "$@"\n')
        self.kinit.chmod(0o755)

    def write_config(self, name: str, extra: str = "", kdc_port: int | None = None) -> Path:
        """Writes a krb5.conf with which no library queries DNS."""
        path = self.home / name
        path.write_text(
            f"[libdefaults]\ndefault_realm = {NAME}\nclockskew = {SKEW_SECONDS}\nudp_preference_limit = 1\n"
            "dns_lookup_kdc = false\ndns_lookup_realm = false\ndns_uri_lookup = false\n"
            f'dns_canonicalize_hostname = false\nrdns = false\nqualify_shortname = ""\n{extra}\n'
            f"[realms]\n{NAME} = {{\nkdc = 127.0.0.1:{kdc_port or self.port}\n}}\n"
        )
        return path

    def environment(self) -> dict[str, str]:
        """Returns the variables with which logbus, Java and kcat use this realm, and no files of the user."""
        return {
            "KRB5_CONFIG": str(self.config),
            "KRB5CCNAME": f"FILE:{self.home}/default.cache",
            "KRB5RCACHEDIR": str(self.home),
            "JAVA_TOOL_OPTIONS": f"-Djava.security.krb5.conf={self.config}",
            "SASL_PATH": str(library_directory() / "sasl2"),
        }

    def add(self, principal: str, ticket_seconds: int = TICKET_SECONDS) -> None:
        self._admin(f'addprinc -randkey +requires_preauth -maxlife "{ticket_seconds} seconds" {principal}')
        self.export(principal)

    def change_key(self, principal: str) -> None:
        """Gives a principal a new key, which its keytab does not have until `export`."""
        self._admin(f"cpw -randkey {principal}")

    def export(self, principal: str) -> None:
        new = self.home / "new.keytab"
        self._admin(f"ktadd -norandkey -k {new} {principal}")
        new.replace(self.keytab(principal))

    def keytab(self, principal: str) -> Path:
        return self.home / f"{principal.replace('/', '_')}.keytab"

    def keytab_options(self, principal: str) -> str:
        return f'useKeyTab=true storeKey=true keyTab="{self.keytab(principal)}" principal="{principal}@{NAME}"'

    def get_ticket(self, principal: str, cache: str, *options: str) -> None:
        self._run("bin/kinit", "-c", cache, *options, "-k", "-t", str(self.keytab(principal)), principal)

    def logins(self, principal: str) -> int:
        """Returns how many ticket-granting tickets the KDC has issued to a principal."""
        lines = self.log.read_text().splitlines()
        return sum("AS_REQ" in line and "ISSUE" in line and f" {principal}@{NAME} for" in line for line in lines)

    def _admin(self, query: str) -> None:
        self._run("sbin/kadmin.local", "-p", "setup", "-q", query)

    def _run(self, program: str, *args: str) -> None:
        command = [str(PROGRAMS / "usr" / program), *args]
        done = subprocess.run(command, env=self._environment, capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 0, f"{program} {args}: {done.stdout}{done.stderr}"

    def _wait_until_listening(self) -> None:
        deadline = time.monotonic() + 60
        while True:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port)) == 0:
                    return
            assert time.monotonic() < deadline, f"the KDC does not listen:\n{self.log.read_text()}"
            time.sleep(0.1)
