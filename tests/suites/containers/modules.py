"""What the Kafka modules of Testcontainers do to a container: Java 2.0.5, Go 0.40.0, Python 4.15.0 and Node 12.2.0.

Each starts a shell that waits for a script, copies the script in once it knows the published port, and waits for the broker.
"""

from dataclasses import dataclass, field, replace

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
CONFLUENT = "/etc/confluent/docker"
RUNNING = "Transitioning from RECOVERY to RUNNING"
STARTED_WITH_ZOOKEEPER = r"\[KafkaServer id=\d+\] started"


@dataclass(frozen=True)
class Module:
    environment: dict[str, str]
    # The script's lines. {client} is the published address, and {host} the container's host name.
    steps: list[str]
    # A pattern for the log, or None for the image's health check.
    waits_for: str | None
    port: int = 9093
    script: str = "/tmp/testcontainers_start.sh"
    interpreter: str = ""
    client_config: dict[str, str] = field(default_factory=dict)


def settings(**values: object) -> dict[str, str]:
    return {f"KAFKA_{name.upper()}": str(value) for name, value in values.items()}


def node(kraft: bool, client_port: int = 9093, broker_port: int = 9092) -> dict[str, str]:
    """Returns the variables that all modules set."""
    ports = {"PLAINTEXT": client_port, "BROKER": broker_port} | ({"CONTROLLER": 9094} if kraft else {})
    quorum = settings(
        node_id=1,
        process_roles="broker,controller",
        controller_listener_names="CONTROLLER",
        controller_quorum_voters="1@localhost:9094",
    )
    return (quorum if kraft else {}) | settings(
        listeners=",".join(f"{name}://0.0.0.0:{port}" for name, port in ports.items()),
        listener_security_protocol_map=",".join(f"{name}:PLAINTEXT" for name in ports),
        inter_broker_listener_name="BROKER",
        offsets_topic_replication_factor=1,
        offsets_topic_num_partitions=1,
        log_flush_interval_messages=2**63 - 1,
        group_initial_rebalance_delay_ms=0,
    )


def advertise(broker: str = "{host}:9092", clients: str = "PLAINTEXT://{client}") -> str:
    return f"export KAFKA_ADVERTISED_LISTENERS={clients},BROKER://{broker}"


def append_format(cluster_id: str = CLUSTER_ID, options: str = "") -> str:
    command = f'kafka-storage format --ignore-formatted -t "{cluster_id}" -c /etc/kafka/kafka.properties {options}'
    return f"echo '{command}' >> {CONFLUENT}/configure"


def start_zookeeper(file: str = "zookeeper.properties") -> list[str]:
    text = r"clientPort=2181\ndataDir=/var/lib/zookeeper/data\ndataLogDir=/var/lib/zookeeper/log\n"
    return [f"printf '{text}' > {file}", f"zookeeper-server-start {file} &"]


RUN = f"{CONFLUENT}/run"
SOURCE = f". {CONFLUENT}/bash-config"
LAUNCH = [f"{CONFLUENT}/configure", f"{CONFLUENT}/launch"]
EMPTY_ENSURE = f"echo '' > {CONFLUENT}/ensure"
EDIT_CONFIGURE = f"sed -i /KAFKA_ZOOKEEPER_CONNECT/d {CONFLUENT}/configure"
WITH_ID = {"CLUSTER_ID": CLUSTER_ID}
WITH_ZOOKEEPER = settings(zookeeper_connect="localhost:2181")
TRANSACTIONS = settings(transaction_state_log_replication_factor=1, transaction_state_log_min_isr=1)


def java() -> dict[str, Module]:
    current = node(True, 9092, 9093) | TRANSACTIONS | WITH_ID
    deprecated = TRANSACTIONS | settings(broker_id=1)
    return {
        "java-apache": Module(current, [advertise("{host}:9093"), "/etc/kafka/docker/run"], RUNNING, port=9092),
        "java-confluent": Module(current, [advertise("{host}:9093"), RUN], RUNNING, port=9092),
        "java-deprecated-zookeeper": Module(
            node(False) | deprecated | WITH_ZOOKEEPER,
            [advertise(), EMPTY_ENSURE, *start_zookeeper("/tmp/zookeeper.properties"), RUN],
            STARTED_WITH_ZOOKEEPER,
        ),
        "java-deprecated-kraft": Module(
            node(True) | deprecated | WITH_ID, [advertise(), EDIT_CONFIGURE, append_format(), RUN], RUNNING
        ),
    }


def go() -> dict[str, Module]:
    default = Module(
        node(True) | TRANSACTIONS | settings(broker_id=1, rest_bootstrap_servers=node(True)["KAFKA_LISTENERS"]),
        [SOURCE, advertise(), EDIT_CONFIGURE, append_format("$(kafka-storage random-uuid)"), EMPTY_ENSURE, *LAUNCH],
        RUNNING,
        script="/usr/sbin/testcontainers_start.sh",
        interpreter="bash",
    )
    return {"go": default, "go-cluster-id": replace(default, environment=default.environment | {"CLUSTER_ID": "test"})}


def python() -> dict[str, Module]:
    def module(environment: dict[str, str], first: list[str], waits_for: str) -> Module:
        own = settings(broker_id=1, log_flush_interval_messages=10_000_000)
        steps = [*first, advertise("$(hostname -i):9092"), SOURCE, *LAUNCH]
        return Module(environment | own, steps, waits_for, script="/tc-start.sh", interpreter="sh")

    cluster_id = "MkU3OEVBNTcwNTJENDM2Qk"
    return {
        "python-zookeeper": module(
            node(False), [*start_zookeeper(), "export KAFKA_ZOOKEEPER_CONNECT=localhost:2181"], STARTED_WITH_ZOOKEEPER
        ),
        "python-kraft": module(
            node(True) | {"CLUSTER_ID": cluster_id}, [EDIT_CONFIGURE, append_format(cluster_id)], "Kafka Server started"
        ),
    }


def node_js() -> dict[str, Module]:
    own = settings(
        broker_id=1,
        transaction_state_log_min_isr=1,
        confluent_support_metrics_enable="false",
        advertised_listeners="BROKER://localhost:9092",
    )
    kraft = node(True) | own | WITH_ID
    secure = kraft | settings(
        listeners=f"SECURE://0.0.0.0:9096,{kraft['KAFKA_LISTENERS']}",
        listener_security_protocol_map=f"SECURE:SASL_SSL,{kraft['KAFKA_LISTENER_SECURITY_PROTOCOL_MAP']}",
        ssl_protocol="TLSv1.2",
        ssl_keystore_location="/etc/kafka/secrets/broker.p12",
        ssl_keystore_password="changeit",
        ssl_keystore_type="PKCS12",
        sasl_enabled_mechanisms="SCRAM-SHA-512",
    )
    login_module = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    return {
        "node-zookeeper": Module(
            node(False) | own | WITH_ZOOKEEPER, [advertise(), EMPTY_ENSURE, *start_zookeeper(), RUN], None
        ),
        "node-kraft": Module(kraft, [advertise(), RUN], None),
        "node-kraft-tag-7.0": Module(kraft, [advertise(), EMPTY_ENSURE, EDIT_CONFIGURE, append_format(), RUN], None),
        "node-kraft-sasl": Module(
            secure | {"KAFKA_LISTENER_NAME_SECURE_SCRAM-SHA-512_SASL_JAAS_CONFIG": login_module},
            [
                advertise(clients="PLAINTEXT://localhost:9093,SECURE://{client}"),
                append_format(options='--add-scram "SCRAM-SHA-512=[name=ann,password=secret]"'),
                RUN,
            ],
            None,
            port=9096,
            client_config={
                "security.protocol": "SASL_SSL",
                "sasl.mechanism": "SCRAM-SHA-512",
                "sasl.username": "ann",
                "sasl.password": "secret",
            },
        ),
    }


MODULES = java() | go() | python() | node_js()
