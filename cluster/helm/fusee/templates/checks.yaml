{{- /* Refuse what the schema cannot describe, or could not explain. */}}
{{- if not .Values.image }}
{{- fail "name your application's image: --set image=REGISTRY/NAME:TAG" }}
{{- end }}
{{- /* The name is a part of a certificate's common name, which has at most 64 characters. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,33}[a-z0-9])?$" .Release.Name) }}
{{- fail "give the release a name of at most 35 lower case letters, digits and hyphens, which begins with a letter" }}
{{- end }}
{{- if has (int .Values.port) (list 7001 7002 7003) }}
{{- fail "Fusee uses the ports 7001 to 7003; give your application another `port`" }}
{{- end }}
{{- range $name, $one := merge (dict "the workers" .Values.workers) .Values.pools }}
{{- if and $one.maxReplicas (lt (int $one.maxReplicas) (int $one.replicas)) }}
{{- fail (printf "set maxReplicas of %s to at least the number of replicas" $name) }}
{{- end }}
{{- end }}
{{- $own := list "DIR" "HEALTH" "BUILD" "DEPLOY_CHECK" "ON_STOP" "ACCEPT_UNKNOWN_WORKFLOWS" "CLUSTER_ME" "CLUSTER_NAME" "CLUSTER_REPLICAS" "CLUSTER_LISTEN" "CLUSTER_CERTIFICATES" "SERVER_LISTEN" "WORKER_NAME" "WORKER_CERTIFICATES" }}
{{- range .Values.env }}
{{- if and (hasPrefix "FUSEE_" .name) (has (trimPrefix "FUSEE_" .name) $own) }}
{{- fail (printf "the chart sets %s; remove it from `env`" .name) }}
{{- end }}
{{- end }}
{{- $mode := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "metadata" "annotations" "fusee/mode" .Values.mode }}
{{- if ne $mode .Values.mode }}
{{- fail (printf "this release has the mode %s, and a group cannot mix modes. To change it, uninstall the release and install it again; its data stays" $mode) }}
{{- end }}
