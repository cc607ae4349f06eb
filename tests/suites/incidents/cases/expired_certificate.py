import time
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import ClassVar

from confluent_kafka import KafkaError

from tests.harness import run, wait_until
from tests.suites.incidents.incident import Cause, Incident, Source, no_evidence

SHORT_LIFE = timedelta(seconds=25)
LONG_LIFE = timedelta(days=365)
AUTHORITY_CONFIG = """
[ca]
default_ca = authority
[authority]
database = {folder}/index.txt
new_certs_dir = {folder}
certificate = {folder}/ca.pem
private_key = {folder}/ca.key
rand_serial = yes
unique_subject = no
default_md = sha256
policy = policy
x509_extensions = extensions
[policy]
commonName = supplied
[extensions]
subjectAltName = IP:127.0.0.1
"""


class Authority:
    """A certificate authority that keeps its files in one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.certificate = folder / "ca.pem"
        self.config = folder / "ca.cnf"

        folder.mkdir()
        (folder / "index.txt").touch()
        self.config.write_text(AUTHORITY_CONFIG.format(folder=folder))
        self.create_key("ca", "-x509", "-days", "3650", "-out", str(self.certificate))

    def create_key(self, name: str, *options: str) -> Path:
        key = self.folder / f"{name}.key"
        run("openssl", "req", "-newkey", "rsa:2048", "-nodes", "-subj", f"/CN={name}", "-keyout", key, *options)
        return key

    def issue(self, name: str, expires_at: datetime) -> Path:
        """Writes a PEM key store with a new key and its certificate, and returns its path."""
        request = self.folder / f"{name}.csr"
        key = self.create_key(name, "-out", str(request))

        certificate = self.folder / f"{name}.crt"
        options = ["-batch", "-notext", "-enddate", expires_at.strftime("%y%m%d%H%M%SZ")]
        run("openssl", "ca", "-config", self.config, "-in", request, "-out", certificate, *options)

        key_store = self.folder / f"{name}.pem"
        key_store.write_text(key.read_text() + certificate.read_text())
        return key_store


class ExpiredCertificate(Incident):
    """Applications use a TLS listener, and broker 3's certificate for it expires. New connections to broker 3 fail.

    Replication and the operator use other listeners, which keep working.
    """

    title = "A broker's TLS certificate expires"
    source = Source(
        "FixWikiHub's guide", "https://www.fixwikihub.com/articles/message-broker-ssl-certificate-verification-failure"
    )
    causes = (Cause("certificate-expiring", level="fail", mentions="EXTERNAL"),)
    brokers = (3,)
    # This also gives the incident its own cluster, which it needs because it adds a listener.
    broker_configs: ClassVar = {"listener.name.external.ssl.keystore.type": "PEM"}
    develops_in_s = 10
    on_kafka = no_evidence(
        "Apache Kafka's API does not report certificates, so `health` checks only the listener that it connects to."
    )
    is_from_trial = True

    def set_up(self) -> None:
        self.tls_errors: list[str] = []
        self.authority = Authority(self.stage.site.cluster.home / "authority")
        self.addresses = [self.add_listener(broker) for broker in self.stage.nodes]
        self.install_certificate(1, LONG_LIFE)
        self.install_certificate(2, LONG_LIFE)
        expires_at = self.install_certificate(3, SHORT_LIFE)

        self.stage.site.reconnect_admin()
        self.stage.create_topic("checkouts", 3)
        self.start_producer()
        wait_until("the certificate has expired", lambda: datetime.now(UTC) > expires_at)
        time.sleep(2)

        # Open connections survive the expiry. The incident starts when the application is restarted.
        self.writer.stop()
        self.start_producer()

    def add_listener(self, broker: int) -> str:
        node = self.stage.nodes[broker]
        users = node.configs["listener.name.clients.plain.sasl.jaas.config"]
        node.configs["listener.name.external.plain.sasl.jaas.config"] = users
        return node.add_listener("EXTERNAL", "SASL_SSL")

    def install_certificate(self, broker: int, life: timedelta) -> datetime:
        """Restarts a broker with a new certificate, and returns the time at which that expires."""
        expires_at = datetime.now(UTC) + life
        key_store = self.authority.issue(f"broker-{broker}", expires_at)
        self.stage.nodes[broker].configs["listener.name.external.ssl.keystore.location"] = str(key_store)
        self.stage.site.restart(broker)
        return expires_at

    def start_producer(self) -> None:
        configs = {
            "bootstrap.servers": ",".join(self.addresses),
            "security.protocol": "SASL_SSL",
            "ssl.ca.location": str(self.authority.certificate),
            "error_cb": self.record_error,
        }
        self.writer = self.stage.writer("checkouts", configs=configs)

    def record_error(self, error: KafkaError) -> None:
        if error.name() == "_SSL":
            self.tls_errors.append(error.str())

    def has_effect(self) -> bool:
        is_rejected = any("certificate verify failed" in error for error in self.tls_errors)
        failing = {delivery.partition for delivery in self.writer.recent(5) if delivery.error}
        # Broker 3 leads partition 2.
        return is_rejected and failing == {2}

    def repair(self) -> None:
        self.install_certificate(3, LONG_LIFE)

    def is_over(self) -> bool:
        return self.writer.is_healthy(6)
