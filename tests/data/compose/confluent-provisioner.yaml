# An init service renders Confluent's template, and formats the broker's volume with a SCRAM user.
x-test:
  client-properties:
    security.protocol: SASL_PLAINTEXT
    sasl.mechanism: SCRAM-SHA-256
    sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required username="ann" password="ann-secret";

x-node: &node
  image: confluentinc/cp-kafka:7.9.0
  volumes: ["data:/var/lib/kafka/data"]
  environment:
    CLUSTER_ID: cHJvdmlzaW9uZWQtbm9kZQ
    KAFKA_NODE_ID: 1
    KAFKA_PROCESS_ROLES: broker,controller
    KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
    KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
    KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
    KAFKA_LISTENERS: CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094
    KAFKA_ADVERTISED_LISTENERS: CLIENT://localhost:9092,INTERNAL://kafka:9094
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT
    KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-256
    KAFKA_LISTENER_NAME_CLIENT_SCRAM___SHA___256_SASL_JAAS_CONFIG: org.apache.kafka.common.security.scram.ScramLoginModule required;
    KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1

services:
  format:
    <<: *node
    command:
      - bash
      - -ec
      - |
        dub template /etc/confluent/docker/kafka.properties.template /tmp/node.properties
        kafka-storage format -c /tmp/node.properties -t "$$CLUSTER_ID" --ignore-formatted \
            --add-scram 'SCRAM-SHA-256=[name=ann,password=ann-secret]'

  kafka:
    <<: *node
    ports: ["9092:9092"]
    depends_on:
      format:
        condition: service_completed_successfully

volumes:
  data:
