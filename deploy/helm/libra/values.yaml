# Values of the chart; values.schema.json says what is allowed.

image:
  repository: whereq/libra
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

nameOverride: ""
fullnameOverride: ""

# Coordinators: 1, 3, 5 or 7. More take effect by themselves, fewer need a node to be removed from
# the cluster first (NOTES say how). 2 or 4 would stand no more failures than 1 or 3.
replicas: 3

# Marks every stored file: never to be changed while there is data.
clusterName: libra
# DNS name of the Kubernetes cluster.
clusterDomain: cluster.local

spark:
  # Spark Connect servers, such as ["sc://spark-connect.spark.svc:15002"].
  # Without `launch`, one of these two is needed.
  # deploy/docs/runaways.md has settings for these servers. The servers of `launch` have them already.
  # Give each one task slot more than it has processors (deploy/docs/reservations.md).
  remote: []
  # A key of a Secret that holds them, comma separated, if they carry a token.
  remoteSecret:
    name: ""
    key: remote

# application.yml as deploy/application.yml describes it: `libra` and `spark`. Node, cluster name,
# peers, servers and allocation file are the chart's own.
config:
  libra:
    session:
      mode: SHARED
    log:
      format: json

# A Spark server for each ISOLATED session, run by this Kubernetes (deploy/docs/launcher.md).
# Batches run there too (deploy/docs/batches.md).
# `config.spark.launch.config` says how large they are.
launch:
  # Coordinators then run the image `<image.repository>-with-spark`.
  enabled: false
  # Of drivers and executors: Spark with Libra's plug-in (deploy/spark/Dockerfile).
  # ci/lake-values.yaml has the images and values for Delta tables in an object store.
  image: whereq/libra-spark:4.3.0
  # Confines the Python UDFs of all launched servers. Nodes need Landlock (deploy/docs/python-sandbox.md).
  pythonSandbox: false
  # Groups of Spark servers that come and go with the load, by name, with the keys of `spark.server-groups`.
  # The group `default` takes the place of `spark.remote`. Shared servers need a shared catalog,
  # such as `metastore` or `catalog`. They keep the uploads of sessions in the warehouse.
  # ci/elastic-values.yaml is a whole example.
  #   default: {min: 0, max: 3, idle-minutes: 10, slots: 10, config: {spark.executor.instances: 4}}
  serverGroups: {}
  # A PersistentVolumeClaim with the access mode ReadWriteMany for the uploads and keys of sessions, instead
  # of the warehouse. With `catalog` there is no warehouse, so server groups need it. The user 10002 must be
  # able to write there.
  sharedDirectoryClaim: ""

# An Iceberg REST catalog as Spark's default catalog (deploy/docs/rest-catalog.md). It needs no metastore and
# no storage key. Build the images with `iceberg-rest` in LAKE. ci/rest-user-values.yaml is a whole example.
catalog:
  # Such as https://nessie.example/iceberg. Empty: no such catalog.
  url: ""
  # Its name in SQL.
  name: lake
  # Whom the catalog sees: `service` or `user`.
  identity: service
  # For `service`: a Secret whose key `credential` is CLIENT_ID:CLIENT_SECRET. The drivers of `launch` get it.
  credentialSecret: ""
  # For `user`: a Secret with the keys `signing-keys` and `ticket-keys`. Only the coordinators mount it.
  issuerSecret: ""
  # More properties of Iceberg, such as {warehouse: sales, oauth2-server-uri: "https://login.example/token"}.
  config: {}

# A Hive metastore: the catalog of tables that all Spark servers share (deploy/docs/catalog.md).
# The chart starts none if `config.spark.catalog.metastore` names another one.
metastore:
  # Without a shared catalog each server of `launch` has tables of its own.
  enabled: false
  # Directory of the tables. The metastore, drivers and executors all write there, so it cannot be a disk of
  # one node, and there is no default. One of these two is needed.
  warehouse:
    # An object store, such as s3a://bucket/tables. `launch.image` must be built with `s3a`, `abfs` or `gs` in
    # LAKE.
    url: ""
    # A PersistentVolumeClaim of this namespace with the access mode ReadWriteMany.
    claim: ""
  # Settings of Hive and Hadoop, such as {fs.s3a.endpoint: "http://minio:9000"}. Drivers get theirs as
  # `spark.hadoop.fs.s3a.endpoint` in `config.spark.launch.config`.
  config: {}
  # Environment of the container, such as AWS_ACCESS_KEY_ID from a Secret.
  extraEnv: []
  # Secrets to mount, each with its directory, such as {lake: /etc/lake} for a key file of Google Cloud.
  secretMounts: {}
  # Volume of its database, of the class `persistence.storageClass`.
  size: 1Gi
  resources:
    requests: {cpu: 100m, memory: 512Mi}
    limits: {memory: 1536Mi}

# Pools in Spark's format (fairscheduler.xml), as text; empty: the four that Libra brings. Use
# `--set-file allocations=fairscheduler.xml`.
allocations: ""

tls:
  # A Secret with certificates as `libra admin certificates create` writes them: node-N.pem and
  # node-N-key.pem for each pod, and node-ca.pem. Empty: no TLS.
  secret: ""

kerberos:
  # A Secret with the keys `libra.keytab` and `krb5.conf`. Empty: no Kerberos. The other settings of
  # deploy/docs/kerberos.md go into `config`. The image needs the library: `--build-arg KERBEROS=1`.
  secret: ""

# A Secret whose key `token` is the first administrator's token. Empty: the chart makes one. Tools that
# render the chart without asking the cluster (Argo CD) would make another one each time: give one.
bootstrapTokenSecret: ""

# More environment of the container: LIBRA_* that win over `config`, OTEL_*, …
extraEnv: []
extraEnvFrom: []

persistence:
  # The registry, Raft's log and results. A fast disk: every acknowledgement waits for a write to it.
  size: 10Gi
  # Empty: the cluster's default class.
  storageClass: ""
  accessModes: [ReadWriteOnce]
  annotations: {}
  # What becomes of volumes. Delete at whenScaled loses the data of a scaling to 0.
  retention:
    whenDeleted: Retain
    whenScaled: Retain

service:
  # For clients; any coordinator answers any request.
  type: ClusterIP
  port: 8080
  # For Spark Connect clients: PySpark, JDBC, ADBC, dbt.
  connectPort: 15003
  # For Arrow Flight SQL clients: BI tools, ADBC, polars.
  flightPort: 32010
  nodePort: null
  annotations: {}

resources:
  requests: {cpu: 500m, memory: 512Mi}
  # No limit of CPU: a node that is held up loses its leases.
  limits: {memory: 2Gi}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Coordinators on nodes of their own: soft (if it can be), hard (always), none.
antiAffinity: soft
# More affinity; replaces the above.
affinity: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
priorityClassName: ""

podAnnotations: {}
podLabels: {}

serviceAccount:
  create: true
  name: ""
  annotations: {}

# Without TLS whoever reaches gRPC is a peer. So only the coordinators may, and those
# that are named here. A network plugin that knows no policies leaves it open.
networkPolicy:
  enabled: true
  # Peers of a NetworkPolicy that may reach gRPC too, such as operators.
  grpcFrom: []
  # Peers that may reach REST; empty: all.
  httpFrom: []
  # With `httpFrom` and `catalog.issuerSecret`: more peers that fetch keys or tokens from REST. Name the
  # catalog, and the drivers of `spark.remote`. Those of `launch` are let in already.
  issuerFrom: []
  # Peers that may reach the metastore, beside the drivers of `launch`: the Spark servers of `spark.remote`.
  metastoreFrom: []

# For the Prometheus operator. Metrics can then be read without a token.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}

terminationGracePeriodSeconds: 60
# Between "no new requests" and SIGTERM, so that Services have heard of it.
preStopSeconds: 5
# A node that has been back for so long is stable, and the next one may be restarted.
minReadySeconds: 5
# Refuses `helm upgrade` while a coordinator is not ready. `helm template`, and so Argo CD, cannot check that.
upgradeNeedsReadyCoordinators: true

probes:
  startup: {periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 150}
  liveness: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
  readiness: {periodSeconds: 2, timeoutSeconds: 3, failureThreshold: 2}
