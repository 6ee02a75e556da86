{{- if not (or .Values.tls.secretName .Values.tls.insecure) }}
{{- fail "tls: name a Secret with a certificate (tls.secretName), or allow clear text (tls.insecure=true)" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "hawser.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ .Release.Name }}-nodes
  # No node is ready without a second one, so OrderedReady would never start the second.
  # upgrade.yaml and maxUnavailable keep an update from taking a node while another one is down.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  selector:
    matchLabels: {{- include "hawser.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "hawser.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "hawser.pod" . | nindent 6 }}
      {{- with include "hawser.account" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: {{ .Values.topologyKey }}
              labelSelector:
                matchLabels: {{- include "hawser.labels" . | nindent 18 }}
      containers:
        - name: hawser
          {{- include "hawser.container" . | nindent 10 }}
          args: [server]
          env:
            - name: HAWSER_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: HAWSER_ADVERTISE_HOST, value: "$(HAWSER_NAME).{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc"}
            - {name: HAWSER_DATA_DIR, value: /data/node}
            - {name: HAWSER_CLUSTER_SECRET_FILE, value: /secret/secret}
            - {name: HAWSER_BOOTSTRAP_EXPECT, value: {{ .Values.replicas | quote }}}
            - {name: HAWSER_JOIN, value: {{ include "hawser.peers" . | quote }}}
            - {name: HAWSER_CLIENT_ADDR, value: "0.0.0.0:7420"}
            - {name: HAWSER_PEER_ADDR, value: "0.0.0.0:7421"}
            - {name: HAWSER_GOSSIP_ADDR, value: "0.0.0.0:7422"}
            - {name: HAWSER_HTTP_ADDR, value: "0.0.0.0:7480"}
            - {name: HAWSER_OPEN_PROBES, value: "true"}
            - {name: HAWSER_HTTP_HOST, value: "{{ .Release.Name }},{{ .Release.Name }}.{{ .Release.Namespace }}.svc"}
            {{- if .Values.tls.secretName }}
            - {name: HAWSER_TLS_CERT, value: /tls/tls.crt}
            - {name: HAWSER_TLS_KEY, value: /tls/tls.key}
            - {name: HAWSER_ADMIN_TOKEN_FILE, value: /secret/admin-token}
            # For commands in the pod: kubectl exec hawser-0 -- hawser agent list
            - {name: HAWSER_ENDPOINTS, value: "$(HAWSER_ADVERTISE_HOST):7420"}
            - {name: HAWSER_TLS_CA, value: /tls/ca.crt}
            - {name: HAWSER_TOKEN_FILE, value: /secret/admin-token}
            {{- else }}
            - {name: HAWSER_INSECURE, value: "true"}
            {{- end }}
            {{- range $name, $value := .Values.settings }}
            - {name: {{ $name }}, value: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}}
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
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
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- include "hawser.volumes" . | nindent 6 }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
