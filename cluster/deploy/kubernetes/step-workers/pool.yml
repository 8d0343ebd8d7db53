# A pool of step workers for the group of ../shop.yml. cluster/deploy/README.md has the steps.
apiVersion: v1
kind: Service
metadata:
  name: shop-api
spec:
  selector: {app.kubernetes.io/name: shop}
  ports:
    - {name: api, port: 7118}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-gpu
spec:
  # The autoscaler sets the number of replicas.
  # An old pod stops only when a new one has been ready for a while. This needs room for one more.
  minReadySeconds: 10
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {app.kubernetes.io/name: shop-gpu}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop-gpu}
    spec:
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: work
          image: shop:1
          command: [fusee, work]
          args:
            - shop.workflows
            - --pool=gpu
            - --slots=2
            - --drain=30s
            - --url=http://shop-api:7118
            - --token-file=/etc/fusee/work/token
            - --ready-file=/tmp/ready
          readinessProbe: # The API has accepted the step worker, so its module and token are right.
            exec: {command: [test, -e, /tmp/ready]}
            periodSeconds: 2
            failureThreshold: 1
          resources:
            requests: {cpu: "1", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: token, mountPath: /etc/fusee/work, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: token
          secret: {secretName: shop-work-token, defaultMode: 288} # Mode 0440.
        - name: tmp
          emptyDir: {}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: shop-gpu
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: shop-gpu}
  minReplicas: 1
  maxReplicas: 20
  # The larger of the two results applies. The second keeps busy pods while nothing waits.
  metrics:
    - type: External
      external:
        metric:
          name: fusee_pool_waiting_steps
          selector:
            matchLabels: {pool: gpu}
        target: {type: AverageValue, averageValue: "2"}
    - type: External
      external:
        metric:
          name: fusee_pool_running_steps
          selector:
            matchLabels: {pool: gpu}
        target: {type: AverageValue, averageValue: 1500m}
