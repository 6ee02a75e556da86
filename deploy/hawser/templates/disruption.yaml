# A drain evicts only one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "hawser.name" . }}
  labels: {{- include "hawser.labels" (dict "root" .) | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "hawser.selector" . | nindent 6 }}
