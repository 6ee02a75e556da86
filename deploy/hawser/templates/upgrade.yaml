{{- if .Release.IsUpgrade }}
{{- /* The nodes that there are now: an upgrade may change their number. */}}
{{- $present := (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "replicas" .Values.replicas) }}
{{- if $present }}
# Kubernetes restarts the last pod even if another one is down, which would be two of three. So an
# upgrade begins only when all nodes are ready. To mend a cluster by an upgrade, add --no-hooks.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Release.Name }}-all-nodes-ready
  labels: {{- include "hawser.upgradeLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{- include "hawser.upgradeLabels" . | nindent 8 }}
    spec:
      restartPolicy: Never
      {{- include "hawser.pod" . | nindent 6 }}
      {{- /* An account that this upgrade creates does not exist yet when the job runs. */}}
      {{- if and .Values.serviceAccount.name (not .Values.serviceAccount.create) }}
      serviceAccountName: {{ quote .Values.serviceAccount.name }}
      {{- end }}
      containers:
        {{- range $i := until (int $present) }}
        - name: node-{{ $i }}
          {{- include "hawser.container" $ | nindent 10 }}
          args: [cluster, status, --wait, 2m, --endpoints, "{{ $.Release.Name }}-{{ $i }}.{{ $.Release.Name }}-nodes.{{ $.Release.Namespace }}.svc:7420"]
          resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
          {{- if $.Values.tls.secretName }}
          env:
            - {name: HAWSER_TLS_CA, value: /tls/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /secret/admin-token}
          volumeMounts:
            - {name: secret, mountPath: /secret, readOnly: true}
            - {name: tls, mountPath: /tls, readOnly: true}
          {{- end }}
        {{- end }}
      {{- include "hawser.volumes" . | nindent 6 }}
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.clients }}
---
# The job runs before the chart's own policy is updated, so it brings the rule that lets it in.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ .Release.Name }}-all-nodes-ready
  labels: {{- include "hawser.upgradeLabels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  podSelector:
    matchLabels: {{- include "hawser.labels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "hawser.upgradeLabels" . | nindent 14 }}
      ports: [{port: clients}]
    # Alone, as when policies are switched on, it must not part the nodes from each other.
    - from:
        - podSelector:
            matchLabels: {{- include "hawser.labels" . | nindent 14 }}
    - from: {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
      ports: [{port: clients}, {port: http}]
{{- end }}
{{- end }}
{{- end }}
