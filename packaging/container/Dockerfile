# An image that can replace apache/kafka. See docs/broker/containers.md.
#
#     docker build -f packaging/container/Dockerfile -t logbus .
#
# In an unpacked release archive, add `--build-arg BINARY=prebuilt` to use its binary instead of compiling.
ARG BASE=docker.io/library/debian:trixie-slim
ARG BINARY=compiled

FROM docker.io/library/rust:1.95-slim-trixie AS compiled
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

# Health checks and `command:` lines written for Kafka's Alpine image use these programs, and syntax that dash lacks.
RUN apt-get update \
    && apt-get install -y --no-install-recommends busybox ca-certificates libgssapi-krb5-2 netcat-openbsd procps \
    && rm -rf /var/lib/apt/lists/* \
    && for name in netstat nslookup wget; do ln -s /usr/bin/busybox "/usr/local/bin/$name"; done \
    && ln -sf bash /bin/sh

COPY --from=binary /logbus /usr/local/bin/logbus
COPY packaging/container/run packaging/container/healthcheck /etc/kafka/docker/
COPY packaging/container/server.properties /opt/kafka/config/

# The user ID is that of Kafka's image, so that existing volumes stay writable. Group 0 is for platforms that assign a
# random user. Kubernetes manifests may name Kafka's entry point, which only runs its arguments.
RUN useradd --uid 1000 --user-group --create-home --shell /bin/bash appuser \
    && install -d -o appuser -g root -m 0775 /var/lib/kafka /var/lib/kafka/data /tmp/kafka-logs \
        /tmp/kraft-combined-logs /etc/kafka/secrets /mnt/shared/config /opt/kafka/config /opt/kafka/bin \
        /bitnami/kafka \
    && chown appuser /opt/kafka/config/server.properties \
    && logbus links install /opt/kafka/bin \
    && ln -s /usr/bin/env /__cacert_entrypoint.sh

# Testcontainers edits and runs the scripts of Confluent's image, and writes zookeeper.properties to the working directory.
COPY packaging/container/confluent /etc/confluent/docker
RUN mv /etc/confluent/docker/zookeeper-server-start /usr/local/bin/ \
    && chown -R appuser:root /etc/confluent/docker \
    && chmod -R g+w /etc/confluent/docker \
    && install -o appuser -g root -m 0660 /dev/null /etc/kafka/kafka.properties \
    && install -o appuser -g root -m 0660 /dev/null /zookeeper.properties

ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/opt/kafka/bin
USER 1000:1000
EXPOSE 9092
VOLUME ["/var/lib/kafka/data"]
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m --retries=6 CMD ["/etc/kafka/docker/healthcheck"]
# Not an ENTRYPOINT, so that `command:` replaces it, as in Kafka's image.
CMD ["/etc/kafka/docker/run"]
