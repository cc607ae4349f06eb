# One node. Clients connect to localhost:9092 from the host, and to kafka:19092 from other containers.
name: logbus
services:
  kafka:
    image: ${LOGBUS_IMAGE:-logbus}
    read_only: true
    ports:
      - 127.0.0.1:9092:9092
      - 127.0.0.1:8082:8082
    volumes:
      - data:/var/lib/kafka/data
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092,CONTROLLER://localhost:9093
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://kafka:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: 1
      # The web console, REST API, metrics and Schema Registry: http://localhost:8082
      KAFKA_LOGBUS_ADMIN_LISTENER: ":8082"
      # Gives full access to everyone who can reach that port. Without it, they get only the probes and the metrics.
      KAFKA_LOGBUS_ADMIN_ALLOW_EVERYONE: "true"

volumes:
  data:
