{{- /* Refuse what the schema cannot describe, or could not explain. */}}
{{- if not .Values.image }}
{{- fail "name your application's image: --set image=REGISTRY/NAME:TAG" }}
{{- end }}
{{- /* The name is a part of a certificate's common name, which has at most 64 characters. */}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,33}[a-z0-9])?$" (include "fusee.name" .)) }}
{{- fail "give the release a name of at most 35 lower case letters, digits and hyphens, which begins with a letter, or set fullnameOverride to one" }}
{{- end }}
{{- if has (int .Values.port) (list 7001 7002 7003) }}
{{- fail "Fusee uses the ports 7001 to 7003; give your application another `port`" }}
{{- end }}
{{- with .Values.tls }}
{{- if and .issuerRef (or .replicaSecret .workerSecret) }}
{{- fail "set either tls.issuerRef or the names of your own Secrets, not both" }}
{{- end }}
{{- if and .workerSecret (not .replicaSecret) }}
{{- fail "also set tls.replicaSecret, because both certificates need the same authority" }}
{{- end }}
{{- if and .replicaSecret (not .workerSecret) (eq $.Values.mode "server") }}
{{- fail "also set tls.workerSecret, because the workers need a certificate of the same authority" }}
{{- end }}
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
{{- $mode := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "fusee.name" .) | dig "metadata" "annotations" "fusee/mode" .Values.mode }}
{{- if ne $mode .Values.mode }}
{{- fail (printf "this release has the mode %s, and a group cannot mix modes. To change it, uninstall the release and install it again; its data stays" $mode) }}
{{- end }}
