# Three coordinators, many tenants: ISOLATED mode, pools, two Spark Connect servers with
# the same tables in an object store.
spark:
  remote: ["sc://spark-a.spark.svc:15002", "sc://spark-b.spark.svc:15002"]
metastore:
  enabled: true
  warehouse: {url: "s3a://lake/tables"}
  config: {fs.s3a.endpoint: "http://minio:9000"}
  extraEnv:
    - name: AWS_ACCESS_KEY_ID
      valueFrom:
        secretKeyRef: {name: lake, key: id}
    - name: AWS_SECRET_ACCESS_KEY
      valueFrom:
        secretKeyRef: {name: lake, key: secret}
networkPolicy:
  metastoreFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: spark}
config:
  libra:
    session:
      mode: ISOLATED
      max-sessions: 20
      timeout-minutes: 30
    results:
      # Whole numbers have to stay whole on their way through Helm.
      max-rows: 2000000
      retention-statements: 2345678
  spark:
    config:
      spark.sql.shuffle.partitions: 64
allocations: |
  <?xml version="1.0"?>
  <allocations>
    <pool name="default">
      <schedulingMode>FAIR</schedulingMode>
      <weight>1</weight>
      <minShare>2</minShare>
    </pool>
    <pool name="high-priority">
      <schedulingMode>FAIR</schedulingMode>
      <weight>3</weight>
      <minShare>4</minShare>
    </pool>
  </allocations>
