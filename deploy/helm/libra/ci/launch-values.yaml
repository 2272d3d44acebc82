# Sessions with Spark servers of their own, which this Kubernetes runs.
imagePullSecrets: [{name: registry}, {name: mirror}]
launch:
  enabled: true
  serverGroups:
    default:
      spare: 1
config:
  libra:
    session:
      mode: ISOLATED
  spark:
    launch:
      config:
        spark.executor.instances: 2
        spark.executor.memory: 2g
networkPolicy:
  httpFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: clients}
