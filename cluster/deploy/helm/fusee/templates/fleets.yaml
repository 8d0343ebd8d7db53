{{- /* A fleet is rendered like the default one, from a root whose values have the fleet's in place. */}}
{{- range $fleet := .Values.fleets }}
{{- $values := deepCopy (omit $.Values "fleets") }}

{{- /* These go with a value that the fleet replaces, so it does not inherit them. */}}
{{- if $fleet.image }}
{{- $_ := set $values "build" "" }}
{{- end }}
{{- if hasKey $fleet "command" }}
{{- $_ := set $values "args" list }}
{{- end }}
{{- if $fleet.workflows }}
{{- $_ := set $values "command" (list ($fleet.fuseeCommand | default $values.fuseeCommand) "run" $fleet.workflows) }}
{{- $_ := set $values "args" list }}
{{- $_ := set $values "port" 0 }}
{{- end }}
{{- if or $fleet.externalAutoscaler (eq (int (dig "replicas" 1 $fleet)) 0) }}
{{- $_ := set $values.workers "maxReplicas" 0 }}
{{- end }}

{{- range $key, $value := $fleet }}
{{- if has $key (list "replicas" "maxReplicas" "stepsPerWorker" "resources") }}
{{- $_ := set $values.workers $key $value }}
{{- else if eq $key "envFrom" }}
{{- $_ := set $values $key (concat ($values.envFrom | default list) $value) }}
{{- else if has $key (list "env" "volumes" "volumeMounts") }}
{{- /* Kubernetes refuses duplicates, so an item of the fleet replaces a shared one. */}}
{{- $identity := ternary "mountPath" "name" (eq $key "volumeMounts") }}
{{- $own := list }}
{{- range $value }}{{ $own = append $own (get . $identity) }}{{ end }}
{{- $shared := list }}
{{- range get $values $key | default list }}
{{- if not (has (get . $identity) $own) }}{{ $shared = append $shared . }}{{ end }}
{{- end }}
{{- $_ := set $values $key (concat $shared $value) }}
{{- else }}
{{- $_ := set $values $key $value }}
{{- end }}
{{- end }}

{{- if and $values.workers.maxReplicas (lt (int $values.workers.maxReplicas) (int $values.workers.replicas)) }}
{{- fail (printf "set maxReplicas of the fleet %s to at least the number of replicas" $fleet.name) }}
{{- end }}
---
{{ include "fusee.workers" (dict "Values" $values "Release" $.Release "Fleet" $fleet) }}
{{- end }}
