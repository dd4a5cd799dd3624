# One node that also takes the place of a cp-schema-registry service, with the web console (http://localhost:8080).
# Clients on the host connect to localhost:9092 and http://localhost:8081, and containers to chronik:19092 and
# http://schema-registry:8081. Nothing requires authentication, so all ports are published on loopback only.
name: chronik-schema-registry

services:
  chronik:
    image: chronik
    build: ../../..
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 90s
    environment:
      CHRONIK_LISTENERS: CONTAINERS://:19092,HOST://:9092
      CHRONIK_ADVERTISED_LISTENERS: CONTAINERS://chronik:19092,HOST://localhost:9092
      CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,HOST:PLAINTEXT
      CHRONIK_INTER_BROKER_LISTENER_NAME: CONTAINERS
      CHRONIK_REGISTRY_LISTENERS: http://:8081
    networks:
      default:
        aliases: [schema-registry] # applications keep their URL
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:8081:8081"]
    volumes: ["data:/var/lib/kafka/data"]

  console:
    image: chronik
    pull_policy: never
    restart: unless-stopped
    command: console -b chronik:19092 --schema-registry http://schema-registry:8081 --listen :8080 --allow-anonymous
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8080/healthz"]
    ports: ["127.0.0.1:8080:8080"]

volumes:
  data:
