# The example agents of examples/support, in the namespace of a release "hawser" of the chart.
# docs/kubernetes.md creates the Secret "support", and replaces the image with the one in your
# registry. As written here, the image must already be on the machines: it is never pulled.
#
# Web: every pod accepts questions.
apiVersion: apps/v1
kind: Deployment
metadata: {name: support-web}
spec:
  replicas: 3
  selector: {matchLabels: {app: support-web}}
  template:
    metadata: {labels: {app: support-web}}
    spec:
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: web
          image: hawser-support:latest
          imagePullPolicy: Never
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 50m, memory: 64Mi}}
          args: [web, "0.0.0.0:8080"]
          env:
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HAWSER_ENDPOINTS, value: "hawser-0.hawser-nodes.$(NAMESPACE).svc:7420,hawser-1.hawser-nodes.$(NAMESPACE).svc:7420,hawser-2.hawser-nodes.$(NAMESPACE).svc:7420"}
            - {name: HAWSER_TLS_CA, value: /keys/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /keys/token}
          volumeMounts: [{name: keys, mountPath: /keys, readOnly: true}]
          ports: [{name: http, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /health, port: http}}
          readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 2}
      volumes: [{name: keys, secret: {secretName: support}}]
---
apiVersion: v1
kind: Service
metadata: {name: support-web}
spec:
  selector: {app: support-web}
  ports: [{port: 80, targetPort: http}]
---
# Desk: one pod answers. The other pod is a standby, and takes over when the first pod dies.
apiVersion: apps/v1
kind: Deployment
metadata: {name: support-desk}
spec:
  replicas: 2
  selector: {matchLabels: {app: support-desk}}
  template:
    metadata: {labels: {app: support-desk}}
    spec:
      # Keep the standby off the owner's machine, unless no other machine has capacity.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: support-desk}}}
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: desk
          image: hawser-support:latest
          imagePullPolicy: Never
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          resources: {requests: {cpu: 50m, memory: 64Mi}}
          args: [serve, "$(POD)", "0.0.0.0:8080"]
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: HAWSER_ENDPOINTS, value: "hawser-0.hawser-nodes.$(NAMESPACE).svc:7420,hawser-1.hawser-nodes.$(NAMESPACE).svc:7420,hawser-2.hawser-nodes.$(NAMESPACE).svc:7420"}
            - {name: HAWSER_TLS_CA, value: /keys/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /keys/token}
          volumeMounts: [{name: keys, mountPath: /keys, readOnly: true}]
          ports: [{name: http, containerPort: 8080}]
          livenessProbe: {httpGet: {path: /health, port: http}, initialDelaySeconds: 10}
          readinessProbe: {httpGet: {path: /ready, port: http}, periodSeconds: 2}
      volumes: [{name: keys, secret: {secretName: support}}]
