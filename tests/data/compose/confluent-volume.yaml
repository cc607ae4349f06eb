# Confluent's default log directory on a volume, a JMX exporter, and an init service that waits with cub.
services:
  kafka:
    image: confluentinc/cp-kafka:7.8.0
    ports: ["9092:9092"]
    volumes:
      - data:/var/lib/kafka/data
    environment:
      CLUSTER_ID: bG9nYnVzLWNvbXBvc2UtMQ
      KAFKA_NODE_ID: 4
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 4@kafka:9094
      KAFKA_CONTROLLER_LISTENER_NAMES: QUORUM
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_LISTENERS: OUTSIDE://:9092,INSIDE://:9093,QUORUM://:9094
      KAFKA_ADVERTISED_LISTENERS: OUTSIDE://localhost:9092,INSIDE://kafka:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: OUTSIDE:PLAINTEXT,INSIDE:PLAINTEXT,QUORUM:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_METRIC_REPORTERS: io.confluent.metrics.reporter.ConfluentMetricsReporter
      KAFKA_OPTS: -javaagent:/agents/jmx.jar=7071:/agents/rules.yaml
    healthcheck:
      test: >-
        cub kafka-ready -b localhost:9092 1 5 && ss -ltn | grep -q :9092 && netstat -ltn | grep -q :9093 &&
        timeout 2 bash -c '</dev/tcp/localhost/9092' && curl --version && pgrep -f 'kafka[.]Kafka'
      interval: 2s
      retries: 30

  topics:
    image: confluentinc/cp-kafka:7.8.0
    depends_on: [kafka]
    command: >-
      bash -c 'dub wait kafka 9093 60 && ub kafka-ready 1 60 --bootstrap-servers=kafka:9093 &&
      /bin/kafka-topics --bootstrap-server kafka:9093 --create --if-not-exists --topic invoices'

volumes:
  data:
