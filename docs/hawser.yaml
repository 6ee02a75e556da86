# Configuration of a node, for "hawser server --config". The names are those of the flags.
# Lines that begin with # followed by a name show further settings.
# Check changes before a restart: hawser server --config FILE --check

# Name of this node. Each node has its own.
name: n1

# Everything that the node keeps.
data-dir: /var/lib/hawser

# The same secret on every node, mode 0600: hawser secret generate -f /etc/hawser/secret
cluster-secret-file: /etc/hawser/secret

# The nodes that start the cluster together, this one included, and how many they are.
# A node that is added later has join alone.
bootstrap-expect: 3
join:
  - 10.0.0.1:7421
  - 10.0.0.2:7421
  - 10.0.0.3:7421

# Where this node listens for the other nodes: an address of this machine.
peer-addr: 10.0.0.1:7421
gossip-addr: 10.0.0.1:7422

# Where it listens for clients. Other addresses than loopback need a certificate.
client-addr: 127.0.0.1:7420
#tls-cert: /etc/hawser/cert.pem
#tls-key: /etc/hawser/key.pem

# Authorities whose certificates prove who a client is, and whether each client needs one.
#tls-client-ca: /etc/hawser/ca.pem
#tls-client-required: false

# Where other machines reach the node, a new cluster has access control from its founding. This file has
# the token of the first administrator, the same on every node. Without it the first leader makes one,
# and its log says where it is. "hawser cluster prepare" makes it, the certificates and the secret.
#admin-token-file: /etc/hawser/admin-token

# HTTP API, probes and metrics. Where the address is not loopback, the API needs tls-cert, and probes
# and metrics need a token that may read everything, or this:
http-addr: 127.0.0.1:7480
#open-probes: true
#http-host: [hawser.example.com]
# Web pages of these origins may call the API:
#http-origin: [https://app.example.com]

# Serve other machines in clear text and without access control. Each start warns.
#insecure: false

# Encrypt states and log on this node's disk: hawser secret generate -f /etc/hawser/encryption.key
#encryption-key-file: /etc/hawser/encryption.key
# Or a command that prints the key.
#encryption-key-command: /usr/local/bin/print-key

# Have the cluster write archives of itself, to a directory that is best shared by all nodes,
# or to s3://BUCKET/PREFIX.
#backup-to: /var/backups/hawser
#backup-every: 6h
#backup-keep: 30d

# The host under which others reach this node, if it listens on 0.0.0.0.
#advertise-host: 10.0.0.1

# How many nodes vote. Further ones are standbys.
#voters: 3

# After an upgrade keep new features off, so that nodes can go back, until this node has run for
# this time. "manual" waits for "hawser cluster finish-upgrade".
#hold-upgrade: 2d

# This node counts as full below this many free bytes. Without it: 5 % of the disk, at least 2 GiB.
#min-free-disk: 10737418240

# debug, info, warn, error, or a file that holds one of them; text or json.
#log-level: info
#log-format: text

# Open Go's profiler at this port of 127.0.0.1.
#pprof: 6060

# File with a URL, such as a webhook of Slack, to which the leader posts questions and other signals.
#webhook-file: /etc/hawser/webhook

# Send what calls did here, if their callers trace them, to this OpenTelemetry collector.
#trace-to: http://127.0.0.1:4318

# Store of the log, wal or boltdb. It cannot change later.
#log-store: wal

# Refuse clients of a new cluster until "hawser snapshot restore" has filled it.
#await-archive: false
