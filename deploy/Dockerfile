# A coordinator. From the root of the repository:
#
#   docker build -f deploy/Dockerfile -t whereq/libra .
#   docker run -e LIBRA_SESSION_MODE=ISOLATED whereq/libra
#
# Everything can be set by LIBRA_* (deploy/application.yml), or by an application.yml mounted in
# /etc/libra. Registry and results are in the volume. Podman keeps the health check only with
# `--format docker`.
ARG BUILD_BASE=docker.io/library/rust:1.95-slim-bookworm
ARG BASE=docker.io/library/debian:bookworm-slim
# The image of deploy/spark/Dockerfile.
ARG SPARK_BASE=docker.io/whereq/libra-spark:4.3.0

FROM ${BUILD_BASE} AS build
WORKDIR /src
COPY . .
# Symbols stay, for the traces of panics; lines do not.
ENV CARGO_PROFILE_RELEASE_STRIP=debuginfo
RUN --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    cargo build --release --locked --package libra \
    && install -D target/release/libra /out/libra \
    && install -D -m 644 /etc/ssl/certs/ca-certificates.crt /out/ca-certificates.crt

# With Spark beside it, for sessions with servers of their own (deploy/docs/launcher.md):
#
#   docker build -f deploy/Dockerfile --target with-spark -t whereq/libra-with-spark .
FROM ${SPARK_BASE} AS with-spark
USER 0:0
# `deploy/release` sets it. Then two builds give the same bytes.
ARG SOURCE_DATE_EPOCH
RUN groupadd --gid 10001 libra \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/libra --no-create-home --shell /usr/sbin/nologin libra \
    && install -d -o 10001 -g 10001 -m 750 /var/lib/libra \
    && install -d /etc/libra
COPY --from=build /out/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/libra /usr/local/bin/libra
ENV LIBRA_NODE_HTTP=0.0.0.0:8080 \
    LIBRA_NODE_GRPC=0.0.0.0:9090 \
    LIBRA_NODE_CONNECT=0.0.0.0:15003 \
    LIBRA_NODE_FLIGHT=0.0.0.0:32010 \
    LIBRA_NODE_LIVY=0.0.0.0:8998 \
    LIBRA_NODE_THRIFT=0.0.0.0:10000 \
    LIBRA_NODE_DATA_DIR=/var/lib/libra
USER 10001:10001
WORKDIR /etc/libra
VOLUME /var/lib/libra
EXPOSE 8080 8998 9090 10000 15003 32010
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["libra", "health"]
ENTRYPOINT ["libra"]
CMD ["serve"]

FROM ${BASE}
LABEL org.opencontainers.image.title="Libra" \
      org.opencontainers.image.description="Spark SQL for many, over REST: a coordinator in front of Spark Connect" \
      org.opencontainers.image.licenses="Apache-2.0"
ARG SOURCE_DATE_EPOCH
RUN groupadd --gid 10001 libra \
    && useradd --uid 10001 --gid 10001 --home-dir /var/lib/libra --no-create-home --shell /usr/sbin/nologin libra \
    && install -d -o 10001 -g 10001 -m 750 /var/lib/libra \
    && install -d /etc/libra
# `--build-arg KERBEROS=1` adds the library for deploy/docs/kerberos.md. The image with Spark has it already.
ARG KERBEROS=""
# hadolint ignore=DL3008
RUN if [ -n "$KERBEROS" ]; then \
      apt-get update \
      && apt-get install -y --no-install-recommends libgssapi-krb5-2 \
      && rm -rf /var/lib/apt/lists/*; \
    fi
COPY LICENSE /usr/share/doc/libra/LICENSE
# For `sc://…;use_ssl=true`.
COPY --from=build /out/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /out/libra /usr/local/bin/libra
# Where a container listens and writes is no matter of the file that is mounted into it: so a file
# with nothing but `libra.session.mode` is a whole configuration.
ENV LIBRA_NODE_HTTP=0.0.0.0:8080 \
    LIBRA_NODE_GRPC=0.0.0.0:9090 \
    LIBRA_NODE_CONNECT=0.0.0.0:15003 \
    LIBRA_NODE_FLIGHT=0.0.0.0:32010 \
    LIBRA_NODE_LIVY=0.0.0.0:8998 \
    LIBRA_NODE_THRIFT=0.0.0.0:10000 \
    LIBRA_NODE_DATA_DIR=/var/lib/libra
USER 10001:10001
WORKDIR /etc/libra
VOLUME /var/lib/libra
EXPOSE 8080 8998 9090 10000 15003 32010
# Healthy is who serves. Who restarts what is unhealthy asks for `--probe liveness` instead: a node
# without a majority is not ready, and is not helped by a restart.
HEALTHCHECK --interval=5s --timeout=5s --start-period=30s --retries=3 CMD ["libra", "health"]
ENTRYPOINT ["libra"]
CMD ["serve"]
