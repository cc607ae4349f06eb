# An init service uses the JVM of Confluent's image to create a keystore.
x-test:
  error: keep the original image for this service

services:
  certificates:
    image: confluentinc/cp-kafka:7.9.0
    command: keytool -genkeypair -keyalg EC -dname CN=kafka -keystore /etc/kafka/secrets/kafka.jks -storepass changeit
