# Three nodes of Hawser and two LangGraph servers on one machine. docs/langgraph-production.md
# builds the two images, and writes the project's secrets into the file .env.
x-server: &server
  image: ${APP_IMAGE:-langgraph-app}
  command: [--grace, "60"]
  stop_grace_period: 75s # --grace, and 15 s for the exit
  restart: unless-stopped
  depends_on:
    server-rights: {condition: service_completed_successfully}
  env_file: .env
  environment:
    HAWSER_URL: https://n1:7480,https://n2:7480,https://n3:7480
    HAWSER_NAMESPACE: &namespace langgraph-app
    HAWSER_TLS_CA: /keys/ca.pem
    HAWSER_TLS_CLIENT_CERT: /keys/server.pem
    HAWSER_TLS_CLIENT_KEY: /keys/server-key.pem
  volumes: [server-keys:/keys:ro]
  read_only: true
  tmpfs: [/tmp]
  # Other containers reach both servers at http://langgraph-app:8000.
  networks: {default: {aliases: [langgraph-app]}}
  healthcheck:
    test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:8000/ok')"]
    interval: 10s
    timeout: 10s
    start_period: 5m

x-node: &node
  image: &hawser ${HAWSER_IMAGE:-hawser}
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
  # For commands in the container, such as the health check.
  HAWSER_NAMESPACE: *namespace
  HAWSER_TLS_CA: /keys/ca.pem
  HAWSER_TOKEN_FILE: /keys/admin-token

services:
  server-1: {<<: *server, ports: ["127.0.0.1:8001:8000"]}
  server-2: {<<: *server, ports: ["127.0.0.1:8002:8000"]}

  n1:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n1, HAWSER_ADVERTISE_HOST: n1}
    volumes: [n1:/data, keys:/keys:ro]
  n2:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n2, HAWSER_ADVERTISE_HOST: n2}
    volumes: [n2:/data, keys:/keys:ro]
  n3:
    <<: *node
    environment: {<<: *settings, HAWSER_NAME: n3, HAWSER_ADVERTISE_HOST: n3}
    volumes: [n3:/data, keys:/keys:ro]

  # Creates the cluster secret, the nodes' certificate and the administrator's token, once.
  keys:
    image: *hawser
    command: [cluster, prepare, /data, --host, "n1,n2,n3", --valid-for, 10y]
    volumes: [keys:/data]

  # Creates the servers' certificate, once.
  server-keys:
    image: *hawser
    command: [cert, create-client, server, --if-missing, --valid-for, 10y, --dir, /data, --ca, /keys/ca.pem, --ca-key, /keys/ca-key.pem]
    depends_on:
      keys: {condition: service_completed_successfully}
    volumes: [server-keys:/data, keys:/keys:ro]

  # Waits for the cluster, and gives the servers their namespace.
  server-rights:
    image: *hawser
    command: [access, grant, server, operate, --namespace, *namespace, --timeout, 5m]
    depends_on:
      server-keys: {condition: service_completed_successfully}
      n1: {condition: service_started}
      n2: {condition: service_started}
      n3: {condition: service_started}
    environment: {HAWSER_ENDPOINTS: "n1:7420,n2:7420,n3:7420", HAWSER_TLS_CA: /keys/ca.pem, HAWSER_TOKEN_FILE: /keys/admin-token}
    volumes: [keys:/keys:ro]

volumes:
  keys:
  server-keys:
  n1:
  n2:
  n3:
