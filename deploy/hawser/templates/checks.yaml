{{- /* Rejects values that would damage the release. This file renders no resource. */}}
{{- $name := include "hawser.name" . }}
{{- $running := include "hawser.running" . | fromJson }}
{{- $present := dig "spec" "replicas" 0 $running | int }}
{{- $replicas := int .Values.replicas }}

{{- if not (or .Values.tls.secretName .Values.tls.insecure) }}
{{- fail "tls: name a Secret with a certificate (tls.secretName), or allow clear text (tls.insecure=true)" }}
{{- end }}

{{- /* A release that already has two nodes remains upgradable. */}}
{{- if and (eq $replicas 2) (or .Release.IsInstall (not (has $present (list 0 2)))) }}
{{- fail "replicas: a cluster of 2 nodes stops when either node stops; use 1, 3, 5 or 7" }}
{{- end }}

{{- if and (gt $replicas $present) (dig "status" "readyReplicas" 0 $running) (not (.Values.recovery).from) }}
{{- $old := list }}
{{- range $i := untilStep $present $replicas 1 }}
{{- with (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name $i)).metadata }}
{{- $old = append $old .name }}
{{- end }}
{{- end }}
{{- if $old }}
{{- fail (printf "replicas: the new nodes would get the volumes of earlier nodes, and a removed node cannot start again. Delete those volumes first: kubectl --namespace %s delete pvc %s" .Release.Namespace (join " " $old)) }}
{{- end }}
{{- end }}

{{- range dig "spec" "volumeClaimTemplates" list $running }}
{{- $size := toString .spec.resources.requests.storage }}
{{- if ne (include "hawser.bytes" $size) (include "hawser.bytes" $.Values.storage.size) }}
{{- fail (printf "storage.size: Kubernetes cannot change the size in a StatefulSet from %s to %s. Follow \"Enlarge the volumes\" in docs/kubernetes-operations.md" $size $.Values.storage.size) }}
{{- end }}
{{- end }}

{{- with .Values.recovery }}
{{- if and .confirm (not .from) }}
{{- fail "recovery.confirm needs recovery.from. To start the nodes after a recovery, unset both values" }}
{{- end }}
{{- if and .from (not (regexMatch (printf "^%s-[0-%d]$" $name (sub $replicas 1)) .from)) }}
{{- fail (printf "recovery.from: %q is not a pod of this release; use %s-0 to %s-%d" .from $name $name (sub $replicas 1)) }}
{{- end }}
{{- if and .from $running (not (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (print "data-" .from))) }}
{{- fail (printf "recovery.from: the volume data-%s does not exist; name a pod whose volume has survived" .from) }}
{{- end }}
{{- end }}
