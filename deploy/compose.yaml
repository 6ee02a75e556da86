# Three nodes of Hawser, and agents that answer customers, on one machine:
#
#   make images
#   docker compose -f deploy/compose.yaml up -d      # or podman-compose
#   curl http://127.0.0.1:8080/ask/alice -d "Where is my parcel?"
#
# Connections are encrypted, and every program has a certificate or a token with its own rights. In a
# node's container you are the administrator:
#
#   docker compose -f deploy/compose.yaml exec n1 hawser agent list
x-node: &node
  image: ${HAWSER_IMAGE:-hawser}
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    keys: {condition: service_completed_successfully}
  healthcheck:
    test: [CMD, hawser, cluster, status]
    interval: 10s
    timeout: 5s
    start_period: 30s

x-settings: &settings
  HAWSER_BOOTSTRAP_EXPECT: "3"
  HAWSER_JOIN: n1:7421,n2:7421,n3:7421
  HAWSER_CLUSTER_SECRET_FILE: /keys/secret
  HAWSER_TLS_CERT: /keys/node.pem
  HAWSER_TLS_KEY: /keys/node-key.pem
  HAWSER_TLS_CLIENT_CA: /keys/ca.pem
  HAWSER_ADMIN_TOKEN_FILE: /keys/admin-token
  HAWSER_CLIENT_ADDR: 0.0.0.0:7420
  HAWSER_PEER_ADDR: 0.0.0.0:7421
  HAWSER_GOSSIP_ADDR: 0.0.0.0:7422
  HAWSER_HTTP_ADDR: 0.0.0.0:7480
  HAWSER_OPEN_PROBES: "true"
  # For commands in the container, such as the health check.
  HAWSER_TLS_CA: /keys/ca.pem
  HAWSER_TOKEN_FILE: /keys/admin-token

x-agent: &agent
  image: ${HAWSER_SUPPORT_IMAGE:-hawser-support}
  restart: unless-stopped
  depends_on:
    support-rights: {condition: service_completed_successfully}
  environment:
    HAWSER_ENDPOINTS: n1:7420,n2:7420,n3:7420
    HAWSER_TLS_CA: /keys/ca.pem
    HAWSER_TLS_CLIENT_CERT: /keys/support.pem
    HAWSER_TLS_CLIENT_KEY: /keys/support-key.pem
  volumes: [support:/keys:ro]
  healthcheck:
    test: [CMD, /support, probe, "http://127.0.0.1:8080/ready"]
    interval: 10s
    timeout: 5s
    start_period: 30s

services:
  # Makes what the nodes share, once: a secret, a certificate, and the administrator's token.
  keys:
    image: ${HAWSER_IMAGE:-hawser}
    command: [cluster, prepare, /data, --host, "n1,n2,n3", --valid-for, 10y]
    volumes: [keys:/data]

  # Makes the certificate of the agents, once, and says what they may do: write below support/.
  support-keys:
    image: ${HAWSER_IMAGE:-hawser}
    command: [cert, create-client, support, --if-missing, --valid-for, 10y, --dir, /data, --ca, /keys/ca.pem, --ca-key, /keys/ca-key.pem]
    depends_on:
      keys: {condition: service_completed_successfully}
    volumes: [support:/data, keys:/keys:ro]
  support-rights:
    image: ${HAWSER_IMAGE:-hawser}
    command: [access, grant, support, write, support, --timeout, 5m]
    depends_on:
      support-keys: {condition: service_completed_successfully}
      n1: {condition: service_started}
      n2: {condition: service_started}
      n3: {condition: service_started}
    environment: {HAWSER_ENDPOINTS: "n1:7420,n2:7420,n3:7420", HAWSER_TLS_CA: /keys/ca.pem, HAWSER_TOKEN_FILE: /keys/admin-token}
    volumes: [keys:/keys:ro]

  n1:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n1, HAWSER_ADVERTISE_HOST: n1}
    volumes: [n1:/data, keys:/keys:ro]
    ports: ["127.0.0.1:7420:7420", "127.0.0.1:7480:7480"]

  n2:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n2, HAWSER_ADVERTISE_HOST: n2}
    volumes: [n2:/data, keys:/keys:ro]
    ports: ["127.0.0.1:7430:7420", "127.0.0.1:7490:7480"]

  n3:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n3, HAWSER_ADVERTISE_HOST: n3}
    volumes: [n3:/data, keys:/keys:ro]
    ports: ["127.0.0.1:7440:7420", "127.0.0.1:7500:7480"]

  # One agent in two processes: one answers, the other one goes on when that dies.
  desk-1: {<<: *agent, command: [serve, desk-1, "0.0.0.0:8080"]}
  desk-2: {<<: *agent, command: [serve, desk-2, "0.0.0.0:8080"]}

  # Takes questions over HTTP. Each of these processes may be asked: other containers find one that
  # runs at http://web:8080.
  web-1:
    <<: *agent
    command: [web, "0.0.0.0:8080"]
    ports: ["127.0.0.1:8080:8080"]
    networks: {default: {aliases: [web]}}
  web-2:
    <<: *agent
    command: [web, "0.0.0.0:8080"]
    ports: ["127.0.0.1:8081:8080"]
    networks: {default: {aliases: [web]}}

volumes:
  keys:
  support:
  n1:
  n2:
  n3:
