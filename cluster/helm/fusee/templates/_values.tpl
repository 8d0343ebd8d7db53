{{/* Names and other values that several objects share. */}}

{{/* Takes the root and a component. */}}
{{- define "fusee.labels" -}}
app.kubernetes.io/name: fusee
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "fusee.build" -}}
{{ .Values.build | default (base .Values.image | trunc -128) }}
{{- end }}

{{- define "fusee.replicaImage" -}}
{{ and (eq .Values.mode "server") .Values.server.image | default .Values.image }}
{{- end }}

{{/* A controller acts only while the StatefulSet has the same digest. */}}
{{- define "fusee.digest" -}}
{{ list .Chart.Version .Values | toJson | sha256sum | trunc 16 }}
{{- end }}

{{/* Empty if the replicas serve no HTTP API. */}}
{{- define "fusee.tokenSecret" -}}
{{ if or .Values.api.tokenSecret .Values.pools }}{{ .Values.api.tokenSecret | default (print .Release.Name "-tokens") }}{{ end }}
{{- end }}

{{/* Each name under which a client in the cluster finds the API, with commas between them. */}}
{{- define "fusee.apiHosts" -}}
{{- $host := include "fusee.apiHost" . -}}
{{ $host }},{{ $host }}.cluster.local,{{ trimSuffix ".svc" $host }},{{ .Release.Name }}-api
{{- end }}

{{- define "fusee.apiHost" -}}
{{ .Release.Name }}-api.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes the root, a pattern for the release's name and an ordinal, and a count. */}}
{{- define "fusee.eachReplica" -}}
{{- range until (int (last .)) }}{{ if . }},{{ end }}{{ printf (index $ 1) (first $).Release.Name . }}{{ end }}
{{- end }}
