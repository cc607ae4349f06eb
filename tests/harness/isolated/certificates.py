"""Creates a CA, and one certificate for all nodes. The fixtures' certificates are valid only for loopback."""

from collections.abc import Sequence
from pathlib import Path

from ..commands import run

# The start is in the past, because a test may set a node's clock back.
VALIDITY = ("-startdate", "20200101000000Z", "-days", "3650")
CONFIG = """\
[ca]
default_ca = issuer
[issuer]
database = {home}/index
new_certs_dir = {home}
serial = {home}/serial
default_md = sha256
policy = policy
[policy]
commonName = supplied
[for_ca]
basicConstraints = critical,CA:true
keyUsage = keyCertSign
[for_client]
extendedKeyUsage = clientAuth
[for_node]
subjectAltName = {alt_names}
"""


class Certificates:
    def __init__(self, home: Path, alt_names: Sequence[str]) -> None:
        """`alt_names` have the form `DNS:NAME` or `IP:ADDRESS`."""
        self._home = home
        home.mkdir()
        (home / "index").touch()
        (home / "openssl.cnf").write_text(CONFIG.format(home=home, alt_names=",".join(alt_names)))

        self.ca = self._issue("ca", "for_ca", "-selfsign")
        self.key_store = self._key_store("node", "for_node", home / "key-store.pem")

    def client_key_store(self, name: str) -> Path:
        """Returns a PEM file with the key and the certificate of `CN=NAME`."""
        return self._key_store(name, "for_client", self._home / f"{name}-key-store.pem")

    def _key_store(self, name: str, extensions: str, store: Path) -> Path:
        certificate = self._issue(name, extensions, "-cert", self.ca)
        store.write_text((self._home / f"{name}.key").read_text() + certificate.read_text())
        return store

    def _issue(self, name: str, extensions: str, *issuer: str | Path) -> Path:
        key = self._home / f"{name}.key"
        request = self._home / f"{name}.csr"
        certificate = self._home / f"{name}.pem"
        run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", key)
        run("openssl", "req", "-new", "-key", key, "-subj", f"/CN={name}", "-out", request)

        sign = ["openssl", "ca", "-batch", "-notext", "-create_serial", "-config", f"{self._home}/openssl.cnf"]
        sign += ["-keyfile", f"{self._home}/ca.key", "-extensions", extensions, *VALIDITY]
        run(*sign, *issuer, "-in", request, "-out", certificate)
        return certificate
