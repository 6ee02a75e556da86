{{/*
"helm upgrade --reuse-values" ignores this chart's values.yaml. Templates therefore tolerate the
absence of every value that an earlier chart lacked, as in (.Values.backup).to.
*/}}

{{- define "hawser.name" -}}
{{- .Values.fullnameOverride | default .Release.Name -}}
{{- end -}}

{{/* The DNS domain of the pods. */}}
{{- define "hawser.domain" -}}
{{- include "hawser.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end -}}

{{/* The addresses of the first pods, separated by commas. Arguments: root, count, port, and optionally scheme. */}}
{{- define "hawser.addresses" -}}
{{- $all := list -}}
{{- range $i := until (int .count) -}}
{{- $all = append $all (printf "%s%s-%d.%s:%d" ($.scheme | default "") (include "hawser.name" $.root) $i (include "hawser.domain" $.root) $.port) -}}
{{- end -}}
{{- join "," $all -}}
{{- end -}}

{{/* The client addresses of the pods that remain when the cluster shrinks to three nodes. */}}
{{- define "hawser.endpoints" -}}
{{- include "hawser.addresses" (dict "root" . "count" (min 3 .Values.replicas) "port" 7420) -}}
{{- end -}}

{{/* The StatefulSet that runs now, as JSON. Empty during an install, and for tools that only render the chart. */}}
{{- define "hawser.running" -}}
{{- lookup "apps/v1" "StatefulSet" .Release.Namespace (include "hawser.name" .) | toJson -}}
{{- end -}}

{{/* The selector of the nodes. Kubernetes does not allow it to change. */}}
{{- define "hawser.selector" -}}
app.kubernetes.io/name: hawser
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/*
Labels. Arguments: root, and optionally extra and name. Jobs use another name than the nodes, so
that no Service, budget or affinity selects them.
*/}}
{{- define "hawser.labels" -}}
{{- $own := dict "app.kubernetes.io/name" (.name | default "hawser") "app.kubernetes.io/instance" .root.Release.Name -}}
{{- merge $own (.extra | default dict) (.root.Values.commonLabels | default dict) | toYaml -}}
{{- end -}}

{{- define "hawser.account" -}}
{{- .Values.serviceAccount.name | default (ternary (include "hawser.name" .) "" .Values.serviceAccount.create) -}}
{{- end -}}

{{/* A quantity such as 20Gi, in bytes. */}}
{{- define "hawser.bytes" -}}
{{- $unit := regexFind "[A-Za-z]*$" . -}}
{{- $bytes := trimSuffix $unit . | float64 -}}
{{- range until (get (dict "" 0 "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6) (trunc 1 $unit | upper) | int) -}}
{{- $bytes = mulf $bytes (ternary 1024 1000 (hasSuffix "i" $unit)) -}}
{{- end -}}
{{- printf "%.0f" (ternary (divf (trimSuffix "m" .) 1000) $bytes (eq $unit "m")) -}}
{{- end -}}
