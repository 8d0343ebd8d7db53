{{- range $poolName, $pool := .Values.pools }}
{{- $component := print "pool-" (regexReplaceAll "[^a-z0-9]+" (lower $poolName) "-") }}
{{- $labels := include "fusee.labels" (list $ $component) | fromYaml | toJson }}
{{- $name := print (include "fusee.name" $) "-" $component }}
{{- $slots := $pool.slots | default 1 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  {{- if not $pool.maxReplicas }}
  replicas: {{ dig "replicas" 1 $pool }}
  {{- end }}
  strategy: {{ $pool.strategy | default (dict "rollingUpdate" (dict "maxUnavailable" 0 "maxSurge" 1)) | toJson }}
  minReadySeconds: 10
  selector: {matchLabels: {{ $labels }}}
  template:
    {{- include "fusee.pod" (list $ $component $pool) | nindent 4 }}
      containers:
        - image: {{ $pool.image | default $.Values.image | quote }}
          {{- include "fusee.container" $ | nindent 10 }}
          {{- if $pool.modules }}
          command: {{ concat (list $.Values.fuseeCommand "work") $pool.modules | toJson }}
          args:
            - --pool=$(STEP_POOL)
            - --slots=$(STEP_SLOTS)
            - --url=$(STEP_API_URL)
            - --token-file=$(STEP_TOKEN_FILE)
            - --ca-file=$(STEP_CA_FILE)
            - --drain={{ sub $.Values.terminationGracePeriodSeconds 15 }}s
            - --ready-file=/tmp/ready
          {{- else }}
          command: {{ toJson $pool.command }}
          {{- end }}
          {{- if $pool.readinessProbe }}
          readinessProbe: {{ toJson $pool.readinessProbe }}
          {{- else if $pool.modules }}
          readinessProbe: {exec: {command: [test, -e, /tmp/ready]}, periodSeconds: 5, timeoutSeconds: 5}
          {{- end }}
          resources: {{ $pool.resources | default $.Values.workers.resources | toJson }}
          env:
            - {name: STEP_POOL, value: {{ quote $poolName }}}
            - {name: STEP_SLOTS, value: {{ quote $slots }}}
            - {name: STEP_API_URL, value: "https://{{ include "fusee.apiHost" $ }}:7118"}
            - {name: STEP_TOKEN_FILE, value: /etc/fusee/api/token}
            - {name: STEP_CA_FILE, value: /etc/fusee/tls/ca.crt}
            {{- include "fusee.items" (concat $.Values.env ($pool.env | default list)) | indent 12 }}
          {{- with $.Values.envFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          volumeMounts:
            {{- include "fusee.mounts" $ | nindent 12 }}
            - {name: fusee-api, mountPath: /etc/fusee/api, readOnly: true}
            {{- include "fusee.items" $.Values.volumeMounts | indent 12 }}
      volumes:
        {{- include "fusee.volumes" (list $ "") | nindent 8 }}
        - name: fusee-api
          secret:
            secretName: {{ include "fusee.tokenSecret" $ | quote }}
            defaultMode: 288
            items: [{key: token, path: token}]
        {{- include "fusee.items" $.Values.volumes | indent 8 }}
{{- if $pool.maxReplicas }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $pool.replicas | default 1 }}
  maxReplicas: {{ $pool.maxReplicas }}
  # The larger of the two results applies. The running steps keep busy pods while nothing waits.
  metrics:
    {{- range $state, $thousandths := dict "waiting" 1000 "running" 750 }}
    - type: External
      external:
        metric:
          name: fusee_pool_{{ $state }}_steps
          selector: {matchLabels: {cluster: {{ quote (include "fusee.name" $) }}, pool: {{ quote $poolName }}}}
        target: {type: AverageValue, averageValue: {{ mul $slots $thousandths }}m}
    {{- end }}
{{- end }}
{{- end }}
