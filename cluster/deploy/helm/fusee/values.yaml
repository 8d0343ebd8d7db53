# docs/run/kubernetes.md has the tasks.

# The name of the group and of its objects; by default that of the release. Set it in a subchart.
fullnameOverride: ""
# The family of the pods' first address: IPv4 or IPv6.
ipFamily: IPv4

# Your application, such as registry.example.com/shop:1. Give each release its own tag.
image: ""
imagePullPolicy: IfNotPresent
imagePullSecrets: []
# These replace the image's ENTRYPOINT and CMD.
command: []
args: []
# The path of the `fusee` command in the image, if it is not on the PATH.
fuseeCommand: fusee
# The name of the deployed code; by default the last part of `image`, such as shop:1.
build: ""
# The port of your application, or 0 if it has none. The Service leads to it.
port: 8000
service:
  type: ClusterIP
  port: 80
  # PreferDualStack gives the Service an address of each family. Your application must listen on both.
  ipFamilyPolicy: ""
  annotations: {}

# embedded: each replica is your application. server: each is `fusee server`, and your application
# runs as workers.
mode: embedded
# 3 or 5.
replicas: 3
# Turn this off only in a test cluster that has fewer nodes than replicas.
oneReplicaPerNode: true
storage:
  size: 20Gi
  # By default the cluster's default class.
  className: ""
# Those of a replica. Set no CPU limit, because the others take a throttled primary for a dead one.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}
# How many processes run the steps with process=True. With 0 there is one for each CPU of the limit,
# and without a limit one for each core of the node.
stepProcesses: 0

server:
  # By default `image`. With an image of their own, the servers do not restart when you deploy.
  image: ""
workers:
  replicas: 2
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}
  # With `maxReplicas`, an autoscaler sets the number, and `replicas` is its minimum.
  maxReplicas: 0
  # The autoscaler's target for the metric fusee_steps_active.
  stepsPerWorker: 24

# In server mode, up to 32 further sets of workers, each with its own workflows.
#   - name: mail
#     image: registry.example.com/mail:1
#     # The chart runs `fusee run` with these. A fleet may have `command` and `args` instead.
#     workflows: mail.workflows:WORKFLOWS
#     replicas: 1
#     maxReplicas: 0
#     # The autoscaler's target for the metric fusee_fleet_backlog.
#     backlogPerWorker: 24
#     # Leaves the number of workers to an autoscaler of your own, such as KEDA.
#     externalAutoscaler: false
# A fleet may also have resources, stepsPerWorker, build, port, fuseeCommand, stepProcesses, sidecars,
# initContainers, podAnnotations, serviceAccountName, terminationGracePeriodSeconds, nodeSelector,
# tolerations and priorityClassName. What it leaves out is as for the workers above. Its env, envFrom,
# volumes and volumeMounts are added to theirs.
fleets: []
# Whether the workers above run beside the fleets, as the fleet `default`.
defaultFleet: true

# Pools of step workers, by name. Each needs `modules` (Python) or `command` (other languages).
#   gpu:
#     modules: [shop.workflows]
#     slots: 1
#     replicas: 1
#     maxReplicas: 0
# A pool may also have image, env, resources, nodeSelector, tolerations, priorityClassName,
# readinessProbe and strategy.
pools: {}
api:
  # A Secret with a token file as `tokens`, and the step workers' token as `token`. By default the
  # chart creates one if there is a pool.
  tokenSecret: ""

tls:
  # With a name, cert-manager issues the certificates. Without it and without Secrets of your own, the
  # chart creates them.
  issuerRef: {}
  # Your own Secrets, each with tls.crt, tls.key and ca.crt. Only server mode needs the second.
  replicaSecret: ""
  workerSecret: ""
  # A ConfigMap with the trusted authorities, in place of the Secrets' ca.crt.
  caBundle:
    configMap: ""
    key: ca.crt

backup:
  # Such as s3://bucket/prefix. Without it there is no backup.
  url: ""
  region: ""
  endpoint: ""
  # A Secret whose keys are variables, such as AWS_ACCESS_KEY_ID. Only the replicas get them.
  credentialsSecret: ""

monitoring:
  # These two need the Prometheus Operator.
  serviceMonitor: false
  alerts: false
  # The labels by which your Prometheus selects them.
  labels: {}
  # A ConfigMap for the sidecar of Grafana's chart.
  dashboards: false

controller:
  # How long Helm waits for a rollout. Keep it below Helm's --timeout, which is 5 minutes.
  waitSeconds: 280
  resources:
    requests: {cpu: 10m, memory: 128Mi}
    limits: {memory: 256Mi}

# These apply to the replicas, the workers of all fleets, and the step workers.
env: []
envFrom: []
volumes: []
volumeMounts: []
# Containers that run beside the application. They start before it and stop after it.
sidecars: []
# Containers that run to their end before the application starts, and after the sidecars have.
initContainers: []
podAnnotations: {}
serviceAccountName: ""
# Keep it above 10 s plus 1.5 times the setting `drain`.
terminationGracePeriodSeconds: 60

# These also apply to the controller.
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
