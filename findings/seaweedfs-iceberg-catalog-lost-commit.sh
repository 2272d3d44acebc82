#!/usr/bin/env bash
# The Iceberg REST catalog of SeaweedFS 4.18 can accept two commits at the same moment, and keep only one.
#
# Expected: a commit that gets 200 is in the table. The catalog is what makes Iceberg's commits atomic.
# Seen: of two commits that each set a property of their own, both get 200 and one property is missing:
#   acknowledged but lost: True
# With two Spark servers, the rows of an INSERT that had succeeded were missing in the same way.
#
# Fails if that changes. Needs micromamba and Python.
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

python3 - <<'END'
import json
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

def call(path, body=None):
    url = f"http://127.0.0.1:8181/v1/namespaces{path}"
    return json.load(urllib.request.urlopen(url, body and json.dumps(body).encode()))

def commit(key):
    try:
        call("/db/tables/t", {"requirements": [], "updates": [{"action": "set-properties", "updates": {key: "x"}}]})
        return key
    except urllib.error.HTTPError:
        return None

call("", {"namespace": ["db"]})
columns = [{"id": 1, "name": "id", "type": "int", "required": False}]
call("/db/tables", {"name": "t", "schema": {"type": "struct", "fields": columns}})
with ThreadPoolExecutor(2) as threads:
    acknowledged = set(threads.map(commit, [f"key{n}" for n in range(200)])) - {None}
lost = acknowledged - set(call("/db/tables/t")["metadata"]["properties"])
print("acknowledged but lost:", bool(lost))
assert 0 < len(lost) < len(acknowledged), "the behaviour has changed"
END
