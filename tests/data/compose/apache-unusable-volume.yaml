# The engine creates the host directory for root, and Kafka's image never writes to it. The root file system is read-only.
x-test:
  error: write to the volume at /var/lib/kafka/data

services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["9092:9092"]
    read_only: true
    tmpfs: [/tmp]
    volumes:
      - ./missing:/var/lib/kafka/data
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092,
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
