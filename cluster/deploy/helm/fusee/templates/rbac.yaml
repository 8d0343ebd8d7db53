{{- $name := print (include "fusee.name" .) "-controller" }}
{{- $metadata := dict "name" $name "labels" (include "fusee.labels" (list . "controller") | fromYaml) | toJson }}
{{- $pods := include "fusee.eachReplica" (list . "%s-%d" 5) -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ $metadata }}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [delete], resourceNames: [{{ $pods }}]}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: [{{ $pods }}]}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, patch], resourceNames: [{{ include "fusee.name" . }}-group]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [delete], resourceNames: [data-{{ include "fusee.name" . }}-3, data-{{ include "fusee.name" . }}-4]}
  - {apiGroups: [apps], resources: [deployments], verbs: [list]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ include "fusee.name" . }}]}
  - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [patch], resourceNames: [{{ include "fusee.name" . }}]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}]
