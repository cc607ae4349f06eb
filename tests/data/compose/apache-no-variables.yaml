# A single node without any configuration, whose volume is above the one that the image declares.
services:
  kafka:
    image: apache/kafka-native:4.0.0
    command: /etc/kafka/docker/run
    ports: ["9092:9092"]
    volumes:
      - data:/var/lib/kafka
    healthcheck:
      test: [CMD, /etc/kafka/docker/healthcheck]
      interval: 2s
      retries: 30

volumes:
  data:
