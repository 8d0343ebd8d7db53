{{- /*
The controller is an ordinary Deployment, because `helm --wait` runs hooks only when the pods are
ready, and they are not before the group exists. The hook only reports the outcome to Helm.
*/}}
{{- /* Takes the root, a component, and further arguments. */}}
{{- define "fusee.controllerPod" -}}
{{- $root := first . -}}
metadata:
  labels: {{ merge (include "fusee.labels" (initial .) | fromYaml) $root.Values.podLabels | toJson }}
spec:
  {{- include "fusee.podSpec" (list $root dict) | nindent 2 }}
  serviceAccountName: {{ include "fusee.name" $root }}-controller
  containers:
    - image: {{ include "fusee.replicaImage" $root | quote }}
      {{- include "fusee.container" $root | nindent 6 }}
      command: [{{ quote $root.Values.fuseeCommand }}, kubernetes]
      args: {{ concat (list (include "fusee.name" $root) (include "fusee.digest" $root)) (last .) | toJson }}
      resources: {{ toJson $root.Values.controller.resources }}
      env:
        - {name: FUSEE_CONFIG, value: /dev/null} # The image's file may name what this pod lacks.
        {{- include "fusee.clusterEnv" $root | nindent 8 }}
      volumeMounts: {{- include "fusee.mounts" $root | nindent 8 }}
  volumes: {{- include "fusee.volumes" (list $root "replica") | nindent 4 }}
{{- end }}
{{- $labels := include "fusee.labels" (list . "controller") | fromYaml | toJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "fusee.name" . }}-controller
  labels: {{ $labels }}
spec:
  replicas: 1
  # Unlike Recreate, this does not wait for an old pod on a lost node.
  strategy: {rollingUpdate: {maxUnavailable: 1, maxSurge: 0}}
  selector: {matchLabels: {{ $labels }}}
  template: {{- include "fusee.controllerPod" (list . "controller" list) | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "fusee.name" . }}-rollout
  labels: {{- include "fusee.labels" (list . "rollout") | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  podFailurePolicy: # A node's drain does not fail the release.
    rules: [{action: Ignore, onPodConditions: [{type: DisruptionTarget, status: "True"}]}]
  template:
    {{- include "fusee.controllerPod" (list . "rollout" (list (printf "--wait=%d" (int .Values.controller.waitSeconds)))) | nindent 4 }}
      restartPolicy: Never
