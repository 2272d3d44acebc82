# As lake-values.yaml, but on Google Cloud Storage. Build both images with 'LAKE=delta gs'.
# The Secret `lake` has the key of a service account as `key.json`.
image:
  tag: delta
launch:
  enabled: true
  image: whereq/libra-spark:4.2.1-delta
metastore:
  enabled: true
  warehouse: {url: "gs://lake/tables"}
  secretMounts: {lake: &directory /etc/lake}
  extraEnv:
    - name: GOOGLE_APPLICATION_CREDENTIALS
      value: &key /etc/lake/key.json
config:
  libra:
    session:
      mode: ISOLATED
  spark:
    launch:
      config:
        spark.kubernetes.driver.secrets.lake: *directory
        spark.kubernetes.executor.secrets.lake: *directory
        spark.kubernetes.driverEnv.GOOGLE_APPLICATION_CREDENTIALS: *key
        spark.executorEnv.GOOGLE_APPLICATION_CREDENTIALS: *key
