{{/* Names and other values that several objects share. */}}

{{/* It names the group and all objects. */}}
{{- define "fusee.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "fusee.anyAddress" -}}
{{ if eq (.Values.ipFamily | default "IPv4") "IPv6" }}[::]{{ else }}0.0.0.0{{ end }}
{{- end }}

{{/* Takes the root, and the certificate's role: "replica" or "worker". */}}
{{- define "fusee.tlsSecret" -}}
{{ get (first .).Values.tls (print (last .) "Secret") | default (printf "%s-%s-tls" (include "fusee.name" (first .)) (last .)) }}
{{- end }}

{{/* Takes the root and a component. The root of a fleet (fleets.yaml) also has its name. */}}
{{- define "fusee.labels" -}}
app.kubernetes.io/name: fusee
app.kubernetes.io/instance: {{ (include "fusee.name" (first .)) | quote }}
app.kubernetes.io/component: {{ last . }}
{{- with (first .).Fleet }}
fusee/fleet: {{ quote .name }}
{{- end }}
{{- end }}

{{/* Empty unless the release has workers outside its named fleets. Reused values may lack the key. */}}
{{- define "fusee.hasDefaultFleet" -}}
{{ if and (eq .Values.mode "server") (ne (toString .Values.defaultFleet) "false") }}true{{ end }}
{{- end }}

{{/* Empty unless the release has the Service that leads to the application's port. */}}
{{- define "fusee.hasService" -}}
{{ if and .Values.port (or (ne .Values.mode "server") (include "fusee.hasDefaultFleet" .)) }}true{{ end }}
{{- end }}

{{- define "fusee.build" -}}
{{ .Values.build | default (base .Values.image | trunc -128) }}
{{- end }}

{{- define "fusee.replicaImage" -}}
{{ and (eq .Values.mode "server") .Values.server.image | default .Values.image }}
{{- end }}

{{/* A controller acts only while the StatefulSet has the same digest. */}}
{{- define "fusee.digest" -}}
{{- $values := ternary (omit .Values "fleets" "defaultFleet") .Values (empty .Values.fleets) -}}
{{ list .Chart.Version $values | toJson | sha256sum | trunc 16 }}
{{- end }}

{{/* Empty if the replicas serve no HTTP API. */}}
{{- define "fusee.tokenSecret" -}}
{{ if or .Values.api.tokenSecret .Values.pools }}{{ .Values.api.tokenSecret | default (print (include "fusee.name" .) "-tokens") }}{{ end }}
{{- end }}

{{/* Each name under which a client in the cluster finds the API, with commas between them. */}}
{{- define "fusee.apiHosts" -}}
{{- $host := include "fusee.apiHost" . -}}
{{ $host }},{{ $host }}.cluster.local,{{ trimSuffix ".svc" $host }},{{ include "fusee.name" . }}-api
{{- end }}

{{- define "fusee.apiHost" -}}
{{ include "fusee.name" . }}-api.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Takes the root, a pattern for the release's name and an ordinal, and a count. */}}
{{- define "fusee.eachReplica" -}}
{{- range until (int (last .)) }}{{ if . }},{{ end }}{{ printf (index $ 1) (include "fusee.name" (first $)) . }}{{ end }}
{{- end }}
