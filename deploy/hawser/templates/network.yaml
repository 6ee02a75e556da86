{{- if .Values.networkPolicy.enabled }}
# Only nodes may reach the peer and gossip ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "hawser.name" . }}
  labels: {{- include "hawser.labels" (dict "root" .) | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "hawser.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "hawser.selector" . | nindent 14 }}
      ports:
        - {port: nodes}
        - {port: gossip}
        - {port: gossip-udp, protocol: UDP}
    - ports:
        - {port: clients}
        - {port: http}
      from:
        {{- if .Values.networkPolicy.clients }}
        {{- toYaml .Values.networkPolicy.clients | nindent 8 }}
        # The chart's jobs, and commands in the nodes' pods.
        - podSelector:
            matchLabels: {app.kubernetes.io/instance: {{ quote .Release.Name }}}
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [hawser, hawser-job]}]
        {{- else }}
        - namespaceSelector: {}
        {{- end }}
{{- end }}
