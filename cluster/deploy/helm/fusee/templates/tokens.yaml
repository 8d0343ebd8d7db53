{{- if and .Values.pools (not .Values.api.tokenSecret) }}
{{- $name := include "fusee.tokenSecret" . }}
{{- $token := lookup "v1" "Secret" .Release.Namespace $name | dig "data" "token" "" | b64dec | default (randAlphaNum 48) -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "fusee.labels" (list . "api") | nindent 4 }}
  # Old replicas still mount it while the removal of the last pool is rolled out.
  annotations: {helm.sh/resource-policy: keep}
data:
  token: {{ b64enc $token }}
  tokens: {{ printf "[named]\nname=step-workers roles=work token=%s\n" $token | b64enc }}
{{- end }}
