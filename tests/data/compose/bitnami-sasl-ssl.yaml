# Bitnami's users and certificates, as its own user. The health check uses the client file that the image completes.
x-test:
  # The client authenticates as the second user, whose SCRAM credential is created with the cluster.
  client-properties:
    security.protocol: SASL_SSL
    ssl.truststore.type: PEM
    ssl.truststore.location: ../fixtures/tls/ca.pem
    sasl.mechanism: SCRAM-SHA-256
    sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required username="bob" password="bob-secret";

services:
  kafka:
    image: bitnamilegacy/kafka:4.0.0
    user: "1001:0"
    command: /opt/bitnami/scripts/kafka/run.sh
    ports: ["9092:9092"]
    volumes:
      - data:/bitnami/kafka
      - ../fixtures/tls/broker.p12:/opt/bitnami/kafka/config/certs/kafka.keystore.jks:ro
      - ../fixtures/tls/trust.jks:/opt/bitnami/kafka/config/certs/kafka.truststore.jks:ro
    environment:
      KAFKA_NODE_ID_COMMAND: echo 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: localhost:9093
      KAFKA_INITIAL_CONTROLLERS: 0@localhost:9093:bG9nYnVzLWNvbXBvc2UtMw
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: SASL_SSL
      KAFKA_CFG_LISTENERS: SASL_SSL://:9092,CONTROLLER://:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_SSL://localhost:9092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_SSL:SASL_SSL,CONTROLLER:SASL_PLAINTEXT
      KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
      KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: SCRAM-SHA-512
      KAFKA_CONTROLLER_PASSWORD: controller-secret
      KAFKA_INTER_BROKER_USER: node
      KAFKA_INTER_BROKER_PASSWORD: node-secret
      KAFKA_CLIENT_LISTENER_NAME: SASL_SSL
      KAFKA_CLIENT_USERS: ann,bob
      KAFKA_CLIENT_PASSWORDS: ann-secret,bob-secret
      KAFKA_CERTIFICATE_PASSWORD: changeit
    healthcheck:
      test: >-
        kafka-topics.sh --bootstrap-server localhost:9092 --list
        --command-config /opt/bitnami/kafka/config/consumer.properties
      interval: 2s
      retries: 30

volumes:
  data:
