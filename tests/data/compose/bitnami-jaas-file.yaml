# A mounted kafka_jaas.conf, and a command that formats the log directory between Bitnami's setup.sh and run.sh.
x-test:
  # The client authenticates as a user of the JAAS file.
  client-properties:
    security.protocol: SASL_PLAINTEXT
    sasl.mechanism: PLAIN
    sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="ann-secret";

services:
  kafka:
    image: bitnami/kafka:3.9
    ports: ["9092:9092"]
    volumes:
      - data:/bitnami/kafka/data
      - ./files:/bitnami/kafka/config:ro
    command:
      - bash
      - -ec
      - |
        /opt/bitnami/scripts/kafka/setup.sh
        kafka-storage.sh format -g -t bG9nYnVzLWNvbXBvc2UtNA -c /opt/bitnami/kafka/config/server.properties
        exec /opt/bitnami/scripts/kafka/run.sh
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@localhost:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: CLIENT
      KAFKA_CFG_LISTENERS: CLIENT://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: CLIENT://localhost:9092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CFG_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
    healthcheck:
      test: bash -c '</dev/tcp/localhost/9092'
      interval: 2s
      retries: 30

volumes:
  data:
