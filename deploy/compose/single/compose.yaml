# One node. Clients on the host connect to localhost:9092, and containers to chronik:19092.
name: chronik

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
    # Clients do not authenticate, so the port is published on loopback only.
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data:/var/lib/kafka/data"]

volumes:
  data:
