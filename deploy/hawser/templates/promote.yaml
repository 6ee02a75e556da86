{{- $name := include "hawser.name" . }}
{{- $labels := include "hawser.labels" (dict "root" . "name" "hawser-job") }}
{{- $hasOwnTarget := hasKey (.Values.settings | default dict) "HAWSER_VOTERS" }}
{{- range .Values.extraEnv }}{{ if eq .name "HAWSER_VOTERS" }}{{ $hasOwnTarget = true }}{{ end }}{{ end }}
{{- $hasZones := or (.Values.zones).fromLabel (hasKey (.Values.settings | default dict) "HAWSER_ZONE") }}
{{- range .Values.extraEnv }}{{ if eq .name "HAWSER_ZONE" }}{{ $hasZones = true }}{{ end }}{{ end }}
{{- if and (gt (int .Values.replicas) 3) (not $hasOwnTarget) (not (.Values.recovery).from) }}
# The cluster promotes standbys by itself only until it has three voters. After scaling up or a
# recovery, this job makes every node a voter. Promoting a voter changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-promote
  labels: {{- nindent 4 $labels }}
  annotations:
    helm.sh/hook: post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
  {{- include "hawser.hookOwner" . | nindent 2 }}
spec:
  backoffLimit: 20
  template:
    metadata:
      labels: {{- nindent 8 $labels }}
    spec:
      restartPolicy: OnFailure
      {{- include "hawser.jobPod" . | nindent 6 }}
      initContainers:
        {{- range $i := until (int .Values.replicas) }}
        {{- $args := list "cluster" "status" "--wait" "1h" "--endpoints" (printf "%s-%d.%s:7420" $name $i (include "hawser.domain" $)) }}
        {{- include "hawser.command" (dict "root" $ "name" (print "wait-" $i) "args" $args) | nindent 8 }}
        {{- end }}
      containers:
        {{- if $hasZones }}
        {{- /* One command, because a cluster with zones demotes a fourth voter that stays alone. */}}
        {{- $args := list "cluster" "promote" "--endpoints" (include "hawser.endpoints" .) }}
        {{- range $i := until (int .Values.replicas) }}
        {{- $args = append $args (printf "%s-%d" $name $i) }}
        {{- end }}
        {{- include "hawser.command" (dict "root" . "name" "promote" "args" $args) | nindent 8 }}
        {{- else }}
        {{- /* An older image accepts only one node per command. */}}
        {{- range $i := until (int .Values.replicas) }}
        {{- $args := list "cluster" "promote" (printf "%s-%d" $name $i) "--endpoints" (include "hawser.endpoints" $) }}
        {{- include "hawser.command" (dict "root" $ "name" (print "promote-" $i) "args" $args) | nindent 8 }}
        {{- end }}
        {{- end }}
      volumes: {{- include "hawser.keyVolumes" . | nindent 8 }}
{{- end }}
