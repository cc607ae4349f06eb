import time

from tests.harness import wait_until
from tests.suites.incidents.clients import Reader, Repeater
from tests.suites.incidents.incident import LAG_KINDS, LAG_NOTICED_S, Cause, Incident, Source

RESTART_DELAY_S = 15


class CrashLoop(Incident):
    """A consumer exits at a record that it cannot parse. Its supervisor starts it again, and it exits at the same record."""

    title = "A poison record keeps a consumer in a crash loop"
    source = Source("A variation of spring-kafka issue 1287")
    causes = (Cause(*(f"{kind}:invoicing" for kind in (*LAG_KINDS, "group-stopped")), reason="blocking-record"),)
    develops_in_s = LAG_NOTICED_S
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("invoices")
        self.readers: list[Reader] = []
        self.start_reader()
        self.stage.writer("invoices", rate=2)
        wait_until("the group commits", lambda: len(self.readers[-1].processed) > 5)

        self.stage.write("invoices", 1, size=20)
        self.supervisor = self.stage.start(Repeater(self.restart_after_crash, pause_s=0.5))

    def start_reader(self) -> None:
        reader = self.stage.reader("invoicing", "invoices")
        reader.accepts = lambda value: value.startswith(b"{")
        self.readers.append(reader)

    def restart_after_crash(self) -> None:
        if self.readers[-1].retries:
            self.readers[-1].stop()
            time.sleep(RESTART_DELAY_S)
            self.start_reader()

    def has_effect(self) -> bool:
        return len(self.readers) > 2 and self.stage.lag("invoicing", "invoices") > 20

    def repair(self) -> None:
        self.supervisor.stop()
        self.readers[-1].stop()
        self.readers.append(self.stage.reader("invoicing", "invoices"))

    def is_over(self) -> bool:
        offsets = {record.offset for reader in self.readers for record in reader.processed}
        skipped = max(offsets) + 1 - len(offsets)
        return self.readers[-1].delay_s() < 5 and skipped <= 1
