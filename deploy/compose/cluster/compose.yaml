# Three nodes with the web console (http://localhost:8080) and Prometheus (http://localhost:9090).
# Clients on the host connect to localhost:9092, 9093 or 9094, and containers to chronik-1:19092 and so on.
# Nothing requires authentication, so all ports are published on loopback only.
name: chronik-cluster

x-node: &node
  image: chronik
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 90s

x-settings: &settings
  CHRONIK_PEERS: 1@chronik-1:5001,2@chronik-2:5001,3@chronik-3:5001
  CHRONIK_LISTENERS: CONTAINERS://:19092,HOST://:9092
  CHRONIK_LISTENER_SECURITY_PROTOCOL_MAP: CONTAINERS:PLAINTEXT,HOST:PLAINTEXT
  CHRONIK_INTER_BROKER_LISTENER_NAME: CONTAINERS
  CHRONIK_ADMIN_ADDR: 0.0.0.0:9644

services:
  chronik-1:
    <<: *node
    build: ../../..
    environment:
      <<: *settings
      CHRONIK_NODE_ID: 1
      CHRONIK_ADVERTISED_LISTENERS: CONTAINERS://chronik-1:19092,HOST://localhost:9092
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["data-1:/var/lib/kafka/data"]

  chronik-2:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: 2
      CHRONIK_ADVERTISED_LISTENERS: CONTAINERS://chronik-2:19092,HOST://localhost:9093
    ports: ["127.0.0.1:9093:9092"]
    volumes: ["data-2:/var/lib/kafka/data"]

  chronik-3:
    <<: *node
    environment:
      <<: *settings
      CHRONIK_NODE_ID: 3
      CHRONIK_ADVERTISED_LISTENERS: CONTAINERS://chronik-3:19092,HOST://localhost:9094
    ports: ["127.0.0.1:9094:9092"]
    volumes: ["data-3:/var/lib/kafka/data"]

  console:
    image: chronik
    pull_policy: never
    restart: unless-stopped
    command: console -b chronik-1:19092,chronik-2:19092,chronik-3:19092 --listen :8080 --allow-anonymous
    healthcheck:
      test: [CMD, wget, -qO-, "http://127.0.0.1:8080/healthz"]
    ports: ["127.0.0.1:8080:8080"]

  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro,z
      - ../../prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro,z

volumes:
  data-1:
  data-2:
  data-3:
