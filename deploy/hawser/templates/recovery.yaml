{{- if (.Values.recovery).from }}
{{- $labels := include "hawser.labels" (dict "root" . "name" "hawser-job") }}
{{- $isConfirmed := .Values.recovery.confirm | default false }}
# Inspects or recovers one volume while the nodes are stopped. This is not a hook, so that it runs
# only once, and its log remains until recovery.from is unset.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ .Values.recovery.from }}-{{ ternary "recover" "inspect" $isConfirmed }}
  labels: {{- nindent 4 $labels }}
spec:
  # The command fails while the terminating node still locks the directory.
  backoffLimit: 10
  template:
    metadata:
      labels: {{- nindent 8 $labels }}
    spec:
      restartPolicy: OnFailure
      {{- include "hawser.jobPod" . | nindent 6 }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        {{- $args := list "cluster" "recover" ((.Values.settings).HAWSER_DATA_DIR | default "/data/node") }}
        {{- if $isConfirmed }}{{ $args = concat $args (list "--in-place" "--yes") }}{{ end }}
        {{- include "hawser.dataCommand" (dict "root" . "name" "recover" "args" $args) | nindent 8 }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-{{ .Values.recovery.from }}}}
        {{- include "hawser.volumes" . | nindent 8 }}
{{- end }}
