#!/usr/bin/env bash
# The Iceberg REST API of Nessie 0.99.0 reports a missing permission as an internal error.
#
# Expected: 403, as Iceberg's specification says, and as Nessie's own API answers.
# Seen: 500, which clients take for a fault of the server.
#   allowed 200, refused by Nessie's API 403, refused by the Iceberg API 500
#
# Fails if that changes. Needs Maven, and Java 21 or later.
set -euo pipefail
work="$(mktemp -d)"
trap 'kill -9 "${nessie:-}" 2>/dev/null; rm -rf "$work"' EXIT
cd "$work"
mvn --batch-mode --quiet dependency:copy -Dartifact=org.projectnessie.nessie:nessie-quarkus:0.99.0:jar:runner -DoutputDirectory=.

mkdir config
cat >config/application.properties <<END
quarkus.http.host=127.0.0.1
quarkus.management.host=127.0.0.1
quarkus.management.port=19121
nessie.catalog.default-warehouse=w
nessie.catalog.warehouses.w.location=s3://unused/
nessie.server.authorization.enabled=true
nessie.server.authorization.rules.all_but_reading=op!='READ_ENTRIES'
END
java -XX:TieredStopAtLevel=1 -jar nessie-*.jar >log 2>&1 &
nessie=$!
disown
curl --silent --output /dev/null --retry 180 --retry-delay 1 --retry-connrefused http://127.0.0.1:19120/api/v2/config

status() { curl --silent --output /dev/null --write-out '%{http_code}' "http://127.0.0.1:19120/$1" -H 'Content-Type: application/json' "${@:2}"; }
seen="allowed $(status iceberg/v1/main/namespaces -d '{"namespace": ["db"]}'), refused by Nessie's API $(status api/v2/trees/main/entries)"
seen+=", refused by the Iceberg API $(status iceberg/v1/main/namespaces)"
echo "$seen"
[ "$seen" = "allowed 200, refused by Nessie's API 403, refused by the Iceberg API 500" ]
