{{- if (.Values.restore).from }}
{{- $labels := include "hawser.labels" (dict "root" . "name" "hawser-job") }}
{{- $endpoints := list "--endpoints" (include "hawser.endpoints" .) }}
# Fills the new cluster from an archive. A retry resumes an interrupted restore.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "hawser.name" . }}-restore
  labels: {{- nindent 4 $labels }}
  annotations:
    helm.sh/hook: post-install
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-succeeded,hook-failed
spec:
  backoffLimit: 2
  template:
    metadata:
      labels: {{- nindent 8 $labels }}
    spec:
      restartPolicy: Never
      {{- include "hawser.jobPod" . | nindent 6 }}
      initContainers:
        {{- with .Values.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "hawser.command" (dict "root" . "name" "wait" "args" (concat (list "cluster" "status" "--wait" "10m") $endpoints)) | nindent 8 }}
      containers:
        {{- $args := concat (list "snapshot" "restore" .Values.restore.from) $endpoints }}
        {{- if .Values.restore.continues }}{{ $args = concat $args (list "--continues" "archive") }}{{ end }}
        {{- include "hawser.dataCommand" (dict "root" . "name" "restore" "args" $args) | nindent 8 }}
      volumes:
        - {name: data, emptyDir: {}}
        {{- include "hawser.volumes" . | nindent 8 }}
{{- end }}
