# Sessions with Spark servers of their own, and Delta tables in an object store (deploy/docs/lake.md).
# The Secret `lake` has the store's keys as `id` and `secret`. Both images need Delta and s3a:
#
#   docker build -f deploy/spark/Dockerfile --build-arg PYSPARK_VERSION=4.2.1 --build-arg 'LAKE=delta s3a' \
#     -t whereq/libra-spark:4.2.1-delta .
#   docker build -f deploy/Dockerfile --target with-spark \
#     --build-arg SPARK_BASE=whereq/libra-spark:4.2.1-delta -t whereq/libra-with-spark:delta .
#
# For abfss://, build with `abfs`, and pass AZURE_STORAGE_KEY in place of the AWS_* variables.
image:
  tag: delta
launch:
  enabled: true
  image: whereq/libra-spark:4.2.1-delta
metastore:
  enabled: true
  warehouse: {url: "s3a://lake/tables"}
  extraEnv:
    - name: AWS_ENDPOINT_URL
      value: &store "https://store.example"
    - name: AWS_ACCESS_KEY_ID
      valueFrom:
        secretKeyRef: {name: lake, key: id}
    - name: AWS_SECRET_ACCESS_KEY
      valueFrom:
        secretKeyRef: {name: lake, key: secret}
config:
  libra:
    session:
      mode: ISOLATED
  spark:
    launch:
      config:
        spark.hadoop.fs.s3a.endpoint: *store
        spark.hadoop.fs.s3a.path.style.access: "true"
        spark.kubernetes.driver.secretKeyRef.AWS_ACCESS_KEY_ID: "lake:id"
        spark.kubernetes.driver.secretKeyRef.AWS_SECRET_ACCESS_KEY: "lake:secret"
        spark.kubernetes.executor.secretKeyRef.AWS_ACCESS_KEY_ID: "lake:id"
        spark.kubernetes.executor.secretKeyRef.AWS_SECRET_ACCESS_KEY: "lake:secret"
