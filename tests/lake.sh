#!/usr/bin/env bash
# Installs two object stores, and the jars of s3a, Delta Lake, Iceberg and Kafka for Spark 4.1. Prints the variables that name them:
#
#   eval "$(tests/lake.sh)"
#
# Needs Maven. MinIO and SeaweedFS must be installed, or else micromamba, which gets them from conda-forge.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

# program NAME PACKAGE VERSION: prints its path.
program() {
  local there="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/$2"
  if ! PATH="$there/bin:$PATH" command -v "$1"; then
    command -v micromamba >/dev/null || { echo "these tests need $1 $3, or micromamba to install it" >&2; return 1; }
    micromamba create --quiet --yes --prefix "$there" --channel conda-forge "$2=$3" >&2 && echo "$there/bin/$1"
  fi
}

minio="$(program minio minio-server 2025.01.20.14.49.07)"
weed="$(program weed seaweedfs 4.18)"
jars="$(./jar.sh io.delta:delta-{spark_4.1_2.13,storage,kernel-{api,defaults,unitycatalog}}:4.4.1 \
  io.unitycatalog:unitycatalog-{client,hadoop}:0.6.0 org.apache.iceberg:iceberg-spark-runtime-4.1_2.13:1.12.0 \
  org.apache.hadoop:hadoop-aws:3.4.2 software.amazon.awssdk:bundle:2.35.4 \
  software.amazon.s3.analyticsaccelerator:analyticsaccelerator-s3:1.3.1 org.xerial:sqlite-jdbc:3.50.3.0)"
committers="$(./jar.sh org.apache.spark:spark-hadoop-cloud_2.13:4.1.4)"
kafka="$(./jar.sh org.apache.spark:spark-{sql,token-provider}-kafka-0-10_2.13:4.1.4 org.apache.kafka:kafka-clients:3.9.1)"
printf 'export LIBRA_TEST_MINIO=%q LIBRA_TEST_WEED=%q LIBRA_TEST_LAKE=%q LIBRA_TEST_CLOUD_COMMITTERS=%q LIBRA_TEST_KAFKA=%q\n' \
  "$minio" "$weed" "$jars" "$committers" "$kafka"
