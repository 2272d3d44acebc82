#!/bin/sh
# Prints a directory with the tables of TPC-H, and its 22 queries as Spark's own tests have them.
#
#   tests/tpch.sh [SCALE]       default: 0.1
set -eu

scale="${1:-0.1}"
directory="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/tpch-$scale"
if [ ! -d "$directory" ]; then
  mkdir -p "${directory%/*}"
  new="$(mktemp -d "$directory.XXXXXX")"
  trap 'rm -rf "$new"' EXIT
  python3 -m venv "$new/venv"
  "$new/venv/bin/pip" install --quiet --disable-pip-version-check tpchgen-cli==2.0.2
  mvn --batch-mode --quiet dependency:copy -Dartifact=org.apache.spark:spark-sql_2.13:4.3.0:jar:tests -DoutputDirectory="$new"
  (cd "$new" && jar xf ./*.jar tpch)
  "$new/venv/bin/tpchgen-cli" --scale-factor "$scale" --format parquet --output-dir "$new/tpch"
  mv "$new/tpch" "$directory"
fi >&2
echo "$directory"
