#!/bin/sh
# Formats the Java sources with google-java-format.
#
#   coordinator/spark-plugin/format.sh [--check] [FILE]...       default: all files
#
# With --check it changes nothing, lists the files that are not formatted, and fails if there are any.
# Needs a JDK 17 or later, and Maven for the first run, which downloads the formatter.
set -eu

here="$(cd "$(dirname "$0")" && pwd)"
formatter="$("$here/../../tests/jar.sh" com.google.googlejavaformat:google-java-format:1.28.0:jar:all-deps)"
mode=--replace
if [ "${1:-}" = --check ]; then
  mode="--dry-run --set-exit-if-changed"
  shift
fi
[ $# -gt 0 ] || set -- "$here/src"
# shellcheck disable=SC2086  # several options
find "$@" -name '*.java' -exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC \
  -Dfile.encoding=UTF-8 -jar "$formatter" $mode {} +
