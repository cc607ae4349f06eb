# The broker must not start without the authorizer of the template, even if the command ignores the error of configure.
services:
  kafka:
    image: confluentinc/cp-kafka:7.9.0
    command:
      - bash
      - -c
      - |
        cd /etc/confluent/docker
        echo authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer >> kafka.properties.template
        ./configure
        exec ./launch

x-test:
  error:
    - cannot render /etc/confluent/docker/kafka.properties.template
