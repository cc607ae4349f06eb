# The command edits the file that Confluent's configure script writes. The health check passes only if the edits apply.
services:
  kafka:
    image: confluentinc/cp-kafka:7.9.0
    ports:
      - 9092:9092
    environment:
      CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://unknown.invalid:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    command:
      - bash
      - -ec
      - |
        KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer /etc/confluent/docker/configure
        sed -i s,://unknown.invalid:9092,://localhost:9092, /etc/kafka/kafka.properties
        echo super.users=User:ANONYMOUS >> /etc/kafka/kafka.properties
        /etc/confluent/docker/ensure
        exec /etc/confluent/docker/launch
    healthcheck:
      # This fails without an authorizer.
      test: kafka-acls --bootstrap-server localhost:9092 --list
      interval: 2s
      retries: 30

x-test:
  bootstrap-server: localhost:9092
