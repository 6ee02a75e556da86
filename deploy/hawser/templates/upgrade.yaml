{{- $name := include "hawser.name" . }}
{{- $replicas := int .Values.replicas }}
{{- $present := include "hawser.running" . | fromJson | dig "spec" "replicas" $replicas | int }}
{{- $labels := include "hawser.labels" (dict "root" . "name" "hawser-upgrade") }}
{{- if and .Release.IsUpgrade $present (not (.Values.recovery).from) }}
# Kubernetes restarts the last pod even if another pod is down, and deletes pods that still vote.
# Either can cost the majority. This job stops an upgrade unless the remaining nodes are ready and
# the other nodes are removed. To repair a cluster with an upgrade, add --no-hooks.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-all-nodes-ready
  labels: {{- nindent 4 $labels }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- include "hawser.hookOwner" . | nindent 2 }}
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  template:
    metadata:
      labels: {{- nindent 8 $labels }}
    spec:
      restartPolicy: Never
      {{- include "hawser.jobPod" . | nindent 6 }}
      containers:
        {{- if lt $replicas $present }}
        {{- $surplus := list }}
        {{- range $i := untilStep $replicas $present 1 }}{{ $surplus = append $surplus (printf "%s-%d" $name $i) }}{{ end }}
        {{- $args := list "cluster" "members" "--without" (join "," $surplus) "--timeout" "2m" "--endpoints" (include "hawser.endpoints" .) }}
        {{- include "hawser.command" (dict "root" . "name" "removed" "args" $args) | nindent 8 }}
        {{- end }}
        {{- range $i := until (int (min $present $replicas)) }}
        {{- $args := list "cluster" "status" "--wait" "2m" "--endpoints" (printf "%s-%d.%s:7420" $name $i (include "hawser.domain" $)) }}
        {{- include "hawser.command" (dict "root" $ "name" (print "node-" $i) "args" $args) | nindent 8 }}
        {{- end }}
      volumes: {{- include "hawser.keyVolumes" . | nindent 8 }}
{{- if and .Values.networkPolicy.enabled .Values.networkPolicy.clients }}
---
# The job runs before Helm updates the chart's own policy, so it needs a policy that admits it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-all-nodes-ready
  labels: {{- nindent 4 $labels }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
  {{- include "hawser.hookOwner" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "hawser.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: hawser-upgrade, app.kubernetes.io/instance: {{ quote .Release.Name }}}
      ports: [{port: clients}]
    # If this upgrade enables policies, this is the only policy for a moment. It must not cut off nodes or clients.
    - from:
        - podSelector:
            matchLabels: {{- include "hawser.selector" . | nindent 14 }}
    - from: {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
      ports: [{port: clients}, {port: http}]
{{- end }}
{{- end }}
