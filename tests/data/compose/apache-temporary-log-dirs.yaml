# KAFKA_LOG_DIRS names a directory outside the mounted volume, so a new node is refused.
x-test:
  error: set KAFKA_LOG_DIRS=/var/lib/kafka/data

services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["9092:9092"]
    volumes:
      - data:/var/lib/kafka/data
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
    healthcheck:
      test: ./opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092
      interval: 2s
      retries: 30

volumes:
  data:
