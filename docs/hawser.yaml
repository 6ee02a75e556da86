# Configuration of a node, for "hawser server --config". The keys are the flag names.
# To use an optional setting, remove the # in front of its key.
# Check changes before a restart: hawser server --config FILE --check

# Unique name of this node.
name: n1

# Directory for all of the node's data.
data-dir: /var/lib/hawser

# The same secret on every node, mode 0600: hawser secret generate -f /etc/hawser/secret
cluster-secret-file: /etc/hawser/secret

# Number and peer addresses of the nodes that bootstrap the cluster, including this one.
# A node that joins later needs only join.
bootstrap-expect: 3
join:
  - 10.0.0.1:7421
  - 10.0.0.2:7421
  - 10.0.0.3:7421

# Addresses of this machine for Raft and gossip between nodes.
peer-addr: 10.0.0.1:7421
gossip-addr: 10.0.0.1:7422

# Address for gRPC clients. Any address except loopback needs a TLS certificate.
client-addr: 127.0.0.1:7420
#tls-cert: /etc/hawser/cert.pem
#tls-key: /etc/hawser/key.pem

# Mutual TLS: the CAs of client certificates, and whether every client needs one.
#tls-client-ca: /etc/hawser/ca.pem
#tls-client-required: false

# Token of the first administrator, the same on every node. A new cluster that other machines can
# reach starts with access control. Without this file, the first leader creates a token and logs its
# path. "hawser cluster prepare" creates the token, the certificates and the secret.
#admin-token-file: /etc/hawser/admin-token

# Address for the HTTP API, console, probes and metrics. Any address except loopback needs tls-cert.
http-addr: 127.0.0.1:7480
# Serve probes and metrics to other machines without a token.
#open-probes: true
# Host names that clients use for the HTTP API, besides those in the certificate.
#http-host: [hawser.example.com]
# Origins of web pages that may call the API (CORS).
#http-origin: [https://app.example.com]
# The max number of HTTP connections. Each reader of a stream holds one.
#http-connections: 2048

# Serve other machines without TLS and access control. Each start logs a warning.
#insecure: false

# Key for encryption at rest: hawser secret generate -f /etc/hawser/encryption.key
#encryption-key-file: /etc/hawser/encryption.key
# Or a command that prints the key.
#encryption-key-command: /usr/local/bin/print-key

# Scheduled backups, to a directory (ideally shared by all nodes) or to s3://BUCKET/PREFIX.
#backup-to: /var/backups/hawser
#backup-every: 6h
#backup-keep: 30d
# Time between increments, which contain only the changes, such as 1m. 0: none.
#backup-incremental-every: 0
# The key of the backups, identical on all nodes. Default: the key of the disk.
#backup-encryption-key-file: /etc/hawser/backup.key

# Host at which other machines reach this node, if it listens on 0.0.0.0.
#advertise-host: 10.0.0.1

# Number of voters. Additional nodes are standbys.
#voters: 3

# Failure domain of this node. If all nodes have one, the cluster spreads its voters over the zones.
#zone: eu-west-1a

# If true, this node always stays a standby. Such a node must not have bootstrap-expect.
#never-vote: false

# After an upgrade, keep new features off and allow a downgrade until this node has run for
# this long. "manual" waits for "hawser cluster finish-upgrade".
#hold-upgrade: 2d

# Minimum free disk space in bytes. Default: 5 % of the disk, at least 2 GiB, at most a quarter.
#min-free-disk: 10737418240

# Total size of the caches. Default: an eighth of the memory of the machine or its cgroup.
#cache-size: 2GiB

# Bytes per second at which the store is copied to a new node, and read for a backup.
# Default: 32 MiB per CPU, from 64 MiB to 1 GiB.
#catch-up-rate: 256MiB
#backup-rate: 256MiB

# Level: debug, info, warn, error, or a file that contains one of these. Format: text or json.
#log-level: info
#log-format: text

# Port on 127.0.0.1 for Go's profiler.
#pprof: 6060

# File with the URL of a webhook, such as Slack's, for questions and other notifications.
#webhook-file: /etc/hawser/webhook

# OpenTelemetry collector (OTLP over HTTP) for the spans of traced calls.
#trace-to: http://127.0.0.1:4318

# Storage for the Raft log: wal or boltdb. It cannot change later.
#log-store: wal

# Reject clients of a new cluster until "hawser snapshot restore" has filled it.
#await-archive: false
