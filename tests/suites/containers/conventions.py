"""Tests the image of build-image with the steps of Testcontainers, with ZooKeeper, with other images' volumes and with Prometheus.

Takes the arguments of unittest. Needs root, Podman, runc, and the Python environment and Prometheus of `make setup`.
"""

import itertools
import json
import re
import shutil
import signal
import time
import unittest
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any

from confluent_kafka import Consumer, Producer

from tests.harness import ROOT, TLS, Processes
from tests.suites.containers.modules import MODULES, Module, settings
from tests.suites.containers.podman import Container, Image, enter_namespaces, http_get, mounted_image, run
from tests.suites.containers.zookeeper import JAVA, RELEASE, stand_in

NUMBERS = itertools.count(1)
# Replaced by the address at which the host reaches a container.
PUBLISHED = "{client}"


def published(container: Container) -> str:
    return f"localhost:{container.service['ports'][0]['published']}"


def new_volume(target: str) -> dict[str, str]:
    return {"type": "volume", "source": f"data{next(NUMBERS)}", "target": target}


def connection(container: Container) -> dict[str, Any]:
    return {
        "bootstrap.servers": published(container),
        "broker.address.family": "v4",
        "ssl.ca.location": str(TLS / "ca.pem"),
    }


class ImageTest(unittest.TestCase):
    image: Image
    work: Path

    def start(self, environment: dict[str, str], port: int = 9092, **service: Any) -> Container:
        number = next(NUMBERS)
        service["ports"] = [{"published": 20000 + number, "target": port}]
        container = Container(f"kafka{number}", service, number, self.image, self.work)
        service["environment"] = {k: v.replace(PUBLISHED, published(container)) for k, v in environment.items()}
        self.addCleanup(container.wait)
        self.addCleanup(container.signal, signal.SIGKILL)
        container.start()
        return container

    def wait_until(self, container: Container, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + 120
        while container.process and container.process.poll() is None and time.monotonic() < deadline:
            if condition():
                return
            time.sleep(0.05)
        self.fail(f"{container.name} did not start:\n{container.log.read_text()}")

    def wait_for_log(self, container: Container, pattern: str = "logbus ready") -> None:
        self.wait_until(container, lambda: re.search(pattern, container.log.read_text()))

    def assert_fails(self, container: Container, text: str) -> None:
        self.assertNotEqual(container.wait(), 0)
        self.assertIn(text, container.log.read_text())

    def produce(self, container: Container, config: dict[str, str]) -> None:
        producer = Producer(connection(container) | config)
        errors: list[object] = []
        producer.produce("greetings", b"hello", on_delivery=lambda error, _: errors.append(error))
        producer.flush(120)
        self.assertEqual(errors, [None], container.log.read_text())

    def assert_group_consumes(self, container: Container, config: dict[str, str]) -> None:
        group = {"group.id": container.name, "auto.offset.reset": "earliest"}
        with closing(Consumer(connection(container) | config | group)) as consumer:
            consumer.subscribe(["greetings"])
            values = [record.value() for record in consumer.consume(1, 120)]
        self.assertEqual(values, [b"hello"], container.log.read_text())


class Testcontainers(ImageTest):
    def start_module(self, module: Module) -> Container:
        command = f"echo waiting; until [ -f {module.script} ]; do sleep 0.1; done; {module.interpreter} {module.script}"
        container = self.start(module.environment, module.port, command=["sh", "-c", command])
        self.wait_for_log(container, "waiting")
        self.assertFalse(container.is_healthy(), "the health check passes before the broker starts")
        shutil.copyfile(TLS / "broker.p12", container.inside("/etc/kafka/secrets/broker.p12"))
        text = "\n".join(["#!/bin/bash", *module.steps]).format(client=published(container), host=container.hostname)
        draft = container.inside(f"{module.script}.new")
        draft.write_text(text)
        draft.chmod(0o755)
        draft.rename(container.inside(module.script))
        return container

    def test_every_module_gets_a_broker_that_serves_a_producer_and_a_group(self) -> None:
        for name, module in MODULES.items():
            with self.subTest(name):
                container = self.start_module(module)
                if module.waits_for:
                    self.wait_for_log(container, module.waits_for)
                else:
                    self.wait_until(container, container.is_healthy)
                self.produce(container, module.client_config)
                self.assert_group_consumes(container, module.client_config)
                self.assertNotRegex(container.log.read_text(), "Permission denied|not found|No such file|ERROR")
                container.signal(signal.SIGKILL)


class ZooKeeperLock(ImageTest):
    def setUp(self) -> None:
        self.zookeeper = self.start({}, **stand_in({}, "zookeeper", ["zookeeper"]))
        self.wait_until(self.zookeeper, self.zookeeper.is_healthy)
        self.broker = settings(
            zookeeper_connect=f"{self.zookeeper.name}:2181",
            advertised_listeners=f"PLAINTEXT://{PUBLISHED}",
            listeners="PLAINTEXT://:9092",
            group_initial_rebalance_delay_ms=0,
        )

    def start_broker(self, **service: Any) -> Container:
        container = self.start(self.broker, **service)
        self.wait_for_log(container)
        return container

    def create_znodes(self, *paths: str) -> None:
        shell = [JAVA, "-cp", f"{RELEASE.libs()}/*", "org.apache.zookeeper.ZooKeeperMain"]
        for path in paths:
            result = self.zookeeper.execute([*map(str, shell), "create", path])
            self.assertEqual(result.returncode, 0, result.stderr)

    def test_a_second_broker_with_the_same_id_is_refused(self) -> None:
        self.broker |= settings(broker_id=1)
        first = self.start_broker()
        self.assert_fails(self.start(self.broker), "another broker has the lock")
        self.produce(first, {})

    def test_a_killed_broker_keeps_its_place_and_its_records(self) -> None:
        volumes = [new_volume("/var/lib/kafka/data")]
        first = self.start_broker(volumes=volumes)
        self.produce(first, {})
        first.signal(signal.SIGKILL)
        first.wait()

        self.assert_fails(self.start(self.broker | settings(broker_id=2)), "broker 1 uses ZooKeeper")
        self.assert_fails(self.start(self.broker), "a broker with another log directory uses ZooKeeper")
        self.assert_group_consumes(self.start_broker(volumes=volumes), {})

    def test_a_refused_broker_never_starts_alone_and_the_first_cannot_join_a_quorum(self) -> None:
        first_volumes, second_volumes = [new_volume("/var/lib/kafka/data")], [new_volume("/var/lib/kafka/data")]
        first = self.start_broker(volumes=first_volumes)
        second = self.broker | settings(broker_id=2)
        self.assert_fails(self.start(second, volumes=second_volumes), "broker 1 uses ZooKeeper")

        # Another chroot stands for a ZooKeeper that was recreated.
        second["KAFKA_ZOOKEEPER_CONNECT"] += "/new"
        self.assert_fails(self.start(second, volumes=second_volumes), "its ZooKeeper had another broker")

        first.signal(signal.SIGTERM)
        first.wait()
        member = Volumes.NODE | settings(node_id=1, controller_quorum_voters="1@a:9093,2@b:9093,3@c:9093")
        self.assert_fails(self.start(member, volumes=first_volumes), "has the data of a single node")

        del member["KAFKA_CONTROLLER_QUORUM_VOTERS"]
        member |= settings(controller_quorum_bootstrap_servers="a:9093,b:9093,c:9093")
        self.assert_fails(self.start(member, volumes=first_volumes), "has the data of a single node")

    def test_a_broker_serves_without_zookeeper_and_takes_the_lock_again(self) -> None:
        self.broker |= settings(broker_id=1)
        first = self.start_broker()
        self.zookeeper.signal(signal.SIGSTOP)
        self.wait_for_log(first, "cannot renew the lock")
        self.produce(first, {})

        self.zookeeper.signal(signal.SIGCONT)
        self.wait_for_log(first, "renewed the lock")
        self.assert_fails(self.start(self.broker), "another broker has the lock")

    def test_a_kafka_cluster_in_zookeeper_stops_a_running_broker_and_a_new_one(self) -> None:
        first = self.start_broker()
        self.create_znodes("/cluster", "/cluster/id")
        self.assert_fails(first, "has a Kafka cluster")
        self.assert_fails(self.start(self.broker), "has a Kafka cluster")

    def test_the_data_of_a_broker_in_zookeeper_mode_is_left_alone(self) -> None:
        volume = new_volume("/var/lib/kafka/data")
        directory = self.work / "volumes" / volume["source"]
        directory.mkdir(parents=True)
        (directory / "meta.properties").write_text("version=0\nbroker.id=1\ncluster.id=old\n")

        self.assert_fails(self.start(self.broker, volumes=[volume]), "belongs to a broker that uses ZooKeeper")
        self.assertEqual([path.name for path in directory.iterdir()], ["meta.properties"])


class Volumes(ImageTest):
    QUORUM = settings(
        node_id=0,
        process_roles="controller,broker",
        controller_quorum_voters="0@localhost:9093",
        controller_listener_names="CONTROLLER",
        listeners="PLAINTEXT://:9092,CONTROLLER://:9093",
        advertised_listeners=f"PLAINTEXT://{PUBLISHED}",
        group_initial_rebalance_delay_ms=0,
    )
    NODE = QUORUM | settings(offsets_topic_replication_factor=1)

    def volume_with_record(self, target: str, log_dir: str) -> dict[str, str]:
        volume = new_volume(target)
        container = self.start(self.NODE | settings(log_dirs=log_dir), volumes=[volume])
        self.wait_for_log(container)
        self.produce(container, {})
        container.signal(signal.SIGTERM)
        self.assertEqual(container.wait(), 0)

        # Kafka writes none of these.
        for path in (self.work / "volumes" / volume["source"]).rglob("logbus-*"):
            path.unlink()
        return volume

    def test_data_of_confluents_or_apaches_image_is_served(self) -> None:
        for path in ("/var/lib/kafka/data", "/tmp/kafka-logs", "/tmp/kraft-combined-logs"):
            with self.subTest(path):
                container = self.start(self.NODE, volumes=[self.volume_with_record(path, path)])
                self.wait_for_log(container)
                self.assert_group_consumes(container, {})

    def test_data_that_is_not_served_is_named(self) -> None:
        path = "/var/lib/kafka/data"
        volumes = [self.volume_with_record(path, path)]
        self.assert_fails(self.start({}, volumes=volumes), f"found Kafka data in {path}")
        other = new_volume("/tmp/kafka-logs")
        container = self.start(self.NODE | settings(log_dirs="/tmp/kafka-logs"), volumes=[*volumes, other])
        self.wait_for_log(container, f"not using the Kafka data in {path}")

    def test_data_of_bitnamis_image_is_served_by_its_owner(self) -> None:
        volume = self.volume_with_record("/bitnami/kafka", "/bitnami/kafka/data")
        run("chown", "-R", "1001:0", self.work / "volumes" / volume["source"])
        for environment in (self.NODE, self.NODE | settings(log_dirs="/bitnami/kafka/data")):
            self.assert_fails(self.start(environment, volumes=[volume]), "run the container as user 1001:0")
        container = self.start(self.NODE, volumes=[volume], user="1001:0")
        self.wait_for_log(container)
        self.assert_group_consumes(container, {})

    def test_bitnamis_variables_give_a_node_with_its_defaults(self) -> None:
        environment = {name.replace("KAFKA_", "KAFKA_CFG_"): value for name, value in self.QUORUM.items()}
        volume = new_volume("/bitnami")
        container = self.start(environment | settings(kraft_cluster_id="from-bitnami"), volumes=[volume])
        self.wait_for_log(container)
        self.produce(container, {})
        self.assert_group_consumes(container, {})
        self.assertIn("cluster.id=from-bitnami", container.inside("/bitnami/kafka/data/meta.properties").read_text())

    def test_the_edits_of_an_init_script_last_while_the_other_sources_change(self) -> None:
        script, mounted = self.work / "edit.sh", self.work / "mounted.properties"
        script.write_text("echo num.partitions=3 >> $KAFKA_CONF_FILE; sed -i /^broker.rack=/d $KAFKA_CONF_FILE")
        volumes = [
            new_volume("/bitnami/kafka"),
            {"type": "bind", "source": str(script), "target": "/docker-entrypoint-initdb.d/edit.sh"},
            {"type": "bind", "source": str(mounted), "target": "/bitnami/kafka/config/server.properties"},
        ]
        environment = {name.replace("KAFKA_", "KAFKA_CFG_"): value for name, value in self.QUORUM.items()}

        def check_and_stop(container: Container, starts: int, hours: int) -> None:
            self.wait_until(container, lambda: container.log.read_text().count("logbus ready") == starts)
            lines = container.inside("/opt/bitnami/kafka/config/server.properties").read_text().splitlines()
            self.assertEqual((lines.count("num.partitions=3"), "broker.rack=a" in lines), (1, False))
            self.assertIn(f"log.retention.hours={hours}", lines)
            container.signal(signal.SIGTERM)
            container.wait()

        mounted.write_text("broker.rack=a\nlog.retention.hours=1\n")
        container = self.start(environment, volumes=volumes)
        check_and_stop(container, starts=1, hours=1)

        mounted.write_text("broker.rack=a\nlog.retention.hours=2\n")
        container.restart()
        check_and_stop(container, starts=2, hours=2)
        check_and_stop(self.start(environment, volumes=volumes), starts=1, hours=2)


class Daemon(ImageTest):
    LISTENER = settings(logbus_admin_listener=":8082")
    SASL = settings(
        listeners="CLIENT://:9092",
        advertised_listeners="CLIENT://localhost:9092",
        listener_security_protocol_map="CLIENT:SASL_PLAINTEXT",
        inter_broker_listener_name="CLIENT",
        sasl_enabled_mechanisms="PLAIN",
        sasl_mechanism_inter_broker_protocol="PLAIN",
        listener_name_client_plain_sasl_jaas_config="org.apache.kafka.common.security.plain.PlainLoginModule required "
        'username="node" password="node-secret" user_node="node-secret" user_prometheus="scrape-secret";',
    )

    def start_healthy(self, environment: dict[str, str]) -> Container:
        container = self.start(environment, port=8082)
        self.wait_until(container, container.is_healthy)
        return container

    def assert_only_probes_are_open(self, container: Container, status: int) -> None:
        for probe in ("/healthz", "/readyz"):
            self.assertEqual(http_get(published(container), probe)[0], 200, probe)
        for path in ("/v3/clusters", "/api/clusters", "/subjects"):
            self.assertEqual(http_get(published(container), path)[0], status, path)

    def assert_prometheus_scrapes(self, container: Container, credentials: str = "") -> None:
        """Runs Prometheus with the manual's config and rules."""
        directory = self.work / f"prometheus-{container.name}"
        shutil.copytree(ROOT / "docs/monitoring", directory)
        config = directory / "prometheus.yml"
        text = re.sub(r"targets: \[.*\]", f'targets: ["{published(container)}"]', config.read_text())
        config.write_text(text.replace("15s", "1s") + f"    {credentials}\n")

        processes = Processes()
        self.addCleanup(processes.close)
        options = [f"--config.file={config}", f"--storage.tsdb.path={directory}/data"]
        processes.start(["prometheus", *options, "--web.listen-address=127.0.0.1:9090"], directory / "log")

        def brokers() -> list[str]:
            query = "kafka_controller_kafkacontroller_activebrokercount"
            status, body = http_get("127.0.0.1:9090", f"/api/v1/query?query={query}")
            return [series["value"][1] for series in json.loads(body)["data"]["result"]] if status == 200 else []

        self.wait_until(container, brokers)
        self.assertEqual(brokers(), ["1"])

    def test_the_image_starts_no_daemon(self) -> None:
        self.assertEqual(http_get(published(self.start_healthy({})), "/healthz")[0], 0)

    def test_a_published_daemon_serves_only_the_probes_and_prometheus(self) -> None:
        container = self.start_healthy(self.LISTENER)
        self.assert_only_probes_are_open(container, 403)
        self.assertIn("KAFKA_LOGBUS_ADMIN_ALLOW_EVERYONE", http_get(published(container), "/v3/clusters")[1])
        self.assert_prometheus_scrapes(container)

    def test_prometheus_needs_no_credentials_on_a_secured_broker(self) -> None:
        container = self.start_healthy(self.SASL | self.LISTENER)
        self.assert_only_probes_are_open(container, 403)
        self.assert_prometheus_scrapes(container)

    def test_prometheus_signs_in_if_the_daemon_names_a_listener(self) -> None:
        container = self.start_healthy(self.SASL | settings(logbus_admin_listener="CLIENT://:8082"))
        self.assert_only_probes_are_open(container, 401)
        self.assertEqual(http_get(published(container), "/metrics")[0], 401)
        self.assert_prometheus_scrapes(container, "basic_auth: {username: prometheus, password: scrape-secret}")


if __name__ == "__main__":
    # The namespaces have no route to Maven.
    RELEASE.libs()
    ImageTest.work = enter_namespaces()
    with mounted_image() as ImageTest.image:
        unittest.main(verbosity=2)
