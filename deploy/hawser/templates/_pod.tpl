{{/* Parts of pods that the nodes and the jobs share. */}}

{{- define "hawser.pod" -}}
automountServiceAccountToken: false
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- $default := dict "runAsNonRoot" true "runAsUser" 65532 "runAsGroup" 65532 "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
securityContext: {{- .Values.podSecurityContext | default $default | toYaml | nindent 2 }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "hawser.container" -}}
{{- with .Values.image -}}
image: {{ printf "%s:%s%s" .repository .tag (ternary "" (print "@" .digest) (empty .digest)) | quote }}
imagePullPolicy: {{ .pullPolicy | default (ternary "Never" "IfNotPresent" (eq .repository "hawser")) }}
{{- end }}
{{- $default := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{- .Values.securityContext | default $default | toYaml | nindent 2 }}
{{- end -}}

{{/* The list of the variables in .own, followed by settings and extraEnv. A later variable replaces an earlier one. */}}
{{- define "hawser.env" -}}
{{- $all := .own -}}
{{- range $name, $value := .root.Values.settings -}}
{{- $all = append $all (dict "name" $name "value" (kindIs "string" $value | ternary $value (toJson $value))) -}}
{{- end -}}
{{- $all = concat $all (.root.Values.extraEnv | default list) -}}
{{- $last := dict -}}
{{- range $all }}{{ $_ := set $last .name . }}{{ end -}}
{{- /* A replacement takes the position of the original, because $(NAME) only refers to earlier variables. */ -}}
{{- $env := list -}}
{{- range $all -}}
{{- with get $last .name }}{{ $env = append $env . }}{{ end -}}
{{- $_ := unset $last .name -}}
{{- end -}}
{{- toYaml $env -}}
{{- end -}}

{{/* The variables that make a command the administrator. */}}
{{- define "hawser.adminEnv" -}}
{{- if .Values.tls.secretName -}}
- {name: HAWSER_TLS_CA, value: /tls/ca.crt}
- {name: HAWSER_TOKEN_FILE, value: /secret/admin-token}
{{- end -}}
{{- end -}}

{{- define "hawser.keyVolumes" -}}
- name: secret
  secret: {secretName: {{ quote .Values.secretName }}, defaultMode: 0440}
{{- with .Values.tls.secretName }}
- name: tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- end -}}

{{- define "hawser.keyMounts" -}}
- {name: secret, mountPath: /secret, readOnly: true}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /tls, readOnly: true}
{{- end }}
{{- end -}}

{{/* Not empty if extraVolumeMounts has /tmp. */}}
{{- define "hawser.hasTmp" -}}
{{- range .Values.extraVolumeMounts }}{{ if eq (clean .mountPath) "/tmp" }}true{{ end }}{{ end -}}
{{- end -}}

{{/* All volumes of a node, except data. */}}
{{- define "hawser.volumes" -}}
{{- include "hawser.keyVolumes" . }}
{{- if not (include "hawser.hasTmp" .) }}
- {name: hawser-tmp, emptyDir: {}}
{{- end }}
{{- with .Values.extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "hawser.mounts" -}}
- {name: data, mountPath: /data}
{{ include "hawser.keyMounts" . }}
{{- if not (include "hawser.hasTmp" .) }}
- {name: hawser-tmp, mountPath: /tmp}
{{- end }}
{{- with .Values.extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The start of a job's pod spec. A hook may run before the chart has created the nodes' account. */}}
{{- define "hawser.jobPod" -}}
{{- include "hawser.pod" . }}
{{- if and .Values.serviceAccount.name (not .Values.serviceAccount.create) }}
serviceAccountName: {{ quote .Values.serviceAccount.name }}
{{- end }}
{{- with (.Values.affinity).nodeAffinity }}
affinity:
  nodeAffinity: {{- toYaml . | nindent 4 }}
{{- end }}
{{- end -}}

{{/* A container that runs one short command as the administrator. Arguments: root, name, args. */}}
{{- define "hawser.command" -}}
- name: {{ .name }}
  {{- include "hawser.container" .root | nindent 2 }}
  args: {{ toJson .args }}
  resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 128Mi}}
  {{- with include "hawser.adminEnv" .root }}
  env: {{- nindent 4 . }}
  {{- end }}
  volumeMounts: {{- include "hawser.keyMounts" .root | nindent 4 }}
{{- end -}}

{{/* A container with the settings, volumes and resources of a node. Arguments: root, name, args. */}}
{{- define "hawser.dataCommand" -}}
- name: {{ .name }}
  {{- include "hawser.container" .root | nindent 2 }}
  args: {{ toJson .args }}
  resources: {{- toYaml .root.Values.resources | nindent 4 }}
  {{- with (.root.Values.backup).secretName }}
  envFrom: [{secretRef: {name: {{ quote . }}}}]
  {{- end }}
  env: {{- include "hawser.env" (dict "root" .root "own" (include "hawser.adminEnv" .root | fromYamlArray)) | nindent 4 }}
  volumeMounts: {{- include "hawser.mounts" .root | nindent 4 }}
{{- end -}}

{{/* Helm does not uninstall hooks. With this owner, Kubernetes deletes a failed hook together with the nodes. */}}
{{- define "hawser.hookOwner" -}}
{{- with (include "hawser.running" . | fromJson).metadata -}}
ownerReferences: [{apiVersion: apps/v1, kind: StatefulSet, name: {{ quote .name }}, uid: {{ quote .uid }}}]
{{- end -}}
{{- end -}}
