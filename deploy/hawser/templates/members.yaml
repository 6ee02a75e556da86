{{- $running := include "hawser.running" . | fromJson }}
{{- $isGrowing := and (dig "status" "readyReplicas" 0 $running) (lt (dig "spec" "replicas" 0 $running | int) (int .Values.replicas)) }}
# The variables that only matter when a node starts with an empty volume. They are not in the pod
# template, so that scaling restarts no node.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "hawser.name" . }}-members
  labels: {{- include "hawser.labels" (dict "root" .) | nindent 4 }}
data:
  HAWSER_JOIN: {{ include "hawser.addresses" (dict "root" . "count" .Values.replicas "port" 7421) | quote }}
  {{- /* A bootstrapping node joins a running cluster only if that has a majority of the addresses. 0 always joins. */}}
  HAWSER_BOOTSTRAP_EXPECT: {{ ternary 0 (int .Values.replicas) (not (not $isGrowing)) | quote }}
  # The minimum, which stays valid after scaling down. A cluster keeps additional voters; see promote.yaml.
  HAWSER_VOTERS: "3"
  SEED_ENDPOINTS: {{ include "hawser.endpoints" . | quote }}
  {{- if (.Values.restore).from }}
  HAWSER_AWAIT_ARCHIVE: "true"
  {{- end }}
