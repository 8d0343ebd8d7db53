{{- $labels := merge (dict) .Values.monitoring.labels (include "fusee.labels" (list . "monitoring") | fromYaml) }}
{{- $exists := dict "replica" true "worker" (include "fusee.hasDefaultFleet" .) "fleet" .Values.fleets }}
{{- range $component, $job := dict "replica" "fusee" "worker" "fusee-workers" "fleet" "fusee-workers" }}
{{- if and $.Values.monitoring.serviceMonitor (get $exists $component) }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "fusee.name" $ }}-{{ $component }}s
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "fusee.labels" (list $ $component) | nindent 6 }}
  endpoints:
    - port: health
      interval: 15s
      honorLabels: true
      relabelings: # The alerts and dashboards expect these labels.
        - {targetLabel: job, replacement: {{ $job }}}
        - {targetLabel: cluster, replacement: {{ quote (include "fusee.name" $) }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- $rules := .Files.Get "files/fusee.rules.yml" | fromYaml }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "fusee.name" . }}
  labels: {{ toJson $labels }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "fusee.name" . }}-dashboards
  labels: {{ merge (dict) $labels (dict "grafana_dashboard" "1") | toJson }}
data: {{- (.Files.Glob "files/dashboards/*.json").AsConfig | nindent 2 }}
{{- end }}
