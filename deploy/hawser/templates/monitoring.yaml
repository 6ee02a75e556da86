{{- $name := include "hawser.name" . }}
{{- if ((.Values.monitoring).podMonitor).enabled }}
{{- with .Values.monitoring.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "hawser.labels" (dict "root" $ "extra" .labels) | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "hawser.selector" $ | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      interval: {{ .interval | default "30s" | quote }}
      # The rules select job="hawser" and group by cluster. A pod's name outlives its IP address.
      relabelings:
        - {action: replace, targetLabel: job, replacement: hawser}
        - {action: replace, targetLabel: cluster, replacement: "{{ $.Release.Namespace }}/{{ $name }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /}
{{- end }}
{{- end }}
{{- if ((.Values.monitoring).rules).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{- include "hawser.labels" (dict "root" . "extra" .Values.monitoring.rules.labels) | nindent 4 }}
spec: {{- .Files.Get "files/hawser.rules.yaml" | nindent 2 }}
{{- end }}
{{- if ((.Values.monitoring).dashboard).enabled }}
{{- with .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels: {{- include "hawser.labels" (dict "root" $ "extra" (.labels | default (dict "grafana_dashboard" "1"))) | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  hawser.json: | {{- $.Files.Get "files/hawser.dashboard.json" | nindent 4 }}
{{- end }}
{{- end }}
