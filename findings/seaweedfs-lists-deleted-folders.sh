#!/usr/bin/env bash
# SeaweedFS 4.18 lists a prefix that has no objects any more.
#
# On S3 a folder is only the common prefix of its objects, and is gone with the last of them. SeaweedFS keeps real
# folders, and a listing with a delimiter still shows them right after the delete. Hadoop's file committer then finds
# the task folder of an earlier job below _temporary/0, so Spark's second INSERT into a partitioned table can fail with
# FileNotFoundException.
#
# Output seen:
#   objects: []
#   prefixes: ['table/_temporary/0/task_1/']
#
# Needs micromamba and Python.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill -9 "${store:-}" 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
micromamba create --quiet --yes --prefix "$work/conda" --channel conda-forge seaweedfs=4.18
python3 -m venv python
python/bin/pip install --quiet --disable-pip-version-check boto3==1.35.99

AWS_ACCESS_KEY_ID=example AWS_SECRET_ACCESS_KEY=example-secret
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY
conda/bin/weed server -dir=. -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false -master.volumeSizeLimitMB=64 \
  -s3 -s3.port=8333 >log 2>&1 &
store=$!
disown
curl --silent --output /dev/null --retry 90 --retry-delay 1 --retry-connrefused http://127.0.0.1:8333

python/bin/python - <<'END'
import boto3

s3 = boto3.client("s3", endpoint_url="http://127.0.0.1:8333", region_name="us-east-1")
s3.create_bucket(Bucket="lake")
key = "table/_temporary/0/task_1/day=1/part-0"
s3.put_object(Bucket="lake", Key=key, Body=b"row")
s3.delete_object(Bucket="lake", Key=key)

objects = [it["Key"] for it in s3.list_objects_v2(Bucket="lake").get("Contents", [])]
listed = s3.list_objects_v2(Bucket="lake", Prefix="table/_temporary/0/", Delimiter="/")
prefixes = [it["Prefix"] for it in listed.get("CommonPrefixes", [])]
print("objects:", objects)
print("prefixes:", prefixes)
assert (objects, prefixes) == ([], ["table/_temporary/0/task_1/"]), "the behaviour has changed"
END
