{{- if include "fusee.hasDefaultFleet" . }}
{{- include "fusee.workers" . }}
{{- end }}
