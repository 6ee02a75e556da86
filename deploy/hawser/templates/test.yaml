{{- $host := printf "%s.%s.svc" (include "hawser.name" .) .Release.Namespace }}
{{- $url := printf "%s://%s:7480" (ternary "http" "https" (empty .Values.tls.secretName)) $host }}
# "helm test": saves and restores through both ports of the Service.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "hawser.name" . }}-test
  labels: {{- include "hawser.labels" (dict "root" . "name" "hawser-job") | nindent 4 }}
  annotations:
    helm.sh/hook: test
spec:
  restartPolicy: Never
  {{- include "hawser.jobPod" . | nindent 2 }}
  containers:
    {{- $args := list "cluster" "test" "--endpoints" (print $host ":7420") "--url" $url "--timeout" "1m" }}
    {{- include "hawser.command" (dict "root" . "name" "test" "args" $args) | nindent 4 }}
  volumes: {{- include "hawser.keyVolumes" . | nindent 4 }}
