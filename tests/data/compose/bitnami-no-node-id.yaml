# Compose also starts a template that is listed among the services. It must not take the ID of a real node.
x-test:
  error: set KAFKA_CFG_NODE_ID

services:
  template:
    image: bitnami/kafka:3.9
    environment:
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@first:9093,2@second:9093,3@third:9093
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
