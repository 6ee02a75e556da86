{{- define "hawser.nodeEnv" -}}
{{- $name := include "hawser.name" . -}}
{{- $hosts := list -}}
{{- range $host := list $name (print $name "-nodes") (print "$(HAWSER_NAME)." $name "-nodes") -}}
{{- $full := print $host "." $.Release.Namespace -}}
{{- $hosts = concat $hosts (list $host $full (print $full ".svc") (print $full ".svc." ($.Values.clusterDomain | default "cluster.local"))) -}}
{{- end -}}
- {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
- {name: HAWSER_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
- {name: HAWSER_ADVERTISE_HOST, value: "$(HAWSER_NAME).{{ include "hawser.domain" . }}"}
{{- if (.Values.zones).fromLabel }}
- {name: HAWSER_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
{{- end }}
- {name: HAWSER_DATA_DIR, value: /data/node}
- {name: HAWSER_CLUSTER_SECRET_FILE, value: /secret/secret}
- {name: HAWSER_CLIENT_ADDR, value: "0.0.0.0:7420"}
- {name: HAWSER_PEER_ADDR, value: "0.0.0.0:7421"}
# Gossip announces an IP address, and the DNS may still have that of the previous pod. The brackets allow IPv6.
- {name: HAWSER_GOSSIP_ADDR, value: "[$(POD_IP)]:7422"}
- {name: HAWSER_HTTP_ADDR, value: "0.0.0.0:7480"}
- {name: HAWSER_OPEN_PROBES, value: "true"}
- {name: HAWSER_HTTP_HOST, value: {{ concat $hosts ((.Values.service).extraHosts | default list) | join "," | quote }}}
{{- if .Values.tls.secretName }}
- {name: HAWSER_TLS_CERT, value: /tls/tls.crt}
- {name: HAWSER_TLS_KEY, value: /tls/tls.key}
- {name: HAWSER_ADMIN_TOKEN_FILE, value: /secret/admin-token}
{{- else }}
- {name: HAWSER_INSECURE, value: "true"}
{{- end }}
{{- if (.Values.backup).to }}
{{- range $key, $variable := dict "to" "HAWSER_BACKUP_TO" "every" "HAWSER_BACKUP_EVERY" "keep" "HAWSER_BACKUP_KEEP" }}
{{- if hasKey $.Values.backup $key }}
- {name: {{ $variable }}, value: {{ get $.Values.backup $key | quote }}}
{{- end }}
{{- end }}
{{- with .Values.backup.incrementalEvery }}
- {name: HAWSER_BACKUP_INCREMENTAL_EVERY, value: {{ . | quote }}}
{{- end }}
{{- end }}
# For commands in the pod: kubectl exec hawser-0 -- hawser agent list
- {name: HAWSER_ENDPOINTS, value: "$(HAWSER_ADVERTISE_HOST):7420,$(SEED_ENDPOINTS)"}
{{ include "hawser.adminEnv" . }}
{{- end -}}

{{- $name := include "hawser.name" . -}}
{{- $selector := dict "matchLabels" (include "hawser.selector" . | fromYaml) -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if not (or .Values.singleMachine (hasKey $affinity "podAntiAffinity")) -}}
{{- $apart := dict "topologyKey" .Values.topologyKey "labelSelector" $selector -}}
{{- $_ := set $affinity "podAntiAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $apart)) -}}
{{- end -}}
{{- $spread := .Values.topologySpreadConstraints -}}
{{- if and (not $spread) (dig "spread" true (.Values.zones | default dict)) -}}
{{- $spread = list (dict "maxSkew" 1 "topologyKey" "topology.kubernetes.io/zone" "whenUnsatisfiable" "ScheduleAnyway") -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "hawser.labels" (dict "root" .) | nindent 4 }}
spec:
  replicas: {{ if (.Values.recovery).from }}0{{ else }}{{ .Values.replicas }}{{ end }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a second node, so OrderedReady would never start the second.
  # upgrade.yaml and maxUnavailable keep an update from stopping a node while another node is down.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  selector: {{- toYaml $selector | nindent 4 }}
  template:
    metadata:
      labels: {{- include "hawser.labels" (dict "root" . "extra" .Values.podLabels) | nindent 8 }}
      {{- /* Otherwise the volume for /tmp would keep the Cluster Autoscaler from draining the machine. */}}
      {{- $annotations := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "hawser-tmp" }}
      annotations: {{- mergeOverwrite $annotations (.Values.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "hawser.pod" . | nindent 6 }}
      {{- with include "hawser.account" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with $affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $spread }}
      topologySpreadConstraints:
        {{- range . }}
        - {{ ternary . (set (deepCopy .) "labelSelector" $selector) (hasKey . "labelSelector") | toJson }}
        {{- end }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: hawser
          {{- include "hawser.container" . | nindent 10 }}
          args: [server]
          envFrom:
            - configMapRef: {name: {{ $name }}-members}
            {{- with (.Values.backup).secretName }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          env: {{- include "hawser.env" (dict "root" . "own" (include "hawser.nodeEnv" . | fromYamlArray)) | nindent 12 }}
          ports:
            - {name: clients, containerPort: 7420}
            - {name: nodes, containerPort: 7421}
            - {name: gossip, containerPort: 7422}
            - {name: gossip-udp, containerPort: 7422, protocol: UDP}
            - {name: http, containerPort: 7480}
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          {{- $pause := hasKey .Values "preStopSeconds" | ternary .Values.preStopSeconds 5 | int }}
          {{- if and $pause (semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version) }}
          lifecycle: {preStop: {sleep: {seconds: {{ $pause }}}}}
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts: {{- include "hawser.mounts" . | nindent 12 }}
      volumes: {{- include "hawser.volumes" . | nindent 8 }}
  # Kubernetes does not allow this part to change, so it has no labels.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
