#!/bin/sh
# Prints a directory with the tables of TPC-DS, and its 103 queries as Spark's own tests have them.
#
#   tests/tpcds.sh [SCALE]       default: 0.03
set -eu

scale="${1:-0.03}"
directory="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/tpcds-$scale"
if [ ! -d "$directory" ]; then
  mkdir -p "${directory%/*}"
  new="$(mktemp -d "$directory.XXXXXX")"
  trap 'rm -rf "$new"' EXIT
  python3 -m venv "$new/venv"
  "$new/venv/bin/pip" install --quiet --disable-pip-version-check tpcgen-cli==4.0.0
  tests="$("$(dirname "$0")/jar.sh" org.apache.spark:spark-sql_2.13:4.3.0:jar:tests)"
  (cd "$new" && jar xf "$tests" tpcds/)
  "$new/venv/bin/tpcgen-cli" tpcds parquet --quiet --scale-factor "$scale" --output-dir "$new/tpcds"
  rm "$new/tpcds/dbgen_version.parquet"
  # Spark has an older name of this column.
  sed -i "s/c_last_review_date/&_sk/g" "$new/tpcds/q30.sql"
  mv "$new/tpcds" "$directory"
fi >&2
echo "$directory"
