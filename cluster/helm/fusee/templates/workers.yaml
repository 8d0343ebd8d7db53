{{- if eq .Values.mode "server" }}
{{- $labels := include "fusee.labels" (list . "worker") | fromYaml | toJson }}
{{- $name := print (include "fusee.name" .) "-workers" }}
{{- $workers := .Values.workers -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  {{- if not $workers.maxReplicas }}
  replicas: {{ $workers.replicas }}
  {{- end }}
  # While an old worker serves, a new one is ready only if it has passed its deploy check.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  minReadySeconds: 15
  selector: {matchLabels: {{ $labels }}}
  template:
    {{- include "fusee.pod" (list . "worker" dict) | nindent 4 }}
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
{{- end }}
{{- end }}
