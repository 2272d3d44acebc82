# Three coordinators, a Spark Connect server and its metastore, on one machine. From the root of the
# repository:
#
#   export LIBRA_BOOTSTRAP_TOKEN=$(openssl rand -hex 32)
#   docker compose -f deploy/compose.yaml up --build --detach --wait
#   curl -H "Authorization: Bearer $LIBRA_BOOTSTRAP_TOKEN" http://localhost:8080/api/v1/cluster
#
# 8081 and 8082 answer alike. Without the variable the first leader writes a token to
# /var/lib/libra/admin-token, and logs that.
#
# Images that are there already are used without --build; LIBRA_IMAGE and LIBRA_SPARK_IMAGE name others.
# The nodes have no TLS here, so their gRPC port is published nowhere.
#
# Tables are in the volume `spark`. They survive `down`, but not `down --volumes`.
# compose.lake.yaml makes them Delta tables in an object store.
name: libra

x-coordinator: &coordinator
  image: ${LIBRA_IMAGE:-whereq/libra}
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  restart: unless-stopped
  # SIGTERM hands sessions and leadership over, and lets requests end.
  stop_grace_period: 45s
  # As in the image; stands here too because an image in OCI's format has none.
  healthcheck: {test: [CMD, libra, health], interval: 5s, timeout: 5s, start_period: 30s, retries: 3}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-cluster: &cluster
  LIBRA_CLUSTER_NAME: compose
  LIBRA_CLUSTER_PEERS: '{"1": "libra-1:9090", "2": "libra-2:9090", "3": "libra-3:9090"}'
  LIBRA_SPARK_REMOTE: sc://spark:15002
  # Nothing else writes the managed tables (deploy/docs/catalog.md).
  LIBRA_TABLES_WRITERS: plugin
  LIBRA_SESSION_MODE: ${LIBRA_SESSION_MODE:-SHARED}
  LIBRA_LOG_FORMAT: ${LIBRA_LOG_FORMAT:-text}
  LIBRA_BOOTSTRAP_TOKEN: ${LIBRA_BOOTSTRAP_TOKEN:-}

x-spark: &spark
  image: ${LIBRA_SPARK_IMAGE:-whereq/libra-spark:4.3.0}
  build:
    context: ..
    dockerfile: deploy/spark/Dockerfile
  restart: unless-stopped
  volumes: ["spark:/var/lib/spark"]

services:
  libra-1:
    <<: *coordinator
    hostname: libra-1
    environment: {<<: *cluster, LIBRA_NODE_ID: "1"}
    ports:
      - "127.0.0.1:${LIBRA_PORT_1:-8080}:8080"
      - "127.0.0.1:${LIBRA_CONNECT_PORT_1:-15003}:15003"
      - "127.0.0.1:${LIBRA_FLIGHT_PORT_1:-32010}:32010"
      - "127.0.0.1:${LIBRA_LIVY_PORT_1:-8998}:8998"
      - "127.0.0.1:${LIBRA_THRIFT_PORT_1:-10000}:10000"
    volumes: ["libra-1:/var/lib/libra"]

  libra-2:
    <<: *coordinator
    hostname: libra-2
    environment: {<<: *cluster, LIBRA_NODE_ID: "2"}
    ports:
      - "127.0.0.1:${LIBRA_PORT_2:-8081}:8080"
      - "127.0.0.1:${LIBRA_CONNECT_PORT_2:-15004}:15003"
      - "127.0.0.1:${LIBRA_FLIGHT_PORT_2:-32011}:32010"
      - "127.0.0.1:${LIBRA_LIVY_PORT_2:-8999}:8998"
      - "127.0.0.1:${LIBRA_THRIFT_PORT_2:-10001}:10000"
    volumes: ["libra-2:/var/lib/libra"]

  libra-3:
    <<: *coordinator
    hostname: libra-3
    environment: {<<: *cluster, LIBRA_NODE_ID: "3"}
    ports:
      - "127.0.0.1:${LIBRA_PORT_3:-8082}:8080"
      - "127.0.0.1:${LIBRA_CONNECT_PORT_3:-15005}:15003"
      - "127.0.0.1:${LIBRA_FLIGHT_PORT_3:-32012}:32010"
      - "127.0.0.1:${LIBRA_LIVY_PORT_3:-9000}:8998"
      - "127.0.0.1:${LIBRA_THRIFT_PORT_3:-10002}:10000"
    volumes: ["libra-3:/var/lib/libra"]

  # Coordinators do not wait for it: statements queue until it is there. It runs in local mode, where
  # nothing can end a task that ignores a cancellation (deploy/docs/runaways.md).
  spark:
    <<: *spark
    hostname: spark
    depends_on: {metastore: {condition: service_healthy}}
    ports: ["127.0.0.1:${LIBRA_SPARK_UI_PORT:-4040}:4040"]
    command:
      - --conf=spark.hadoop.hive.metastore.uris=thrift://metastore:9083
      - --conf=spark.sql.warehouse.dir=${LAKE_WAREHOUSE:-/var/lib/spark/tables}
      # The web UI is published only on the host's loopback. For the container, those clients are not local.
      - --conf=spark.ui.filters=
      - spark-internal

  # The catalog of tables (deploy/docs/catalog.md). It has no authentication: its port is published nowhere.
  metastore:
    <<: *spark
    hostname: metastore
    healthcheck:
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/9083"]
      interval: 5s
      timeout: 5s
      start_period: 60s
      retries: 6
    entrypoint: [/opt/spark/bin/spark-class, org.apache.hadoop.hive.metastore.HiveMetaStore]
    command:
      - --hiveconf
      - javax.jdo.option.ConnectionURL=jdbc:derby:;databaseName=/var/lib/spark/metastore_db;create=true
      - --hiveconf
      - datanucleus.schema.autoCreateAll=true
      - --hiveconf
      - hive.metastore.schema.verification=false
      - --hiveconf
      - hive.metastore.warehouse.dir=${LAKE_WAREHOUSE:-/var/lib/spark/tables}
      # Spark's jars lack the default pool, BoneCP. With that, each DROP SCHEMA reports an error.
      - --hiveconf
      - datanucleus.connectionPoolingType=HikariCP
      # Spark's jars lack what asynchronous logs need.
      - --hiveconf
      - hive.async.log.enabled=false
      # Hive compares columns by position, and would refuse to drop one from an Iceberg table.
      - --hiveconf
      - hive.metastore.disallow.incompatible.col.type.changes=false

volumes:
  libra-1:
  libra-2:
  libra-3:
  spark:
