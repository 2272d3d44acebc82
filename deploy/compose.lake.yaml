# Changes compose.yaml: tables are Delta tables, in an object store. The bucket must exist, and the
# containers must reach the store's address. From the root of the repository:
#
#   export LAKE_WAREHOUSE=s3a://lake/tables AWS_ACCESS_KEY_ID=… AWS_SECRET_ACCESS_KEY=…
#   export AWS_ENDPOINT_URL=https://store.example      # not for Amazon S3
#   docker compose -f deploy/compose.yaml -f deploy/compose.lake.yaml up --build --detach --wait
#
# For abfss://, export AZURE_STORAGE_KEY instead. For gs://, the containers use the machine's service account.
# deploy/docs/lake.md says what of this was tried.

# Volumes of its own, because a metastore keeps the warehouse of its first start.
name: libra-lake

x-lake: &lake
  image: whereq/libra-spark:4.2.1-delta
  build:
    args: {PYSPARK_VERSION: 4.2.1, LAKE: delta s3a abfs gs}
  environment:
    # compose.yaml uses it. This line only makes it required.
    LAKE_WAREHOUSE: ${LAKE_WAREHOUSE:?set it to s3a://bucket/path}
    # Without a value they come from the shell, if they are set there.
    AWS_ENDPOINT_URL:
    AWS_REGION:
    AWS_ACCESS_KEY_ID:
    AWS_SECRET_ACCESS_KEY:
    AWS_SESSION_TOKEN:
    AZURE_STORAGE_KEY:

services:
  spark: *lake
  metastore: *lake
