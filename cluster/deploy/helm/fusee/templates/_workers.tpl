{{/* The objects of one fleet. Takes the root for the default fleet, or else the root of a fleet. */}}
{{- define "fusee.workers" }}
{{- $fleet := .Fleet | default dict }}
{{- $component := ternary "worker" "fleet" (empty $fleet) }}
{{- $labels := include "fusee.labels" (list . $component) | fromYaml | toJson }}
{{- $name := print (include "fusee.name" .) (ternary "-workers" (print "-fleet-" $fleet.name) (empty $fleet)) }}
{{- $workers := .Values.workers -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
  {{- if $fleet }}
  annotations: {fusee/build: {{ include "fusee.build" . | quote }}}
  {{- end }}
spec:
  {{- if not (or $workers.maxReplicas $fleet.externalAutoscaler) }}
  replicas: {{ $workers.replicas }}
  {{- end }}
  # While an old worker serves, a new one is ready only if it has passed its deploy check.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 15
  selector: {matchLabels: {{ $labels }}}
  template:
    {{- include "fusee.pod" (list . $component dict) | nindent 4 }}
      containers:
        - image: {{ quote .Values.image }}
          {{- include "fusee.container" . | nindent 10 }}
          {{- include "fusee.applicationCommand" . | indent 10 }}
          {{- include "fusee.probes" (int .Values.port) | nindent 10 }}
          resources: {{ toJson $workers.resources }}
          env:
            - {name: FUSEE_DIR, value: "fusee://{{ include "fusee.eachReplica" (list . "%s-%d" 5) }}"}
            - {name: FUSEE_HEALTH, value: "{{ include "fusee.anyAddress" . }}:7003"}
            - {name: FUSEE_WORKER_CERTIFICATES, value: /etc/fusee/tls}
            - {name: FUSEE_WORKER_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- if $fleet }}
            - {name: FUSEE_FLEET, value: {{ quote $fleet.name }}}
            {{- end }}
            {{- include "fusee.applicationEnv" . | nindent 12 }}
            {{- include "fusee.items" .Values.env | indent 12 }}
          {{- with .Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts:
            {{- include "fusee.mounts" . | nindent 12 }}
            {{- include "fusee.items" .Values.volumeMounts | indent 12 }}
      volumes:
        {{- include "fusee.volumes" (list . "worker") | nindent 8 }}
        {{- include "fusee.items" .Values.volumes | indent 8 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector: {matchLabels: {{ $labels }}}
{{- if $workers.maxReplicas }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ max 1 $workers.replicas }}
  maxReplicas: {{ $workers.maxReplicas }}
  metrics:
    - type: Pods
      pods:
        metric: {name: fusee_steps_active}
        target: {type: AverageValue, averageValue: {{ quote $workers.stepsPerWorker }}}
    {{- if $fleet }}
    # The larger of the two results applies. The running steps keep busy pods while nothing waits.
    - type: External
      external:
        metric:
          name: fusee_fleet_backlog
          selector: {matchLabels: {cluster: {{ quote (include "fusee.name" .) }}, fleet: {{ quote $fleet.name }}}}
        target: {type: AverageValue, averageValue: {{ $fleet.backlogPerWorker | default 24 | int | quote }}}
    {{- end }}
{{- end }}
{{- if and $fleet .Values.port }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  # With the labels of the pods, the ServiceMonitor would select this Service too.
  labels: {{- include "fusee.labels" (list . "application") | nindent 4 }}
spec:
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{ $labels }}
  ports: [{name: http, port: {{ .Values.service.port }}, targetPort: http}]
{{- end }}
{{- end }}
