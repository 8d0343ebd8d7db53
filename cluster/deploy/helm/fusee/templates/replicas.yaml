{{- $labels := include "fusee.labels" (list . "replica") | fromYaml | toJson }}
{{- $isServer := eq .Values.mode "server" }}
{{- $tokens := include "fusee.tokenSecret" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "fusee.name" . }}
  labels: {{ $labels }}
  annotations:
    fusee/digest: {{ include "fusee.digest" . | quote }}
    fusee/build: {{ include "fusee.build" . | quote }}
    fusee/replicas: {{ quote .Values.replicas }}
    fusee/mode: {{ .Values.mode }}
spec:
  # The controller sets the number of pods and restarts them, because it knows the quorum.
  updateStrategy: {type: OnDelete}
  # No replica becomes ready without a second one, so an ordered start would never finish.
  podManagementPolicy: Parallel
  serviceName: {{ include "fusee.name" . }}-replicas
  selector: {matchLabels: {{ $labels }}}
  template:
    {{- include "fusee.pod" (list . "replica" dict) | nindent 4 }}
      {{- if .Values.oneReplicaPerNode }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {matchLabels: {{ $labels }}}
      {{- end }}
      containers:
        - image: {{ include "fusee.replicaImage" . | quote }}
          {{- include "fusee.container" . | nindent 10 }}
          {{- if $isServer }}
          command: [{{ quote .Values.fuseeCommand }}, server]
          {{- else }}
          {{- include "fusee.applicationCommand" . | indent 10 }}
          {{- end }}
          {{- include "fusee.probes" (ternary 0 (int .Values.port) $isServer) | nindent 10 }}
          resources: {{ toJson .Values.resources }}
          env:
            - {name: FUSEE_DIR, value: /var/lib/fusee/data}
            - {name: FUSEE_HEALTH, value: "{{ include "fusee.anyAddress" . }}:7003"}
            - {name: FUSEE_CLUSTER_LISTEN, value: "{{ include "fusee.anyAddress" . }}:7001"}
            - {name: FUSEE_CLUSTER_ME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- include "fusee.clusterEnv" . | nindent 12 }}
            {{- if $isServer }}
            - {name: FUSEE_SERVER_LISTEN, value: "{{ include "fusee.anyAddress" . }}:7002"}
            {{- else }}
            - {name: FUSEE_ACCEPT_UNKNOWN_WORKFLOWS, value: "true"}
            {{- include "fusee.applicationEnv" . | nindent 12 }}
            {{- end }}
            {{- if $tokens }}
            - {name: FUSEE_API, value: "{{ include "fusee.anyAddress" . }}:7118"}
            - {name: FUSEE_WEB_HOSTS, value: {{ include "fusee.apiHosts" . | quote }}}
            - {name: FUSEE_WEB_TOKEN_FILE, value: /etc/fusee/api/tokens}
            - {name: FUSEE_WEB_CERT_FILE, value: /etc/fusee/tls/tls.crt}
            - {name: FUSEE_WEB_KEY_FILE, value: /etc/fusee/tls/tls.key}
            {{- end }}
            {{- range $key, $value := pick .Values.backup "url" "region" "endpoint" }}
            {{- if and $value $.Values.backup.url }}
            - {name: FUSEE_BACKUP_{{ upper $key }}, value: {{ quote $value }}}
            {{- end }}
            {{- end }}
            {{- include "fusee.items" .Values.env | indent 12 }}
          {{- if or .Values.backup.credentialsSecret .Values.envFrom }}
          envFrom:
            {{- include "fusee.items" .Values.envFrom | indent 12 }}
            {{- with .Values.backup.credentialsSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
          {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/fusee}
            {{- include "fusee.mounts" . | nindent 12 }}
            {{- if $tokens }}
            - {name: fusee-api, mountPath: /etc/fusee/api, readOnly: true}
            {{- end }}
            {{- include "fusee.items" .Values.volumeMounts | indent 12 }}
      volumes:
        {{- include "fusee.volumes" (list . "replica") | nindent 8 }}
        {{- if $tokens }}
        - {name: fusee-api, secret: {secretName: {{ quote $tokens }}, defaultMode: 288}}
        {{- end }}
        {{- include "fusee.items" .Values.volumes | indent 8 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage.size }}}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "fusee.name" . }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
