# Two LangGraph servers, in the namespace of a release "hawser" of the chart. Needs Kubernetes 1.30.
# docs/langgraph-production.md creates the two Secrets, and names the image in your registry.
apiVersion: apps/v1
kind: Deployment
metadata: {name: langgraph-app}
spec:
  replicas: 2
  # An old pod stops only after a new pod is ready.
  strategy: {rollingUpdate: {maxSurge: 100%, maxUnavailable: 0}}
  minReadySeconds: 5
  selector: {matchLabels: {app: langgraph-app}}
  template:
    metadata: {labels: {app: langgraph-app}}
    spec:
      terminationGracePeriodSeconds: 80 # preStop, --grace, and 15 s for the exit
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: langgraph-app}}
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: server
          image: registry.example/langgraph-app:TAG
          args: [--grace, "60"]
          ports: [{name: http, containerPort: 8000}]
          envFrom: [{secretRef: {name: langgraph-app-env}}]
          env:
            - {name: HAWSER_URL, value: "https://hawser:7480"}
            - {name: HAWSER_NAMESPACE, value: langgraph-app}
            - {name: HAWSER_TLS_CA, value: /keys/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /keys/token}
          # The port opens after the server has imported the project and reached the cluster.
          startupProbe: {httpGet: {path: /ok, port: http}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
          readinessProbe: {httpGet: {path: /ok, port: http}, periodSeconds: 5, timeoutSeconds: 5, failureThreshold: 3}
          # Restarts a server whose event loop is blocked for two minutes.
          livenessProbe: {httpGet: {path: /ok, port: http}, periodSeconds: 20, timeoutSeconds: 10, failureThreshold: 6}
          # The Service must stop sending connections before the server closes its port.
          lifecycle: {preStop: {sleep: {seconds: 5}}}
          resources:
            requests: {cpu: 250m, memory: 512Mi}
            limits: {memory: 2Gi}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: keys, mountPath: /keys, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: keys, secret: {secretName: langgraph-app-keys}}
        - {name: tmp, emptyDir: {}}
---
apiVersion: v1
kind: Service
metadata: {name: langgraph-app}
spec:
  selector: {app: langgraph-app}
  ports: [{name: http, port: 8000, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: langgraph-app}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {app: langgraph-app}}
