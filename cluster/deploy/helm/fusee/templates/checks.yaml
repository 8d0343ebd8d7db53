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
{{- $fleets := .Values.fleets | default list }}
{{- if and $fleets (ne .Values.mode "server") }}
{{- fail "fleets are workers of a server; set `mode: server`, or remove `fleets`" }}
{{- end }}
{{- if and (not $fleets) (eq (toString .Values.defaultFleet) "false") }}
{{- fail "defaultFleet is false, but `fleets` is empty; add a fleet, or remove defaultFleet" }}
{{- end }}
{{- if gt (len $fleets) 32 }}
{{- fail (printf "`fleets` has %d entries, but at most 32 are supported" (len $fleets)) }}
{{- end }}
{{- $names := list }}
{{- /* The name of a fleet's Service has at most 63 characters. */}}
{{- $lengthMax := sub 63 (len (print (include "fusee.name" .) "-fleet-")) }}
{{- range $fleet := $fleets }}
{{- if or (gt (len .name) $lengthMax) (not (regexMatch "^[a-z0-9]([a-z0-9-]*[a-z0-9])?$" .name)) }}
{{- fail (printf "%q cannot name a fleet; use at most %d lower case letters, digits and inner hyphens" .name $lengthMax) }}
{{- end }}
{{- if eq .name "default" }}
{{- fail "the fleet `default` is made of the values `image` and `workers`; give the entry of `fleets` another name" }}
{{- end }}
{{- if has .name $names }}
{{- fail (printf "two fleets have the name %s; give each its own" .name) }}
{{- end }}
{{- $names = append $names .name }}
{{- if and .workflows .command }}
{{- fail (printf "give the fleet %s either `workflows` or `command`, not both" .name) }}
{{- end }}
{{- if has (int .port) (list 7001 7002 7003) }}
{{- fail (printf "Fusee uses the ports 7001 to 7003; give the fleet %s another `port`" .name) }}
{{- end }}
{{- if and .externalAutoscaler (or .maxReplicas (hasKey . "replicas")) }}
{{- fail (printf "the fleet %s has an external autoscaler; remove its `replicas` and `maxReplicas`" .name) }}
{{- end }}
{{- if and .maxReplicas (eq (int (dig "replicas" 1 .)) 0) }}
{{- fail (printf "the chart's autoscaler cannot start the fleet %s from zero; set its `replicas` to 1, or use `externalAutoscaler`" .name) }}
{{- end }}
{{- range concat ($.Values.env | default list) (.env | default list) }}
{{- if and (hasPrefix "FUSEE_" .name) (has (trimPrefix "FUSEE_" .name) (append $own "FLEET")) }}
{{- fail (printf "the chart sets %s for the fleet %s; remove it from `env`" .name $fleet.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- $mode := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "fusee.name" .) | dig "metadata" "annotations" "fusee/mode" .Values.mode }}
{{- if ne $mode .Values.mode }}
{{- fail (printf "this release has the mode %s, and a group cannot mix modes. To change it, uninstall the release and install it again; its data stays" $mode) }}
{{- end }}
