import time
from typing import ClassVar

from confluent_kafka import KafkaError
from confluent_kafka.admin import ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion

from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source, no_evidence
from tests.suites.incidents.site import APP_USER
from tests.suites.incidents.stage import wait_for_all

SCRAM_MODULE = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
REFUSED_CLIENTS = ("producer-refused:tickets-writer", "producer-refused:box-office-reader")


class RotatedPassword(Incident):
    """A user's SCRAM password is rotated. Its application is then restarted with the old one, and cannot connect."""

    title = "A password is rotated, and an application keeps the old one"
    source = Source(
        "confluent-kafka-dotnet issue 2102", "https://github.com/confluentinc/confluent-kafka-dotnet/issues/2102"
    )
    # The two clients share one finding, which is named after the one that failed first.
    causes = (Cause(*REFUSED_CLIENTS, error="SASL_AUTHENTICATION_FAILED", user=APP_USER),)
    broker_configs: ClassVar = {
        "listener.name.clients.sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "listener.name.clients.scram-sha-512.sasl.jaas.config": SCRAM_MODULE,
    }
    develops_in_s = 35
    on_kafka = no_evidence("Apache Kafka reports failed authentications only in its log and its JMX metrics.")
    is_from_trial = True

    def set_up(self) -> None:
        self.failed_at: list[float] = []
        self.stage.touch(APP_USER)
        self.stage.create_topic("tickets", 3)
        self.set_password("first-password")
        self.start_application("first-password")
        wait_until("the application works", self.is_over)
        wait_until("the group commits", lambda: len(self.stage.committed("box-office", "tickets")) == 3)

        self.set_password("second-password")
        self.stage.stop([self.writer, self.reader])
        self.start_application("first-password")

    def set_password(self, password: str) -> None:
        credential = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
        change = UserScramCredentialUpsertion(APP_USER, credential, password.encode())
        wait_for_all(self.stage.site.admin.alter_user_scram_credentials([change]))
        # The credential must reach every broker.
        time.sleep(2)

    def start_application(self, password: str) -> None:
        configs = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.password": password, "error_cb": self.record_error}
        self.writer = self.stage.writer("tickets", configs=configs)
        self.reader = self.stage.reader("box-office", "tickets", configs=configs)

    def record_error(self, error: KafkaError) -> None:
        if error.name() == "_AUTHENTICATION":
            self.failed_at.append(time.monotonic())

    def has_effect(self) -> bool:
        has_failed_recently = any(time.monotonic() - at < 40 for at in self.failed_at)
        return has_failed_recently and bool(self.writer.errors()) and not self.reader.processed

    def repair(self) -> None:
        self.stage.stop([self.writer, self.reader])
        self.start_application("second-password")

    def is_over(self) -> bool:
        return self.writer.is_healthy() and self.reader.delay_s() < 5
