# Values of the chart. docs/kubernetes.md explains how to install it, and
# docs/kubernetes-operations.md how to upgrade, scale, back up and recover.

image:
  # Push the image that "make packages" builds to your registry, and name it here.
  repository: hawser
  tag: latest
  # sha256:..., which takes precedence over the tag.
  digest: ""
  # The default is IfNotPresent. For the repository "hawser" it is Never, because that name
  # would refer to an image of the default public registry that this project does not publish.
  pullPolicy: ""
  # Secrets with the credentials of a private registry.
  pullSecrets: []

# 1, 3, 5 or 7. Three nodes tolerate one failure, and five nodes tolerate two.
# Remove nodes from the cluster before you lower this number.
replicas: 3

# Allows several nodes on one machine, such as a laptop. A failure of that machine stops the cluster.
singleMachine: false

# The Secret with the keys "secret" (the cluster secret) and, with TLS, "admin-token" (the token of
# the first administrator). "hawser cluster prepare" creates both files.
secretName: hawser

tls:
  # A Secret with tls.crt, tls.key and ca.crt, valid for the names of the Service and of the pods.
  # Nodes load a renewed certificate without a restart.
  secretName: ""
  # Runs without TLS and without access control: every client that reaches a node may do everything.
  insecure: false

# The volume of each node. Save latency depends on its fsync latency.
storage:
  size: 20Gi
  className: ""

# The memory limit allows for large states over HTTP; see docs/reference/limits.md.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}

# The Service for clients. For clients outside of Kubernetes, also set networkPolicy.clients.
service:
  type: ClusterIP
  labels: {}
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []
  externalTrafficPolicy: ""
  # Additional host names that HTTP clients use, such as the name of an Ingress. Nodes reject other names.
  extraHosts: []
clusterDomain: cluster.local

# Scheduled backups; see docs/backup.md.
backup:
  # s3://BUCKET/PREFIX?region=..., or a directory of extraVolumeMounts. Empty: no backups.
  to: ""
  every: 6h
  keep: 30d
  # Time between increments, which contain only the changes, such as 1m. Empty: none.
  incrementalEvery: ""
  # A Secret with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, for backups and for restore.from.
  secretName: ""

# Fills a new release from an archive during "helm install". Nodes reject clients until that is done.
restore:
  # s3://BUCKET/PREFIX/NAME.hawser?region=..., or a file of extraVolumeMounts.
  from: ""
  # Set this if the release replaces the archive's cluster, so that running clients switch to it.
  continues: false

# Recovery after a majority of the volumes is lost. While "from" is set, ALL NODES ARE STOPPED.
recovery:
  # A pod whose volume has survived, such as hawser-0. The Job POD-inspect prints what the volume holds.
  from: ""
  # Runs the Job POD-recover instead, which turns that volume into the first node of a new cluster.
  confirm: false

# These resources need the Prometheus Operator, and Grafana's dashboard sidecar.
monitoring:
  podMonitor:
    enabled: false
    labels: {}
    interval: 30s
  # The rules and the dashboard cover all releases, so enable them in only one release.
  rules:
    enabled: false
    labels: {}
  dashboard:
    enabled: false
    labels: {grafana_dashboard: "1"}
    annotations: {}

# Settings of "hawser server" as environment variables, such as {HAWSER_LOG_LEVEL: debug}.
# They replace variables of the same name that the chart sets.
settings: {}
# More environment variables, as in "env" of a container. Use them for values from Secrets.
extraEnv: []

# More volumes and mounts for each node. The names data, secret and tls are reserved.
extraVolumes: []
extraVolumeMounts: []
# As in a pod. The jobs for restore and recovery run them too.
initContainers: []

# The nodes' service account. Nodes never call the Kubernetes API, and get no token for it.
serviceAccount:
  # Creates the account. Otherwise name an existing account, or leave the name empty for the namespace's default.
  create: false
  # With create, the default is the name of the release.
  name: ""
  annotations: {}

networkPolicy:
  enabled: true
  # The sources that may reach the client and HTTP ports, as in "from" of a NetworkPolicy.
  # Include Prometheus. Empty: all pods of the Kubernetes cluster.
  clients: []

# No two nodes run on machines with the same value of this label, unless singleMachine is set.
topologyKey: kubernetes.io/hostname
zones:
  # Prefer to spread the pods over zones, unless topologySpreadConstraints is set.
  spread: true
  # Give each node the zone in its pod's label topology.kubernetes.io/zone, so that the cluster spreads
  # its voters. Kubernetes sets that label from version 1.35 on.
  fromLabel: false
# As in a pod. A podAntiAffinity here replaces the rule of topologyKey.
affinity: {}
# As in a pod. The default labelSelector selects the nodes of this release.
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
# An existing PriorityClass. A high priority keeps other pods from preempting nodes.
priorityClassName: ""

# How long a terminating node keeps serving, while the Service stops sending it new connections.
# Needs Kubernetes 1.30.
preStopSeconds: 5

# The defaults meet the Pod Security Standard "restricted". Set a field to null to omit it,
# as OpenShift requires for runAsUser, runAsGroup and fsGroup.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Labels for all resources and pods, except the volume claims.
commonLabels: {}
podLabels: {}
podAnnotations: {}
# Replaces the release name in the names of all resources. Do not change it after the install:
# the nodes would start with new, empty volumes.
fullnameOverride: ""
