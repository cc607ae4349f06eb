# A directory at /etc/kafka, which hides Apache's entry point, with the JAAS file that EXTRA_ARGS names.
x-test:
  # The client authenticates as a user of the JAAS file.
  client-properties:
    security.protocol: SASL_PLAINTEXT
    sasl.mechanism: PLAIN
    sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="ann-secret";

services:
  kafka:
    image: confluentinc/cp-kafka:7.8.0
    ports: ["9092:9092"]
    volumes:
      - ./files:/etc/kafka:ro
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: SASL_PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: SASL_PLAINTEXT://localhost:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: SASL_PLAINTEXT
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      EXTRA_ARGS: -Djava.security.auth.login.config=/etc/kafka/kafka_jaas.conf
    healthcheck:
      test: nc -z localhost 9092
      interval: 2s
      retries: 30
