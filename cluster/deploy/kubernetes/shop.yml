# The example shop as a group of three replicas. cluster/deploy/README.md has the steps.
apiVersion: v1
kind: ConfigMap
metadata:
  name: shop
data:
  fusee.toml: |
    dir = "/var/lib/fusee/data"
    health = "0.0.0.0:7003"
    on_stop = "exit"
    accept_unknown_workflows = true

    [cluster]
    name = "shop"
    listen = "0.0.0.0:7001"
    certificates = "/etc/fusee/tls"

    [cluster.replicas]
    shop-0 = "shop-0.shop-peers:7001"
    shop-1 = "shop-1.shop-peers:7001"
    shop-2 = "shop-2.shop-peers:7001"
---
apiVersion: v1
kind: Service
metadata:
  name: shop-peers
spec:
  clusterIP: None
  # Replicas must find each other before any of them is ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: shop}
  ports:
    - {name: peer, port: 7001}
    - {name: health, port: 7003}
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: {app.kubernetes.io/name: shop}
  ports:
    - {name: http, port: 80, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: shop}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shop
spec:
  serviceName: shop-peers
  replicas: 3
  # No replica becomes ready without a second one, so an ordered start would never finish.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: shop}
  template:
    metadata:
      labels: {app.kubernetes.io/name: shop}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: shop}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: shop}
      containers:
        - name: shop
          image: shop:1
          env:
            - {name: FUSEE_CONFIG, value: /etc/fusee/config/fusee.toml}
            - name: FUSEE_CLUSTER_ME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: http, containerPort: 8000}
            - {name: peer, containerPort: 7001}
            - {name: health, containerPort: 7003}
          # There is no CPU limit, because the others take a throttled primary for a dead one.
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          startupProbe:
            httpGet: {path: /startupz, port: health}
            periodSeconds: 5
            failureThreshold: 120
          livenessProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          lifecycle:
            preStop:
              exec:
                command: [sh, -c, 'fusee node drain --replica "$FUSEE_CLUSTER_ME"; sleep 5']
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/fusee}
            - {name: config, mountPath: /etc/fusee/config, readOnly: true}
            - {name: tls, mountPath: /etc/fusee/tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: shop}
        - name: tls
          secret: {secretName: shop-tls, defaultMode: 288} # Mode 0440.
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        storageClassName: fusee-local
        resources:
          requests: {storage: 50Gi}
