"""An OpenLDAP server on loopback, with a private CA and the users and groups of the tests."""

from pathlib import Path

from tests.harness.commands import run
from tests.harness.paths import CACHE
from tests.harness.processes import free_port
from tests.harness.standalone import Standalone

INSTALLATION = CACHE / "ldap"
SUFFIX = "dc=example,dc=org"
PEOPLE = f"ou=people,{SUFFIX}"
GROUPS = f"ou=groups,{SUFFIX}"
SERVICE_ACCOUNT = f"cn=logbus,{SUFFIX}"
MANAGER = f"cn=manager,{SUFFIX}"
# Every password ends with this, so that one search finds any of them in a log.
PASSWORD_SUFFIX = "-s3cret"
# A name and a DN with characters that have a meaning in a filter.
ODD_NAME = "lee (ops)*"
ODD_DN = rf"cn=Lee\, Kim (ops)*,{PEOPLE}"
# The first one-time passwords for this key (RFC 4226, appendix D).
HOTP_KEY = "12345678901234567890"
HOTP_CODES = ["755224", "287082", "359152"]
# More groups than OpenLDAP returns by default.
MANY_GROUPS = 521


def password(user: str) -> str:
    return user + PASSWORD_SUFFIX


def user_dn(user: str) -> str:
    return f"cn={user},{PEOPLE}"


def group_dn(group: str) -> str:
    return f"cn={group},{GROUPS}"


def _person(user: str, dn: str = "") -> str:
    return (
        f"dn: {dn or user_dn(user)}\nobjectClass: inetOrgPerson\nsn: Test\nuid: {user}\n"
        f"mail: {user[:3]}@example.org\nuserPassword: {password(user)}\n"
    )


def _group(dn: str, *members: str) -> str:
    return f"dn: {dn}\nobjectClass: groupOfNames\n" + "".join(f"member: {member}\n" for member in members)


def _policy(name: str, *rules: str) -> str:
    lines = [f"dn: cn={name},{SUFFIX}", "objectClass: device", "objectClass: pwdPolicy", "pwdAttribute: userPassword"]
    return "\n".join([*lines, *rules]) + "\n"


def _person_with_policy(user: str, policy: str) -> str:
    return _person(user) + f"pwdPolicySubentry: cn={policy},{SUFFIX}\npwdChangedTime: 20200101000000Z\n"


def _policy_entries() -> list[str]:
    """Returns the users whose binds a password policy or a one-time password restricts."""
    token = f"cn=token,{SUFFIX}"
    return [
        _policy("strict", "pwdLockout: TRUE", "pwdMaxFailure: 3", "pwdMustChange: TRUE"),
        _policy("expiring", "pwdMaxAge: 60", "pwdGraceAuthNLimit: 3"),
        *(_person_with_policy(user, "strict") for user in ["changer", "scripted", "locked"]),
        _person_with_policy("temporary", "strict") + "pwdReset: TRUE\n",
        _person_with_policy("expired", "expiring"),
        (
            f"dn: {token}\nobjectClass: device\nobjectClass: oathHOTPToken\nobjectClass: oathHOTPParams\n"
            f"oathHOTPParams: {token}\noathSecret: {HOTP_KEY}\noathHOTPCounter: 0\noathHOTPLookAhead: 0\n"
            "oathOTPLength: 6\noathHMACAlgorithm: 1.2.840.113549.2.7\n"
        ),
        _person("otp").replace("sn:", "objectClass: oathHOTPUser\nsn:") + f"oathHOTPToken: {token}\n",
    ]


def _entries() -> list[str]:
    units = [PEOPLE, GROUPS, f"ou=guests,{GROUPS}"]
    users = ["ann", "bob", "eve", "dan", "leaver", "mover", "prometheus", "joiner"]
    return [
        f"dn: {SUFFIX}\nobjectClass: dcObject\nobjectClass: organization\no: Example\n",
        f"dn: {SERVICE_ACCOUNT}\nobjectClass: person\nsn: Service\nuserPassword: {password('logbus')}\n",
        *(f"dn: {unit}\nobjectClass: organizationalUnit\n" for unit in units),
        *(_person(user) for user in users),
        _person(ODD_NAME, ODD_DN),
        _person("twin", user_dn("twin one")),
        _person("twin", user_dn("twin two")),
        _person("alias") + "uid: other\n",
        _group(group_dn("sre"), user_dn("ann"), user_dn("leaver"), user_dn("mover")),
        _group(f"cn=sre,ou=guests,{GROUPS}", user_dn("eve")),
        # bob is in operators at the third level, and operators is in a cycle.
        _group(group_dn("team (a)"), user_dn("bob"), ODD_DN, group_dn("operators")),
        _group(group_dn("platform"), group_dn("team (a)")),
        _group(group_dn("operators"), group_dn("platform"), user_dn("mover")),
        f"dn: {group_dn('posix')}\nobjectClass: posixGroup\ngidNumber: 1\nmemberUid: dan\n",
        *(_group(group_dn(f"many-{number}"), user_dn("joiner")) for number in range(MANY_GROUPS)),
        *_policy_entries(),
    ]


def create_ca(home: Path, name: str) -> Path:
    """Returns the certificate of a new CA. Its key is beside it."""
    certificate = home / f"{name}.pem"
    _create_certificate(certificate, name)
    return certificate


def _create_certificate(path: Path, name: str, *options: str | Path) -> None:
    files = ["-keyout", str(path.with_suffix(".key")), "-out", str(path)]
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", f"/CN={name}", *files, *options)


def _tool(path: str) -> list[str]:
    libraries = ":".join(str(each) for each in (INSTALLATION / "usr/lib").iterdir())
    return ["env", f"LD_LIBRARY_PATH={libraries}", str(INSTALLATION / path)]


class Directory(Standalone):
    """Serves `url`. With a CA, it also offers StartTLS there, and serves `ldaps_url`."""

    def __init__(self, home: Path, ca: Path | None, name: str = "slapd", size_limit: str = "500") -> None:
        super().__init__(name, home)
        self.url = f"ldap://{self.address}"
        self.ldaps_url = f"ldaps://127.0.0.1:{free_port()}"

        config = self.home / "slapd.conf"
        config.write_text(self._config(ca, size_limit))
        self.data_dir.mkdir()
        run(*_tool("usr/sbin/slapd"), "-T", "add", "-f", config, stdin="\n".join(_entries()))

        urls = f"{self.url} {self.ldaps_url}" if ca else self.url
        self.command = [*_tool("usr/sbin/slapd"), "-f", str(config), "-h", urls, "-d", "stats"]

    def modify(self, ldif: str) -> None:
        run(*_tool("usr/bin/ldapmodify"), "-x", "-H", self.url, "-D", MANAGER, "-w", password("manager"), stdin=ldif)

    def binds(self) -> list[str]:
        """Returns the log line of each bind request so far."""
        return [line for line in self.log_file.read_text().splitlines() if " BIND " in line and "method=" in line]

    def bind_count(self, user: str) -> int:
        return sum(user_dn(user) in line for line in self.binds())

    def _config(self, ca: Path | None, size_limit: str) -> str:
        schemas = ["core", "cosine", "inetorgperson", "nis"]
        lines = [f"include {INSTALLATION}/etc/ldap/schema/{schema}.schema" for schema in schemas]
        lines += [f"modulepath {INSTALLATION}/usr/lib/ldap", "moduleload back_mdb.so"]
        lines += ["moduleload ppolicy.so", "moduleload otp.so", f"sizelimit {size_limit}"]
        # Like Active Directory, accept a bind with a DN and an empty password.
        lines += ["allow bind_anon_dn"]

        if ca:
            certificate = self.home / "server.pem"
            issuer = ["-CA", str(ca), "-CAkey", str(ca.with_suffix(".key"))]
            extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
            _create_certificate(certificate, "directory", *issuer, *extensions)
            lines += [f"TLSCertificateFile {certificate}", f"TLSCertificateKeyFile {certificate.with_suffix('.key')}"]

        lines += ["database mdb", f"suffix {SUFFIX}", f"directory {self.data_dir}", "dbnosync"]
        lines += [f"rootdn {MANAGER}", f"rootpw {password('manager')}"]
        lines += [f"access to * by dn.exact={SERVICE_ACCOUNT} read by anonymous auth"]
        lines += ["overlay ppolicy", "overlay otp"]
        return "\n".join(lines) + "\n"
