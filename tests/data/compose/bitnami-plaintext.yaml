# Bitnami's variables, defaults, volume and tool paths.
services:
  kafka:
    image: bitnami/kafka:3.9
    ports: ["9094:9094"]
    volumes:
      - data:/bitnami
    environment:
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_ENABLE_KRAFT: "yes"
      KAFKA_BROKER_ID: 5
      KAFKA_KRAFT_CLUSTER_ID: bG9nYnVzLWNvbXBvc2UtMg
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 5@kafka:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:9094
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,HOST:PLAINTEXT
    healthcheck:
      test: kafka-topics.sh --bootstrap-server localhost:9092 --list
      interval: 2s
      retries: 30

  topics:
    image: bitnami/kafka:3.9
    depends_on:
      kafka: {condition: service_healthy}
    working_dir: /opt/bitnami/kafka/bin
    entrypoint: /opt/bitnami/scripts/kafka/entrypoint.sh
    command: ./kafka-topics.sh --bootstrap-server kafka:9092 --create --if-not-exists --topic invoices

volumes:
  data:
