# PEM files in Bitnami's directory for mounted files. Client certificates are required by default.
x-test:
  # The client authenticates with its certificate.
  client-properties:
    security.protocol: SSL
    ssl.truststore.type: PEM
    ssl.truststore.location: ../fixtures/tls/ca.pem
    ssl.keystore.type: PKCS12
    ssl.keystore.location: ../fixtures/tls/client.p12
    ssl.keystore.password: changeit

services:
  kafka:
    image: bitnami/kafka:3.9
    ports: ["9092:9092"]
    volumes:
      - ../fixtures/tls/broker.pem:/bitnami/kafka/config/certs/kafka.keystore.key:ro
      - ../fixtures/tls/broker.pem:/bitnami/kafka/config/certs/kafka.keystore.pem:ro
      - ../fixtures/tls/ca.pem:/bitnami/kafka/config/certs/kafka.truststore.pem:ro
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@localhost:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: CLIENT://localhost:9092,INTERNAL://kafka:9094
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:SSL,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT
      KAFKA_TLS_TYPE: PEM
    healthcheck:
      test: kafka-cluster.sh cluster-id --bootstrap-server localhost:9094
      interval: 2s
      retries: 30
