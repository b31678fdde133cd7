# A trial cluster on one machine: three nodes behind an agent (port 6300), Prometheus with alerts
# (http://localhost:9090) and Grafana with a dashboard (http://localhost:3000).
#   docker compose -f docker/compose.yaml up --build
# To start only the nodes, append: node1 node2 node3
# To set a password, put it in a world-readable file, because the containers run as other users:
#   PAXLOCK_PASSWORD_FILE=$PWD/password docker compose -f docker/compose.yaml up --build
# To record the lock history in PostgreSQL:
#   PAXLOCK_HISTORY=postgres://paxlock@postgres/paxlock docker compose -f docker/compose.yaml --profile history up --build
# In production, run each node on its own machine and set a password.
x-node: &node
  image: ${PAXLOCK_IMAGE:-paxlock}
  # Only node1 builds or pulls the image: three concurrent builds of one tag can fail.
  pull_policy: never
  restart: unless-stopped
  # Each node may bootstrap once. The record is on another volume, so lost data never produces a second cluster.
  entrypoint: ["sh", "-ec"]
  command:
    - |
      record=/var/lib/paxlock-bootstrapped/$$PAXLOCK_NODE_ID
      if [ ! -e $$record ]; then
        : >/var/lib/paxlock/bootstrap.signal
        : >$$record
      fi
      exec node /opt/paxlock/dist/cli/main.js serve
  # A node transfers leadership before it stops.
  stop_grace_period: 30s
  # The file has the same path in the container as on the host, so one variable is enough.
  secrets: [{ source: password, target: "${PAXLOCK_PASSWORD_FILE:-/run/secrets/password}" }]

x-environment: &environment
  PAXLOCK_PEERS: 1=node1:16379,2=node2:16379,3=node3:16379
  PAXLOCK_PEER_BIND: "*:16379"
  # Only for the value restore. With yes, a node whose volume is missing could start a second cluster.
  PAXLOCK_BOOTSTRAP: ${PAXLOCK_BOOTSTRAP:-no}
  PAXLOCK_HTTP_PORT: 8080
  PAXLOCK_SENTINEL_PORT: 26379
  # Sentinel clients receive the published addresses. For clients in containers, remove all PAXLOCK_ANNOUNCE lines.
  PAXLOCK_ANNOUNCE_HOST: 127.0.0.1
  PAXLOCK_HISTORY: ${PAXLOCK_HISTORY:-}
  PAXLOCK_REQUIREPASS_FILE: ${PAXLOCK_PASSWORD_FILE:-}
  # Ports are published on the loopback interface only. If others can reach them or the containers' addresses,
  # set a password and peer TLS, and remove this.
  PAXLOCK_PROTECTED_MODE: "no"
  # Without a password, HTTP requests must use localhost, an IP address or one of these names (DNS rebinding).
  PAXLOCK_HTTP_ALLOWED_HOSTS: node1,node2,node3

services:
  node1:
    <<: *node
    pull_policy: if_not_present
    build:
      context: ..
      dockerfile: docker/Dockerfile
      args:
        BASE: ${PAXLOCK_BASE:-node:26-bookworm-slim}
    environment:
      <<: *environment
      PAXLOCK_NODE_ID: 1
      PAXLOCK_ANNOUNCE_PORT: 6379
      PAXLOCK_ANNOUNCE_SENTINEL_PORT: 26379
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:26379:26379", "127.0.0.1:8080:8080"]
    volumes: ["node1:/var/lib/paxlock", "bootstrapped:/var/lib/paxlock-bootstrapped"]
  node2:
    <<: *node
    environment:
      <<: *environment
      PAXLOCK_NODE_ID: 2
      PAXLOCK_ANNOUNCE_PORT: 6380
      PAXLOCK_ANNOUNCE_SENTINEL_PORT: 26380
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:26380:26379", "127.0.0.1:8081:8080"]
    volumes: ["node2:/var/lib/paxlock", "bootstrapped:/var/lib/paxlock-bootstrapped"]
  node3:
    <<: *node
    environment:
      <<: *environment
      PAXLOCK_NODE_ID: 3
      PAXLOCK_ANNOUNCE_PORT: 6381
      PAXLOCK_ANNOUNCE_SENTINEL_PORT: 26381
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:26381:26379", "127.0.0.1:8082:8080"]
    volumes: ["node3:/var/lib/paxlock", "bootstrapped:/var/lib/paxlock-bootstrapped"]
  # Applications log in themselves. In production, run an agent beside each application.
  agent:
    image: ${PAXLOCK_IMAGE:-paxlock}
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 30s
    command: ["agent", "--allow-remote", "--address", "node1:6379,node2:6379,node3:6379"]
    ports: ["127.0.0.1:6300:6379"]
    depends_on: [node1, node2, node3]
  prometheus:
    image: prom/prometheus:latest
    restart: unless-stopped
    command: ["--config.file=/etc/prometheus/prometheus.yaml"]
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yaml:/etc/prometheus/prometheus.yaml:ro
      - ./helm/files/alerts.yaml:/etc/prometheus/alerts.yaml:ro
    secrets: [password]
  grafana:
    image: grafana/grafana:latest
    restart: unless-stopped
    environment:
      # Read-only access without a login. The port is published on the loopback interface only.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/paxlock-dashboards/dashboard.json
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/datasource.yaml:/etc/grafana/provisioning/datasources/paxlock.yaml:ro
      - ./grafana/dashboards.yaml:/etc/grafana/provisioning/dashboards/paxlock.yaml:ro
      - ./helm/files/dashboard.json:/etc/paxlock-dashboards/dashboard.json:ro
    depends_on: [prometheus]
  postgres:
    image: postgres:17-alpine
    profiles: [history]
    restart: unless-stopped
    environment:
      POSTGRES_USER: paxlock
      # No password is needed. The port is not published, but this machine can reach the container's address.
      POSTGRES_HOST_AUTH_METHOD: trust
    volumes: ["postgres:/var/lib/postgresql/data"]

volumes:
  bootstrapped:
  postgres:
  node1:
  node2:
  node3:

secrets:
  password:
    file: ${PAXLOCK_PASSWORD_FILE:-./no-password}
