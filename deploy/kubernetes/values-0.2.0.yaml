# The default values of the chart of release 0.2.0, without comments.
image:
  repository: hawser
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []
replicas: 3
secretName: hawser
tls:
  secretName: ""
  insecure: false
storage:
  size: 20Gi
  className: ""
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 4Gi}
settings: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
serviceAccount:
  create: false
  name: ""
  annotations: {}
networkPolicy:
  enabled: true
  clients: []
topologyKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}
priorityClassName: ""
