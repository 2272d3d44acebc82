#!/bin/sh
# Prints a SPARK_HOME that has only the jars of a Spark release: enough to build, link and test the plug-in.
#
#   coordinator/spark-plugin/spark.sh 4.2.0
#
# pip downloads the release once. The jars stay in Libra's cache.
set -eu

version="${1:?usage: $0 VERSION}"
cache="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}"
# `libra dev` and tests/run may have installed this release already.
for core in "$cache"/*/lib/python3*/site-packages/pyspark/jars/spark-core_*-"$version".jar; do
  if [ -f "$core" ]; then
    dirname "$(dirname "$core")"
    exit
  fi
done
home="$cache/spark-jars-$version"
if [ ! -d "$home" ]; then
  mkdir -p "$cache"
  new="$(mktemp -d "$cache/new.XXXXXX")"
  trap 'rm -rf "$new"' EXIT
  python3 -m venv "$new/python"
  "$new/python/bin/pip" download --quiet --disable-pip-version-check --no-cache-dir --no-deps --dest "$new" \
    "pyspark==$version" >&2
  mkdir "$new/home"
  tar -xzf "$new"/pyspark-*.tar.gz -C "$new/home" --strip-components=2 "pyspark-$version/deps/jars"
  # Another run may have been faster.
  mv -T "$new/home" "$home" || [ -d "$home" ]
fi
echo "$home"
