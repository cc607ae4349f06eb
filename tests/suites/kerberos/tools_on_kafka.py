"""Authenticates logbus's tools to Apache Kafka with an MIT KDC, checks the diagnoses of `doctor`, and migrates the node."""

import itertools
import os
import socket
import time

from tests.harness import free_port
from tests.suites.kerberos.kerberized import MODULE, Site, assert_contains, log, site, wait_until
from tests.suites.kerberos.realm import LONGER_THAN_TWO_TICKETS, NAME, with_clock


def a_keytab_authenticates_as_its_principal(at: Site) -> None:
    admin = at.keytab_file("admin")
    at.run("topics create orders --partitions 1", admin)
    at.run("produce orders", admin, stdin="first\n")
    assert_contains(at.run("consume orders --from-beginning -n 1", admin), "first")
    assert_contains(at.run("doctor", admin), f"GSSAPI, as admin@{NAME}, to kafka/localhost@{NAME}")
    at.realm.add("alice")
    assert at.attempt("topics create hers", at.keytab_file("alice"))[0] != 0
    assert at.cluster.nodes[1].denials("alice")


def a_ticket_from_kinit_authenticates(at: Site) -> None:
    at.realm.get_ticket("admin", os.environ["KRB5CCNAME"])
    assert_contains(at.run("topics list", at.client_file("useTicketCache=true")), "orders")


def a_keytab_is_used_if_the_cache_has_no_ticket(at: Site) -> None:
    both = f'useTicketCache=true ticketCache="{at.home}/none" {at.realm.keytab_options("admin")}'
    assert_contains(at.run("topics list", at.client_file(both)), "orders")


def kafka_opts_names_the_jaas_file_and_krb5_conf(at: Site) -> None:
    jaas = at.write(f"KafkaClient {{ {MODULE} {at.realm.keytab_options('admin')} serviceName=kafka; }};")
    options = f"-Djava.security.auth.login.config={jaas} -Djava.security.krb5.conf={at.realm.config}"
    env = {"KAFKA_OPTS": options, "KRB5_CONFIG": str(at.realm.write_config("stale.conf", kdc_port=free_port()))}
    assert_contains(at.run("kafka-topics --list", at.write("security.protocol=SASL_PLAINTEXT\n"), env=env), "orders")


def a_mapped_address_keeps_the_advertised_name(at: Site) -> None:
    mapping = f"--map-address localhost:{at.ports[1]}=127.0.0.1:{at.ports[1]}"
    assert_contains(at.run(f"doctor {mapping}", at.keytab_file("admin")), f"to kafka/localhost@{NAME}")


def consumers_outlive_their_tickets(at: Site) -> None:
    """Each session lasts a few seconds, so the consumers authenticate again and again."""
    admin, cache = at.keytab_file("admin"), f"{at.home}/renewable.cache"
    at.realm.add("with-keytab")
    at.realm.add("with-cache")
    at.run("topics create steady --partitions 1", admin)
    configs = {
        "with-keytab": at.keytab_file("with-keytab"),
        "with-cache": at.client_file(f'useTicketCache=true ticketCache="{cache}"'),
    }
    for user in configs:
        at.run(f"acls add --topic steady --allow User:{user} --operation read", admin)
    at.realm.get_ticket("with-cache", cache, "-r", "30m")
    consumers = {
        user: at.cluster.processes.start(at.command("consume steady --from-beginning", config), at.home / user)
        for user, config in configs.items()
    }
    end = time.monotonic() + LONGER_THAN_TWO_TICKETS
    for sent in itertools.count(1):
        is_last = time.monotonic() > end
        at.run("produce steady", admin, stdin="record-last\n" if is_last else f"record-{sent}\n")
        if is_last:
            break
        time.sleep(4)
    wait_until(
        "each consumer has read the last record or has exited",
        lambda: all(c.poll() is not None or "-last" in (at.home / user).read_text() for user, c in consumers.items()),
    )
    for user, consumer in consumers.items():
        output = at.home / user
        assert consumer.poll() is None and output.read_text().count("record-") == sent, output.read_text()
        consumer.terminate()
    logins = {user: at.realm.logins(user) for user in configs}
    # The cached ticket is renewed without the key, and the keytab is not used for every connection.
    assert logins["with-cache"] == 1 and 3 <= logins["with-keytab"] <= 8, logins
    log(f"{sent} records, logins: {logins}")


def doctor_explains_a_wrong_service_name(at: Site) -> None:
    admin = at.realm.keytab_options("admin")
    unknown = "the KDC does not know the service principal"
    at.assert_diagnosis(
        at.client_file(admin, "kafak"), f"{unknown} (kafak/localhost@{NAME})", "sasl.kerberos.service.name"
    )
    by_address = f"127.0.0.1:{at.ports[1]}"
    at.assert_diagnosis(at.client_file(admin), f"{unknown} (kafka/127.0.0.1@", "an IP address", bootstrap=by_address)
    at.realm.add("http/localhost")
    at.assert_diagnosis(
        at.client_file(admin, "http"), "the broker rejected", "http/localhost", "sasl.kerberos.service.name"
    )


def doctor_explains_a_missing_or_expired_ticket(at: Site) -> None:
    cache = f"{at.home}/short.cache"
    config = at.client_file(f'useTicketCache=true ticketCache="{cache}"')
    at.assert_diagnosis(config, f"there is no Kerberos ticket ({cache})", "run `kinit`")
    at.realm.get_ticket("admin", cache, "-l", "3s")
    time.sleep(4)
    at.assert_diagnosis(config, f"the Kerberos ticket has expired ({cache})", "run `kinit`")


def doctor_explains_clock_skew(at: Site) -> None:
    # By default, the library corrects the client's clock with the KDC's.
    uncorrected = {"KRB5_CONFIG": str(at.realm.write_config("uncorrected.conf", "kdc_timesync = 0"))}
    for offset in ("+20m", "-20m"):
        env = uncorrected | with_clock(offset)
        at.assert_diagnosis(at.keytab_file("admin"), "the clock skew is too large", "timedatectl", env=env)


def doctor_explains_a_wrong_keytab(at: Site) -> None:
    at.realm.add("bob")
    at.realm.change_key("bob")
    at.assert_diagnosis(at.keytab_file("bob"), f"the keytab has a wrong or outdated key (bob@{NAME})", "klist -k")
    of_another = f'useKeyTab=true keyTab="{at.realm.keytab("bob")}" principal=admin'
    at.assert_diagnosis(at.client_file(of_another), "cannot use the keytab", f"admin@{NAME}")
    at.assert_diagnosis(at.keytab_file("nobody"), "cannot use the keytab", "nobody.keytab")


def doctor_explains_a_missing_kdc_or_library(at: Site) -> None:
    admin = at.keytab_file("admin")
    down = {"KRB5_CONFIG": str(at.realm.write_config("down.conf", kdc_port=free_port()))}
    at.assert_diagnosis(admin, "cannot reach the KDC", env=down)
    missing = {"LOGBUS_GSSAPI_LIBRARY": f"{at.home}/none.so"}
    at.assert_diagnosis(admin, "cannot use the Kerberos library", "libgssapi-krb5-2", env=missing)


def a_command_does_not_wait_for_a_silent_kdc(at: Site) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        env = {"KRB5_CONFIG": str(at.realm.write_config("silent.conf", kdc_port=silent.getsockname()[1]))}
        code, output = at.attempt("topics list --timeout 5s", at.keytab_file("admin"), env=env)
    assert code != 0, output
    assert_contains(output, "cannot reach the KDC: no ticket within")


def the_node_migrates_with_its_config(at: Site) -> None:
    admin, node = at.keytab_file("admin"), at.cluster.nodes[1]
    assert_contains(at.run(f"migrate check {node.config_file}", admin), f"has a key for kafka/localhost@{NAME}")
    by_address = at.write(node.config_file.read_text().replace("KERBEROS://localhost", "KERBEROS://127.0.0.1"))
    code, output = at.attempt(f"migrate check {by_address}", admin)
    assert code == 5, output
    assert_contains(output, "other nodes reach listener KERBEROS as 127.0.0.1")
    node.stop()
    node.start(logbus=at.logbus)
    at.cluster.wait_until_ready()
    assert_contains(at.run("consume orders --from-beginning -n 1", admin), "first")


def main() -> None:
    with site(__doc__, nodes=1, broker_ticket_seconds=3600) as at:
        at.cluster.start()
        for check in (
            a_keytab_authenticates_as_its_principal,
            a_ticket_from_kinit_authenticates,
            a_keytab_is_used_if_the_cache_has_no_ticket,
            kafka_opts_names_the_jaas_file_and_krb5_conf,
            a_mapped_address_keeps_the_advertised_name,
            doctor_explains_a_wrong_service_name,
            doctor_explains_a_missing_or_expired_ticket,
            doctor_explains_clock_skew,
            doctor_explains_a_wrong_keytab,
            doctor_explains_a_missing_kdc_or_library,
            a_command_does_not_wait_for_a_silent_kdc,
            consumers_outlive_their_tickets,
            the_node_migrates_with_its_config,
        ):
            check(at)
            log(f"ok: {check.__name__}")


if __name__ == "__main__":
    main()
