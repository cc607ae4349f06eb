# An image that can replace apache/kafka, confluentinc/cp-kafka and bitnami/kafka. See docs/broker/containers.md.
#
#     docker build -f packaging/container/Dockerfile -t logbus .
#
# In an unpacked release archive, add `--build-arg BINARY=prebuilt` to use its binary instead of compiling.
ARG BASE=docker.io/library/debian:trixie-slim
ARG BINARY=compiled

FROM docker.io/library/rust:1.100-slim-trixie AS compiled
WORKDIR /source
COPY . .
RUN cargo build --release --locked --bin logbus && cp target/release/logbus /logbus

FROM scratch AS prebuilt
COPY logbus /logbus

FROM ${BINARY} AS binary

FROM ${BASE}
LABEL org.opencontainers.image.title="logbus" \
      org.opencontainers.image.description="A Kafka-compatible broker, an admin daemon and tools" \
      org.opencontainers.image.licenses="Apache-2.0"

# Health checks and `command:` lines written for the other images use these programs, and syntax that dash lacks.
RUN apt-get update \
    && apt-get install -y --no-install-recommends busybox ca-certificates curl iproute2 libgssapi-krb5-2 netcat-openbsd \
        openssl procps \
    && rm -rf /var/lib/apt/lists/* \
    && for name in netstat nslookup ping telnet wget; do ln -s /usr/bin/busybox "/usr/local/bin/$name"; done \
    && ln -sf bash /bin/sh

# The image's own scripts are outside /etc/kafka, where users mount volumes.
COPY --from=binary /logbus /usr/local/bin/logbus
COPY packaging/container/environment packaging/container/healthcheck packaging/container/launch \
    packaging/container/run packaging/container/setup-bitnami packaging/container/start \
    packaging/container/write-config /usr/local/lib/logbus/
COPY packaging/container/keytool /usr/local/bin/
COPY packaging/container/apache /etc/kafka/docker
COPY packaging/container/bitnami /opt/bitnami/scripts/kafka
COPY packaging/container/bitnami-libraries /opt/bitnami/scripts
COPY packaging/container/confluent /etc/confluent/docker
COPY packaging/container/server.properties /opt/kafka/config/

# The paths of the other images' tools and sample files. The files for Kafka 3 have a static quorum.
RUN mkdir -p /opt/kafka/config/kraft /etc/kafka/kraft /opt/bitnami/kafka/config/certs \
    && logbus links install /opt/kafka/bin >/dev/null \
    && logbus links install /usr/bin >/dev/null \
    && logbus links install /opt/bitnami/kafka/bin >/dev/null \
    && mv /etc/confluent/docker/bin/cub /etc/confluent/docker/bin/zookeeper-server-start /usr/local/bin/ \
    && for name in cub dub ub; do ln -s /usr/local/bin/cub "/usr/bin/$name"; done \
    && for name in dub ub; do ln -s cub "/usr/local/bin/$name"; done \
    && for name in entrypoint.sh run.sh; do ln -s "/opt/bitnami/scripts/kafka/$name" "/$name"; done \
    && ln -s /usr/bin/env /__cacert_entrypoint.sh \
    && sed 's/^controller.quorum.bootstrap.servers=/controller.quorum.voters=1@/' /opt/kafka/config/server.properties \
        | tee /opt/kafka/config/kraft/server.properties >/etc/kafka/kraft/server.properties \
    && for directory in /etc/kafka /opt/kafka/config /opt/bitnami/kafka/config; do \
        echo bootstrap.servers=localhost:9092 | tee "$directory/producer.properties" >"$directory/consumer.properties"; \
    done

# The user ID is that of Apache's and Confluent's images, so that their volumes stay writable. Group 0 is for Bitnami's
# user 1001, and for platforms that assign a random user. Testcontainers edits the scripts of Confluent's image, and
# writes zookeeper.properties to the working directory.
RUN useradd --uid 1000 --user-group --create-home --shell /bin/bash appuser \
    && mkdir -p /var/lib/kafka/data /var/log/kafka /tmp/kafka-logs /tmp/kraft-combined-logs /etc/kafka/secrets \
        /mnt/shared/config /opt/kafka/logs /opt/bitnami/kafka/logs /bitnami/kafka/config /bitnami/kafka/data \
    && for directory in /var/lib/kafka /var/log/kafka /tmp/kafka-logs /tmp/kraft-combined-logs /etc/kafka \
        /etc/confluent/docker /mnt/shared/config /opt/kafka /opt/bitnami/kafka /bitnami; do \
        chown -hR appuser:root "$directory" && chmod -R g+w "$directory" || exit 1; \
    done \
    && chmod o-r /opt/bitnami/kafka/config/*.properties \
    && install -o appuser -g root -m 0660 /dev/null /etc/kafka/kafka.properties \
    && install -o appuser -g root -m 0660 /dev/null /zookeeper.properties

ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin
# The paths that commands for Bitnami's image use. Its KAFKA_LOG_DIR is missing, because that sets log.dir in the others.
ENV KAFKA_HOME=/opt/bitnami/kafka KAFKA_BASE_DIR=/opt/bitnami/kafka KAFKA_CONF_DIR=/opt/bitnami/kafka/config \
    KAFKA_CONF_FILE=/opt/bitnami/kafka/config/server.properties KAFKA_CERTS_DIR=/opt/bitnami/kafka/config/certs \
    KAFKA_VOLUME_DIR=/bitnami/kafka KAFKA_DATA_DIR=/bitnami/kafka/data KAFKA_INITSCRIPTS_DIR=/docker-entrypoint-initdb.d
USER 1000:1000
EXPOSE 9092
VOLUME ["/var/lib/kafka/data"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m --retries=6 CMD ["/usr/local/lib/logbus/healthcheck"]
# Not an ENTRYPOINT, so that `command:` replaces it, as in Kafka's image.
CMD ["/usr/local/lib/logbus/start"]
