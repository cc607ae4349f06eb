# Three nodes, each a broker and a controller. Clients connect to localhost:9092 from the host, and to kafka-1:19092
# from other containers.
name: logbus-cluster

x-node: &node
  image: ${LOGBUS_IMAGE:-logbus}
  read_only: true
  stop_grace_period: 2m

x-settings: &settings
  # Generate your own with `logbus storage random-uuid`, before the first start.
  CLUSTER_ID: bG9nYnVzLWNvbXBvc2UtMw
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_LISTENERS: HOST://:9092,INTERNAL://:19092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_LOG_DIRS: /var/lib/kafka/data
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9092,INTERNAL://kafka-1:19092

  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["127.0.0.1:9192:9092"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9192,INTERNAL://kafka-2:19092

  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["127.0.0.1:9292:9092"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:9292,INTERNAL://kafka-3:19092

volumes:
  data-1:
  data-2:
  data-3:
