#!/bin/sh
# Prints the path of a jar that tests need. Maven downloads it once.
#
#   tests/jar.sh GROUP:ARTIFACT:VERSION[:jar:CLASSIFIER]
set -eu

artifact="${1:?usage: $0 GROUP:ARTIFACT:VERSION}"
folder="${LIBRA_CACHE_DIR:-${XDG_CACHE_HOME:-$HOME/.cache}/libra}/jars"
jar="$folder/$(echo "${artifact#*:}" | tr : -).jar"
if [ ! -f "$jar" ]; then
  mkdir -p "$folder"
  new="$(mktemp -d "$folder/new.XXXXXX")"
  trap 'rm -rf "$new"' EXIT
  mvn --batch-mode --quiet dependency:copy -Dartifact="$artifact" -DoutputDirectory="$new" >&2
  mv "$new"/*.jar "$jar"
fi
echo "$jar"
