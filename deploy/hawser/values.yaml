# Settings of the chart. docs/deploy.md begins with the commands.

image:
  repository: hawser
  tag: latest
  pullPolicy: IfNotPresent
  # Secrets with the password of a private registry.
  pullSecrets: []

# An odd number. Three nodes go on without one of them, five without two.
replicas: 3

# A Secret with what all nodes share: the key "secret" and, with TLS, "admin-token", the token of the
# first administrator:
#   hawser cluster prepare keys && kubectl create secret generic hawser --from-file=keys/secret --from-file=keys/admin-token
secretName: hawser

tls:
  # A Secret of type kubernetes.io/tls for the names of the Service and of the pods; cert-manager
  # makes and renews one. Nodes take up a renewed certificate by themselves.
  secretName: ""
  # Without a certificate clients talk in clear text, and whoever reaches the nodes may do everything.
  insecure: false

# Each node has a disk of its own. Fast fsyncs make fast saves.
storage:
  size: 20Gi
  className: ""

# The limit is for large states over HTTP: docs/deploy.md has the figures.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# Further settings of "hawser server", as environment variables: {HAWSER_LOG_LEVEL: debug}
settings: {}
# Further environment variables, as in "env" of a container. Use them for values from Secrets.
extraEnv: []

# Further volumes of each node, and where they are mounted, as in a pod: for backups, or for keys.
# The names data, secret and tls are taken.
extraVolumes: []
extraVolumeMounts: []

# The nodes' service account. They never call the Kubernetes API, and get no token for it.
serviceAccount:
  # Makes the account. Otherwise name one that exists, or leave the name empty for the namespace's default.
  create: false
  # With create, the default is the name of the release.
  name: ""
  annotations: {}

networkPolicy:
  enabled: true
  # Who may reach the ports for clients: a list as in "from" of a NetworkPolicy. Empty: all pods
  # of the cluster.
  clients: []

# Where nodes may run. By default each runs on another machine.
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}
# A PriorityClass that exists. A high priority keeps other pods from evicting nodes.
priorityClassName: ""
