# A supervised Deployment and its supervisor, whose role has the rights that docs/reference/supervisor.md lists.
apiVersion: v1
kind: ServiceAccount
metadata: {name: supervisor}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: supervisor}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, delete]}
  - {apiGroups: [apps], resources: [replicasets], verbs: [list]}
  - {apiGroups: [apps], resources: [deployments], resourceNames: [supervised], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: supervisor}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: supervisor}
subjects: [{kind: ServiceAccount, name: supervisor}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: supervised}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: supervised}}
  template:
    metadata: {labels: {app: supervised}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: supervised
          image: registry.example/hawser:test
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: [watch, --name, crew/supervised]
          env:
            - {name: HAWSER_ENDPOINTS, value: "hawser.agents.svc:7420"}
            - {name: HAWSER_TLS_CA, value: /keys/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /keys/token}
          volumeMounts: [{name: keys, mountPath: /keys, readOnly: true}]
      volumes: [{name: keys, secret: {secretName: crew}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: supervisor}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: supervisor}}
  template:
    metadata: {labels: {app: supervisor}}
    spec:
      serviceAccountName: supervisor
      securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: supervisor
          image: registry.example/supervisor:1
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          args: [crew/supervised, supervised]
          env:
            - {name: HAWSER_ENDPOINTS, value: "hawser.agents.svc:7420"}
            - {name: HAWSER_TLS_CA, value: /keys/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /keys/token}
          volumeMounts: [{name: keys, mountPath: /keys, readOnly: true}]
      volumes: [{name: keys, secret: {secretName: crew}}]
