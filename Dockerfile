# Build with "docker build -t chronik ." or "make image". Both build stages run on the builder's own architecture,
# so --platform linux/amd64,linux/arm64 needs no emulation.
ARG BUILDER=docker.io/library/golang:1.26-bookworm

FROM --platform=$BUILDPLATFORM $BUILDER AS rootfs
ARG TARGETARCH
COPY deploy/image /src
RUN sh /src/rootfs.sh "$TARGETARCH" /rootfs

FROM --platform=$BUILDPLATFORM $BUILDER AS build
ARG TARGETARCH
ARG VERSION
WORKDIR /src
COPY . .
RUN --mount=type=cache,target=/go/pkg/mod --mount=type=cache,target=/root/.cache/go-build \
    CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -ldflags "-s -w ${VERSION:+-X main.version=$VERSION}" \
    -o /chronik-server ./cmd/chronik-server

FROM scratch
LABEL org.opencontainers.image.title="Chronik" \
      org.opencontainers.image.description="A Kafka-compatible broker" \
      org.opencontainers.image.source="https://github.com/chronik-stream/chronik" \
      org.opencontainers.image.licenses="Apache-2.0 AND GPL-2.0-only AND GPL-3.0-or-later AND LGPL-2.1-or-later AND MPL-2.0"
COPY --from=rootfs /rootfs /
COPY LICENSE NOTICE /usr/share/doc/chronik/
COPY --from=build /chronik-server /usr/bin/
ENV PATH=/usr/local/bin:/usr/bin:/bin \
    CHRONIK_KAFKA_ENV=true
# Numeric, so that Kubernetes can verify runAsNonRoot. The images of Apache Kafka and Confluent use the same ID.
USER 1000
WORKDIR /home/chronik
VOLUME /var/lib/kafka/data
EXPOSE 9092
HEALTHCHECK --interval=5s --timeout=10s --start-period=5m CMD ["/usr/libexec/chronik/healthcheck"]
ENTRYPOINT ["/usr/bin/entrypoint"]
