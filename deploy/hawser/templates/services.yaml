{{- $service := .Values.service | default dict }}
# For clients. Every node accepts every call.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hawser.name" . }}
  {{- $labels := merge (dict "app.kubernetes.io/component" "clients") ($service.labels | default dict) }}
  labels: {{- include "hawser.labels" (dict "root" . "extra" $labels) | nindent 4 }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- range $key := list "type" "loadBalancerClass" "loadBalancerSourceRanges" "externalTrafficPolicy" }}
  {{- with get $service $key }}
  {{ $key }}: {{ toJson . }}
  {{- end }}
  {{- end }}
  selector: {{- include "hawser.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 7420, targetPort: clients}
    - {name: http, port: 7480, targetPort: http}
---
# Gives each pod a DNS name. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "hawser.name" . }}-nodes
  labels: {{- include "hawser.labels" (dict "root" . "extra" (dict "app.kubernetes.io/component" "nodes")) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "hawser.selector" . | nindent 4 }}
  ports:
    - {name: clients, port: 7420, targetPort: clients}
    - {name: nodes, port: 7421, targetPort: nodes}
    - {name: gossip, port: 7422, targetPort: gossip}
    - {name: gossip-udp, port: 7422, targetPort: gossip-udp, protocol: UDP}
    - {name: http, port: 7480, targetPort: http}
