#!/usr/bin/env bash
# Runs a command beside real catalogs: PostgreSQL, Iceberg's REST fixture, a Hive metastore, and Nessie on MinIO.
#
#   tests/run catalogs
#
# The fixture listens on all addresses. So everything runs in new namespaces for the network and for processes: the
# servers have their usual ports, and end with the command. Needs Maven, micromamba, curl, iproute2 and unshare.
set -euo pipefail
here="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
cache="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}"
: "${SPARK_HOME:?must name Spark 4.1}" "${LIBRA_TEST_MINIO:?needs the variables that tests/lake.sh prints}" "${1:?usage: $0 COMMAND...}"

fixture=''
for artifact in org.apache.iceberg:iceberg-{open-api:1.11.0:jar:test-fixtures,core:1.11.0:jar:tests} \
  org.apache.iceberg:iceberg-{core,api,common,bundled-guava}:1.11.0 \
  org.eclipse.jetty{:jetty-{server,http,io,util,security,session},.ee10:jetty-ee10-servlet}:12.1.8 \
  org.eclipse.jetty.compression:jetty-compression-{server,gzip,common}:12.1.8 jakarta.servlet:jakarta.servlet-api:6.0.0 \
  org.apache.httpcomponents.{core5:httpcore5:5.3.6,client5:httpclient5:5.5.1} \
  org.xerial:sqlite-jdbc:3.50.3.0 dev.failsafe:failsafe:3.3.2 com.github.ben-manes.caffeine:caffeine:2.9.3; do
  fixture+="$("$here/jar.sh" "$artifact"):"
done
nessie="$("$here/jar.sh" org.projectnessie.nessie:nessie-quarkus:0.99.0:jar:runner)"
clients="$("$here/jar.sh" org.postgresql:postgresql:42.7.7):$("$here/jar.sh" org.apache.iceberg:iceberg-aws-bundle:1.12.0)"
programs="$cache/catalog-servers/bin"

if [[ -z "${LIBRA_TEST_CATALOG_SERVERS:-}" ]]; then
  # Nessie needs Java 21.
  [[ -x "$programs/postgres" ]] || micromamba create --quiet --yes --prefix "${programs%/bin}" --channel conda-forge postgresql=17 openjdk=21
  # The namespace has no access to Maven Central.
  "$here/jar.sh" org.junit.platform:junit-platform-console-standalone:1.14.5 >/dev/null
  LIBRA_TEST_CATALOG_SERVERS="$(mktemp -d)"
  export LIBRA_TEST_CATALOG_SERVERS
  trap 'rm -rf "$LIBRA_TEST_CATALOG_SERVERS"' EXIT
  unshare --map-root-user --net --pid --mount-proc --kill-child "$here/catalogs.sh" "$@"
  exit
fi

ip link set lo up
work="$LIBRA_TEST_CATALOG_SERVERS"
pushd "$work" >/dev/null
quick=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

# PostgreSQL refuses to run as root.
unshare --map-user=nobody sh -ec "'$programs/initdb' --no-sync -U spark pg; exec '$programs/postgres' -F -D pg -k ''" >5432.log 2>&1 &

CATALOG_URI=jdbc:sqlite:rest.db CATALOG_WAREHOUSE="$work/rest" \
  java "${quick[@]}" -cp "$fixture$SPARK_HOME/jars/*" org.apache.iceberg.rest.RESTCatalogServer >8181.log 2>&1 &

java "${quick[@]}" -cp "$SPARK_HOME/jars/*" -Ddatanucleus.schema.autoCreateAll=true -Ddatanucleus.connectionPoolingType=HikariCP \
  -Dhive.metastore.schema.verification=false -Dhive.async.log.enabled=false -Dhive.metastore.warehouse.dir="$work/hive" \
  org.apache.hadoop.hive.metastore.HiveMetaStore >9083.log 2>&1 &

mkdir -p minio/lake config
MINIO_UPDATE=off "$LIBRA_TEST_MINIO" server minio --certs-dir certs >9000.log 2>&1 &
cat >config/application.properties <<END
quarkus.management.port=9001
nessie.catalog.default-warehouse=w
nessie.catalog.warehouses.w.location=s3://lake/
END
printf 'nessie.catalog.service.s3.default-options.%s\n' endpoint=http://127.0.0.1:9000 region=us-east-1 path-style-access=true \
  auth-type=APPLICATION_GLOBAL sts-endpoint=http://127.0.0.1:9000 client-iam.enabled=true \
  client-iam.assume-role=arn:aws:iam::123456789012:role/spark >>config/application.properties
AWS_ACCESS_KEY_ID=minioadmin AWS_SECRET_ACCESS_KEY=minioadmin "$programs/java" "${quick[@]}" -jar "$nessie" >19120.log 2>&1 &

for port in 5432 8181 9083 9000 19120; do
  until (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do
    ((SECONDS < 300)) || { echo "no server on port $port after 300 s:" >&2; tail "$port.log" >&2; exit 1; }
    sleep 0.5
  done
done
# Nessie's own client gets a second branch, which is a catalog of its own.
trees=http://127.0.0.1:19120/api/v2/trees
main="$(curl -fsS --noproxy '*' "$trees/main" | python3 -c 'import json, sys; print(json.dumps(json.load(sys.stdin)["reference"]))')"
curl -fsS --noproxy '*' "$trees?name=other&type=BRANCH" -H 'Content-Type: application/json' -d "$main" >/dev/null
popd >/dev/null
SPARK_LOCAL_IP=127.0.0.1 LIBRA_TEST_LAKE="$clients:$LIBRA_TEST_LAKE" "$@"
