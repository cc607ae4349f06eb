from tests.harness import wait_until
from tests.suites.incidents.clients import Reader
from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause


class PoisonRecord(Incident):
    """One record is not JSON. The consumer cannot parse it, and retries it forever. A restart does not help."""

    title = "A poison record blocks a consumer"
    source = Source("spring-kafka issue 1287")
    causes = (lag_cause("shipping", "blocking-record"),)
    develops_in_s = LAG_NOTICED_S
    ends_with_command = True

    def set_up(self) -> None:
        self.stage.create_topic("shipments")
        self.readers: list[Reader] = []
        self.start_reader()
        self.stage.writer("shipments", rate=2)
        self.stage.wait_for_commits("shipping", "shipments")
        self.stage.write("shipments", 1, size=20)

        wait_until("the consumer retries the record", lambda: self.reader.retries > 20)
        self.reader.stop()
        self.start_reader()

    def start_reader(self) -> None:
        self.reader = self.stage.reader("shipping", "shipments")
        self.reader.accepts = lambda value: value.startswith(b"{")
        self.readers.append(self.reader)

    def has_effect(self) -> bool:
        return self.reader.retries > 5 and self.stage.lag("shipping", "shipments") > 20

    def repair(self) -> None:
        self.reader.accepts = lambda value: True

    def is_over(self) -> bool:
        offsets = {record.offset for reader in self.readers for record in reader.processed}
        skipped = max(offsets) + 1 - len(offsets)
        return self.reader.delay_s() < 5 and skipped <= 1
