{{- /* The replicas share a certificate that names all five. That of the workers cannot change the group. */}}
{{- $name := include "fusee.name" . }}
{{- $replicas := include "fusee.eachReplica" (list . "%[1]s-%[2]d.%[1]s.fusee.internal" 5) | splitList "," }}
{{- $names := dict
  "replica" (concat (list (printf "replica.%s.fusee.internal" $name)) (splitList "," (include "fusee.apiHosts" .)) $replicas)
  "worker" (list (printf "worker.%s.fusee-worker.internal" $name)) }}
{{- if .Values.tls.issuerRef }}
{{- range $role, $dnsNames := $names }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-{{ $role }}
  labels: {{- include "fusee.labels" (list $ $role) | nindent 4 }}
spec:
  secretName: {{ $name }}-{{ $role }}-tls
  commonName: {{ first $dnsNames }} # Vault requires one by default.
  dnsNames: {{ toJson $dnsNames }}
  usages: [digital signature, server auth, client auth]
  issuerRef: {{ toJson $.Values.tls.issuerRef }}
{{- end }}
{{- else if not .Values.tls.replicaSecret }}
{{- $data := dict }}
{{- range keys $names }}
{{- $_ := set $data . (lookup "v1" "Secret" $.Release.Namespace (printf "%s-%s-tls" $name .)).data }}
{{- end }}
{{- if not (and $data.replica $data.worker) }}
{{- $authority := genCA (print "Fusee " $name) 3650 }}
{{- range $role, $dnsNames := $names }}
{{- $issued := genSignedCert (first $dnsNames) nil $dnsNames 3650 $authority }}
{{- $_ := set $data $role (dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $issued.Cert) "tls.key" (b64enc $issued.Key)) }}
{{- end }}
{{- end }}
{{- range $role, $files := $data }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-{{ $role }}-tls
  labels: {{- include "fusee.labels" (list $ $role) | nindent 4 }}
  # The pods still need it when cert-manager takes it over.
  annotations: {helm.sh/resource-policy: keep}
data: {{ toJson $files }}
{{- end }}
{{- end }}
