{{/*
The parts that the pods share. Every setting is a variable in the pod's template, so an old pod
keeps its settings when its container restarts, and the image's own fusee.toml still applies.
*/}}

{{/* Takes the root, and a pool or an empty dict. */}}
{{- define "fusee.podSpec" -}}
{{- $values := (first .).Values -}}
enableServiceLinks: false
securityContext: {{ toJson $values.podSecurityContext }}
{{- with $values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- with (last .).nodeSelector | default $values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with (last .).tolerations | default $values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- with (last .).priorityClassName | default $values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{/* The start of the template of a replica, worker or step worker. Takes the root, a component, and a pool or an empty dict. */}}
{{- define "fusee.pod" -}}
{{- $values := (first .).Values }}
{{- $labels := include "fusee.labels" (initial .) | fromYaml -}}
metadata:
  labels: {{ merge (dict) $labels $values.podLabels | toJson }}
  {{- with $values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "fusee.podSpec" . | nindent 2 }}
  terminationGracePeriodSeconds: {{ int $values.terminationGracePeriodSeconds }}
  {{- with $values.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- else }}
  automountServiceAccountToken: false
  {{- end }}
  {{- $sidecars := list }}
  {{- range $values.sidecars }}
  {{- /* Kubernetes starts such a container before the application, and stops it after the drain. */}}
  {{- $sidecars = append $sidecars (merge (dict "restartPolicy" "Always") .) }}
  {{- end }}
  {{- with concat $sidecars ($values.initContainers | default list) }}
  initContainers: {{ toJson . }}
  {{- end }}
  topologySpreadConstraints:
    {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
    - topologyKey: {{ . }}
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: {matchLabels: {{ toJson $labels }}}
    {{- end }}
{{- end }}

{{- define "fusee.container" -}}
name: fusee
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{/* Further items of a list. */}}
{{- define "fusee.items" }}
{{- range . }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* Takes the root, and the certificate's role: "replica", "worker", or "" for only the authority. */}}
{{- define "fusee.volumes" -}}
{{- $root := first . -}}
- {name: fusee-tmp, emptyDir: {}}
- name: fusee-tls
  projected:
    defaultMode: 288 # Mode 0440.
    sources:
      {{- with last . }}
      - secret:
          name: {{ include "fusee.tlsSecret" (list $root .) }}
          items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
      {{- end }}
      {{- with $root.Values.tls.caBundle.configMap }}
      - configMap:
          name: {{ quote . }}
          items: [{key: {{ quote $root.Values.tls.caBundle.key }}, path: ca.crt}]
      {{- else }}
      - secret:
          name: {{ include "fusee.tlsSecret" (list $root "replica") }}
          items: [{key: ca.crt, path: ca.crt}]
      {{- end }}
{{- end }}

{{- define "fusee.mounts" -}}
- {name: fusee-tmp, mountPath: /tmp}
- {name: fusee-tls, mountPath: /etc/fusee/tls, readOnly: true}
{{- end }}

{{- define "fusee.clusterEnv" -}}
- {name: FUSEE_CLUSTER_NAME, value: {{ quote (include "fusee.name" .) }}}
- {name: FUSEE_CLUSTER_CERTIFICATES, value: /etc/fusee/tls}
- name: FUSEE_CLUSTER_REPLICAS
  value: {{ include "fusee.eachReplica" (list . "%[1]s-%[2]d=%[1]s-%[2]d:7001" .Values.replicas) }}
{{- end }}

{{- define "fusee.applicationEnv" -}}
- {name: FUSEE_BUILD, value: {{ include "fusee.build" . | quote }}}
- {name: FUSEE_DEPLOY_CHECK, value: "true"}
- {name: FUSEE_ON_STOP, value: exit}
{{- with .Values.stepProcesses }}
- {name: FUSEE_STEP_PROCESSES, value: {{ quote . }}}
{{- end }}
{{- if ne .Values.fuseeCommand "fusee" }}
- {name: FUSEE_COMMAND, value: {{ quote .Values.fuseeCommand }}}
{{- end }}
{{- end }}

{{- define "fusee.applicationCommand" -}}
{{- with .Values.command }}
command: {{ toJson . }}
{{- end }}
{{- with .Values.args }}
args: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The ports and probes of an engine. Takes the application's port, or 0. */}}
{{- define "fusee.probes" -}}
ports:
  - {name: health, containerPort: 7003}
  {{- if . }}
  - {name: http, containerPort: {{ . }}}
  {{- end }}
startupProbe:
  {{- if . }}
  tcpSocket: {port: http} # The engine can be ready before the web server listens.
  {{- else }}
  httpGet: {path: /startupz, port: health}
  {{- end }}
  periodSeconds: 2
  failureThreshold: 300
livenessProbe:
  httpGet: {path: /livez, port: health}
  periodSeconds: 10
  timeoutSeconds: 5
readinessProbe: # It must outlast a failover, in which no pod is ready and calls only wait.
  httpGet: {path: /readyz, port: health}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 4
lifecycle:
  preStop: # The pod leaves the Service first. At SIGTERM, it hands its work over.
    sleep: {seconds: 5}
{{- end }}
