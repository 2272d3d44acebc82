#!/usr/bin/env bash
# The Iceberg REST catalog of SeaweedFS 4.18 cannot change the properties of a namespace.
#
# Expected: 200, or an error that says that the call is not supported.
# Seen: 404 for a namespace that exists. So Spark's ALTER SCHEMA fails with SCHEMA_NOT_FOUND.
#   create 200, read 200, change 404
#
# Fails if that changes. Needs micromamba.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill -9 "${store:-}" 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/conda" --channel conda-forge seaweedfs=4.18

conda/bin/weed server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 \
  -s3 -s3.port=8333 -s3.port.iceberg=8181 >log 2>&1 &
store=$!
disown
curl --silent --output /dev/null --retry 90 --retry-delay 1 --retry-connrefused http://127.0.0.1:8181

echo 's3tables.bucket -create -name warehouse -account admin' | conda/bin/weed shell -master=127.0.0.1:9333 >>log 2>&1

status() { curl --silent --output /dev/null --write-out '%{http_code}' "http://127.0.0.1:8181/v1/namespaces$1" "${@:2}"; }
seen="create $(status '' -d '{"namespace": ["db"]}'), read $(status /db), change $(status /db/properties -d '{"updates": {"a": "b"}}')"
echo "$seen"
[ "$seen" = "create 200, read 200, change 404" ]
