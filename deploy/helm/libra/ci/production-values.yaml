# Five coordinators over zones, with a secret server address, narrow networks and a Prometheus operator.
replicas: 5
fullnameOverride: libra-prod
clusterName: prod
image:
  repository: registry.example/whereq/libra
  tag: "1.0.0"
imagePullSecrets: [{name: registry}]
spark:
  remoteSecret: {name: spark-connect, key: remote}
config:
  libra:
    cluster:
      # Volumes over a network: a write takes longer.
      heartbeat-ms: 200
      election-ms: [1000, 2000]
      lease-ms: 3000
    scheduler:
      slots: 64
    results:
      replicas: 3
tls: {secret: libra-certificates}
bootstrapTokenSecret: libra-first-token
extraEnv:
  - {name: LIBRA_LOG_LEVEL, value: "info,libra_raft=debug"}
extraEnvFrom:
  - configMapRef: {name: libra-extra}
persistence:
  size: 100Gi
  storageClass: fast
  accessModes: [ReadWriteOncePod]
  annotations: {backup: nightly}
service:
  type: LoadBalancer
  port: 80
  annotations: {example.com/internal: "true"}
resources:
  requests: {cpu: "2", memory: 4Gi}
  limits: {memory: 8Gi}
antiAffinity: hard
nodeSelector: {disk: nvme}
tolerations:
  - {key: dedicated, operator: Equal, value: libra, effect: NoSchedule}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {app.kubernetes.io/name: libra}
priorityClassName: high
podAnnotations: {example.com/team: data}
podLabels: {team: data}
serviceAccount:
  create: true
  name: libra-prod
  annotations: {example.com/role: libra}
networkPolicy:
  enabled: true
  grpcFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: operators}
  httpFrom:
    - namespaceSelector: {}
serviceMonitor:
  enabled: true
  interval: 30s
  labels: {release: prometheus}
