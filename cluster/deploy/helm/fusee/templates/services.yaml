{{- $replicas := include "fusee.labels" (list . "replica") | fromYaml }}
{{- $isServer := eq .Values.mode "server" }}
{{- /*
Each replica has an address that outlives its pod, so nobody waits for a DNS cache after a restart.
There are always five, so workers know the new servers before a group grows.
*/}}
{{- range include "fusee.eachReplica" (list . "%s-%d" 5) | splitList "," }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  labels: {{- include "fusee.labels" (list $ "address") | nindent 4 }}
spec:
  publishNotReadyAddresses: true # Replicas must find each other before any of them is ready.
  selector: {{ merge (dict "statefulset.kubernetes.io/pod-name" .) $replicas | toJson }}
  ports:
    - {name: peer, port: 7001}
    {{- if $isServer }}
    - {name: workers, port: 7002}
    {{- end }}
{{- end }}
{{- range compact (list "replica" (and (include "fusee.hasDefaultFleet" .) "worker") (and .Values.fleets "fleet")) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fusee.name" $ }}-{{ . }}s
  labels: {{- include "fusee.labels" (list $ .) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "fusee.labels" (list $ .) | nindent 4 }}
  ports: [{name: health, port: 7003}]
{{- end }}
{{- if include "fusee.hasService" . }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fusee.name" . }}
  labels: {{- include "fusee.labels" (list . "application") | nindent 4 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.ipFamilyPolicy }}
  ipFamilyPolicy: {{ . }}
  {{- end }}
  selector: {{- include "fusee.labels" (list . (ternary "worker" "replica" $isServer)) | nindent 4 }}
  ports: [{name: http, port: {{ .Values.service.port }}, targetPort: http}]
{{- end }}
{{- if include "fusee.tokenSecret" . }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "fusee.name" . }}-api
  labels: {{- include "fusee.labels" (list . "api") | nindent 4 }}
spec:
  selector: {{ toJson $replicas }}
  ports: [{name: api, port: 7118}]
{{- end }}
