# A command that edits Confluent's scripts, and formats with a new random ID on every start.
services:
  kafka:
    image: confluentinc/cp-kafka:7.3.0
    ports: ["9092:9092"]
    volumes:
      - data:/var/lib/kafka/data
    command:
      - bash
      - -ec
      - |
        cd /etc/confluent/docker
        sed -i /ZOOKEEPER/d configure
        echo "kafka-storage format -g -c /etc/kafka/kafka.properties -t $$(kafka-storage random-uuid)" >>ensure
        exec /etc/confluent/docker/run
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    healthcheck:
      test: [CMD, /usr/bin/kafka-topics, --bootstrap-server, "localhost:9092", --list]
      interval: 2s
      retries: 30

volumes:
  data:
