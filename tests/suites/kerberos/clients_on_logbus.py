"""Authenticates Java and kcat to three logbus nodes with an MIT KDC, and checks what the nodes refuse."""

import json
import os
import socket
import struct
import subprocess
import threading
import time
from contextlib import suppress

from tests.harness import ROOT, free_port
from tests.harness.programs import java_program
from tests.suites.kerberos.kerberized import BROKER, MODULE, WAIT_SECONDS, Site, assert_contains, log, site, wait_until
from tests.suites.kerberos.realm import LONGER_THAN_TWO_TICKETS, NAME, SKEW_SECONDS, TICKET_SECONDS, Realm, with_clock

SASL_HANDSHAKE, SASL_AUTHENTICATE = 17, 36
RULES_CONFIG = "sasl.kerberos.principal.to.local.rules"
RULES = "RULE:[2:$1](kafka),RULE:[2:$2](.*-app)s/-app//,RULE:[1:$1]/L"


def node_logs(at: Site) -> str:
    return "".join(node.log_file.read_text() for node in at.cluster.nodes.values())


def kcat(at: Site, principal: str, *args: str) -> list[str]:
    configs = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "GSSAPI",
        "sasl.kerberos.kinit.cmd": f"{at.realm.kinit} -k -t {at.realm.keytab(principal)} {principal}",
        "sasl.kerberos.min.time.before.relogin": str(TICKET_SECONDS * 1000 // 2),
    }
    return ["kcat", "-b", at.bootstrap, *(f"-X{name}={value}" for name, value in configs.items()), *args]


def java_and_kcat_outlive_their_tickets_and_a_restart(at: Site) -> None:
    """The ACLs name the mapped users. A node restarts after all first tickets have expired."""
    admin = at.keytab_file("admin")
    for user, principal in {"java": "Java", "kcat": "svc/kcat-app"}.items():
        at.realm.add(principal)
        at.run(f"topics create {user} --partitions 3 --replication-factor 3", admin)
        at.run(f"acls add --topic {user} --group {user} --allow User:{user} --producer --consumer", admin)
    arguments = [at.bootstrap, at.keytab_file("Java"), "java", str(LONGER_THAN_TWO_TICKETS)]
    command = [*java_program(ROOT / "tests/suites/kerberos/SteadyClient.java", heap="200m"), *arguments]
    java = at.cluster.processes.start(command, at.home / "java.log")
    consume = kcat(at, "svc/kcat-app", "-C", "-E", "-u", "-q", "-t", "kcat", "-o", "beginning")
    consumer = at.cluster.processes.start(consume, at.home / "kcat.log")

    # Each producer is a new process, with a cache of its own.
    produce = kcat(at, "svc/kcat-app", "-P", "-t", "kcat", "-Xenable.idempotence=true")
    env = os.environ | {"KRB5CCNAME": f"FILE:{at.home}/producer.cache"}
    start, sent, is_restarted = time.monotonic(), set[str](), False
    while (elapsed := time.monotonic() - start) < LONGER_THAN_TWO_TICKETS:
        record = f"record-{len(sent)}"
        subprocess.run(produce, input=f"{record}\n", env=env, text=True, timeout=WAIT_SECONDS, check=True)
        sent.add(record)
        if elapsed > TICKET_SECONDS + SKEW_SECONDS and not is_restarted:
            at.cluster.nodes[3].stop()
            at.cluster.nodes[3].start()
            at.cluster.wait_until_ready()
            is_restarted = True
        time.sleep(3)
    subprocess.run(produce, input="record-last\n", env=env, text=True, timeout=WAIT_SECONDS, check=True)
    sent.add("record-last")
    wait_until("kcat has consumed all records", lambda: sent <= set((at.home / "kcat.log").read_text().split()))
    consumer.terminate()

    assert java.wait(WAIT_SECONDS) == 0, (at.home / "java.log").read_text()
    result = json.loads(next(line for line in (at.home / "java.log").read_text().splitlines() if line.startswith("{")))
    assert result["sent"] == result["received"] > 0 and result["reauthentications"] >= 3, result
    assert is_restarted and at.realm.logins("Java") >= 3 and at.realm.logins(BROKER) >= 9
    wait_until(
        "all replicas are in sync",
        lambda: "java" not in at.run("kafka-topics --describe --under-replicated-partitions", admin),
    )
    assert "authentication failed" not in node_logs(at)
    log(
        f"Java: {result}, {at.realm.logins('Java')} logins; kcat: {len(sent)} records; nodes: {at.realm.logins(BROKER)} logins"
    )


def an_old_client_authenticates_without_sasl_authenticate_requests(at: Site) -> None:
    old = ["-Xapi.version.request=false", "-Xbroker.version.fallback=0.10.0.0"]
    listing = subprocess.check_output(kcat(at, "admin", "-L", *old), text=True, timeout=WAIT_SECONDS)
    assert_contains(listing, "3 brokers", 'topic "java"')


def doctor_checks_the_connections_of_a_node(at: Site) -> None:
    command = [at.logbus, "doctor", "--node", str(at.cluster.nodes[1].config_file)]
    output = subprocess.check_output(command, text=True, timeout=WAIT_SECONDS)
    assert_contains(output, f"authenticated with GSSAPI, as {BROKER}@{NAME}", "ClusterAction allowed")


def a_principal_without_a_rule_is_refused(at: Site) -> None:
    at.realm.add("admin/other")
    at.assert_diagnosis(at.keytab_file("admin/other"), f"no username for principal admin/other@{NAME}")
    assert_contains(node_logs(at), f"{RULES_CONFIG} does not map admin/other@{NAME}")


def a_dynamic_rule_applies_to_new_connections(at: Site) -> None:
    resource = "--entity-type brokers --entity-name 1"
    at.run(f"kafka-configs --alter {resource} --add-config {RULES_CONFIG}=DEFAULT", at.keytab_file("admin"))
    config, node = at.keytab_file("admin/other"), f"localhost:{at.ports[1]}"
    wait_until("the rule applies", lambda: "as admin/other" in at.attempt("doctor", config, bootstrap=node)[1])


def a_ticket_for_another_service_is_refused(at: Site) -> None:
    at.realm.add("http/localhost")
    config = at.client_file(at.realm.keytab_options("admin"), "http")
    at.assert_diagnosis(config, "the Kerberos ticket is for another service", "sasl.kerberos.service.name")


def a_keytab_of_another_kdc_is_refused(at: Site) -> None:
    """The names are the same, and only the keys differ."""
    other = Realm(at.home / "other-realm", at.cluster.processes)
    other.add(BROKER)
    other.add("admin")
    config = at.client_file(other.keytab_options("admin"))
    at.assert_diagnosis(config, "the keytab has a wrong or outdated key")
    at.assert_diagnosis(config, "the broker rejected", "invalid credentials", env={"KRB5_CONFIG": str(other.config)})


def read_frame(connection: socket.socket) -> bytes:
    """Returns a frame with its length, or nothing at the end of the stream."""
    length = connection.recv(4, socket.MSG_WAITALL)
    return length + connection.recv(int.from_bytes(length), socket.MSG_WAITALL) if length else b""


def record_authentication(at: Site) -> list[bytes]:
    """Relays one connection of a command to node 1, and returns its requests up to the one with the ticket."""
    requests: list[bytes] = []
    with socket.create_server(("127.0.0.1", 0)) as server:

        def relay() -> None:
            client, _ = server.accept()
            with suppress(OSError), client, socket.create_connection(("127.0.0.1", at.ports[1])) as broker:
                while request := read_frame(client):
                    requests.append(request)
                    broker.sendall(request)
                    client.sendall(read_frame(broker))

        threading.Thread(target=relay, daemon=True).start()
        code, output = at.attempt(
            "brokers list", at.keytab_file("admin"), bootstrap=f"localhost:{server.getsockname()[1]}"
        )
        assert code == 0, output
    return requests[: [int.from_bytes(request[4:6]) for request in requests].index(SASL_AUTHENTICATE) + 1]


def last_response(at: Site, requests: list[bytes]) -> str:
    """Sends requests to node 1, which must then close the connection."""
    with socket.create_connection(("127.0.0.1", at.ports[1]), timeout=60) as connection:
        for request in requests:
            connection.sendall(request)
            response = read_frame(connection)
        assert read_frame(connection) == b""
    return response.decode(errors="replace")


def a_replayed_token_is_refused(at: Site) -> None:
    assert_contains(last_response(at, record_authentication(at)), "the Kerberos token is a replay")
    assert_contains(node_logs(at), "authentication failed: the Kerberos token is a replay")


def a_malformed_token_is_refused(at: Site) -> None:
    def request(api_key: int, body: bytes) -> bytes:
        return struct.pack(">ihhih", 10 + len(body), api_key, 1, 1, -1) + body

    kerberos_header = bytes.fromhex("600f06092a864886f7120102020100")
    for token in (b"", b"\0admin\0admin", kerberos_header + b"\x6e\x00", b"\x60\x84\xff\xff\xff\xff", bytes(60000)):
        handshake = request(SASL_HANDSHAKE, b"\0\x06GSSAPI")
        authenticate = request(SASL_AUTHENTICATE, struct.pack(">i", len(token)) + token)
        assert_contains(last_response(at, [handshake, authenticate]), "invalid credentials with SASL mechanism GSSAPI")


def standalone_broker(at: Site, port: int, options: str) -> list[str]:
    """Formats a single broker that reads a JAAS file, and returns its command."""
    config = at.write(
        f"log.dirs={at.home}/standalone-{port}\nlisteners=SASL_PLAINTEXT://localhost:{port}\nlogbus.admin.listener=\n"
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.kerberos.service.name=kafka\n"
    )
    format_storage = [at.logbus, "storage", "format", "--config", config, "--cluster-id", "S2VyYmVyb3NTdGFuZGFsbw"]
    subprocess.run(format_storage, stdout=subprocess.DEVNULL, timeout=WAIT_SECONDS, check=True)
    jaas = at.write(f"KafkaServer {{ {MODULE} {options}; }};")
    return ["env", f"KAFKA_OPTS=-Djava.security.auth.login.config={jaas}", at.logbus, "broker", "--config", config]


def a_broker_without_its_key_does_not_start(at: Site) -> None:
    options = f'useKeyTab=true keyTab="{at.realm.keytab("admin")}" principal="{BROKER}"'
    broker = at.cluster.processes.start(standalone_broker(at, free_port(), options), at.home / "keyless.log")
    assert broker.wait(WAIT_SECONDS) != 0
    assert_contains((at.home / "keyless.log").read_text(), "cannot use the keytab", f"{BROKER}@{NAME}", "klist -k")


def doctor_explains_clock_skew_on_the_broker(at: Site) -> None:
    port, admin = free_port(), at.keytab_file("admin")
    command = standalone_broker(at, port, at.realm.keytab_options(BROKER))
    broker = at.cluster.processes.start(command, at.home / "skewed.log", os.environ | with_clock("-20m"))
    wait_until("the broker responds", lambda: "GSSAPI" in at.attempt("doctor", admin, bootstrap=f"localhost:{port}")[1])
    at.assert_diagnosis(
        admin, "the broker rejected", "clock skew is too large", "timedatectl", bootstrap=f"localhost:{port}"
    )
    broker.kill()


def a_new_key_takes_effect_without_a_restart(at: Site) -> None:
    admin = at.keytab_file("admin")
    at.realm.change_key(BROKER)
    at.assert_diagnosis(admin, "the broker rejected", "an outdated keytab on the broker")
    at.realm.export(BROKER)
    # The nodes' tickets for the old key are now useless, and every session between them ends.
    time.sleep(10)
    wait_until("a topic can be created", lambda: at.attempt("topics create late --replication-factor 3", admin)[0] == 0)
    at.run("produce late", admin, stdin="replicated\n")
    at.cluster.wait_until_ready()


def main() -> None:
    with site(__doc__, nodes=3, broker_ticket_seconds=TICKET_SECONDS) as at:
        for node in at.cluster.nodes.values():
            node.logbus = at.logbus
            node.configs |= {
                RULES_CONFIG: RULES,
                "sasl.kerberos.min.time.before.relogin": "1000",
                "min.insync.replicas": "2",
            }
        at.cluster.start()
        for check in (
            java_and_kcat_outlive_their_tickets_and_a_restart,
            an_old_client_authenticates_without_sasl_authenticate_requests,
            doctor_checks_the_connections_of_a_node,
            a_principal_without_a_rule_is_refused,
            a_dynamic_rule_applies_to_new_connections,
            a_ticket_for_another_service_is_refused,
            a_keytab_of_another_kdc_is_refused,
            a_replayed_token_is_refused,
            a_malformed_token_is_refused,
            a_broker_without_its_key_does_not_start,
            doctor_explains_clock_skew_on_the_broker,
            a_new_key_takes_effect_without_a_restart,
        ):
            check(at)
            log(f"ok: {check.__name__}")


if __name__ == "__main__":
    main()
