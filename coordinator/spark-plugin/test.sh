#!/bin/sh
# Builds the plug-in and runs its tests. Some of them start a local Spark in their own JVM.
#
#   SPARK_HOME=/path/to/spark coordinator/spark-plugin/test.sh [PACKAGE or CLASS]...
#   coordinator/spark-plugin/test.sh 4.2 [PACKAGE or CLASS]...
#
# With a version from the file spark-versions, it builds the jar as a release does, and tests it on the newest patch
# release. With a patch release such as 4.2.0, it tests that jar on this release.
# Packages and classes are named below org.libra.spark: `compat`, `write.WriteAttemptTest`. Default: all.
# `write.WriteAttemptTest#NAME` selects one method. Do not mix that with packages or whole classes.
# With --lake as the first argument, it runs the tests that need Delta Lake and Iceberg, which are for Spark 4.1.
# Without a version, LIBRA_TEST_PLUGIN can name a jar that is already built for SPARK_HOME.
# With LIBRA_TEST_TIER=short, ResultKeyTest tries fewer examples. PrivilegeClockTest checks time only with `long`.
#
# Needs a JDK 17 or later, and Maven for the first run, which downloads JUnit.
set -eu

here="$(cd "$(dirname "$0")" && pwd)"
tags=--exclude-tag=lake lake=
if [ "${1:-}" = --lake ]; then
  tags=--include-tag=lake lake=":${LIBRA_TEST_LAKE:?--lake needs the variables that tests/lake.sh prints}:$LIBRA_TEST_KAFKA:$("$here/../../tests/ranger.sh")"
  shift
fi
case "${1:-}" in
  [0-9]*)
    releases="$(awk -v wanted="$1" '$1 "" == wanted { print $2, $3 } index(wanted, $1 ".") == 1 { print $2, wanted }' "$here/spark-versions")"
    : "${releases:?Spark $1 is not in $here/spark-versions}"
    build_home="$("$here/spark.sh" "${releases% *}")"
    SPARK_HOME="$("$here/spark.sh" "${releases#* }")"
    export SPARK_HOME
    unset LIBRA_TEST_PLUGIN
    shift
    ;;
  *) build_home="${SPARK_HOME:?set SPARK_HOME to the Spark that the plug-in is tested with, or name a version}" ;;
esac
# An embedded metastore keeps its database in thread-local variables. So each class with one needs its own JVM.
# So does a class that counts compilations, because Spark's thread pools keep the class loaders of earlier tests.
# The short tier disables some classes, and a JVM without a test would fail.
skipped=@NeedsLake
[ "${LIBRA_TEST_TIER:-}" != short ] || skipped="$skipped|^@DisabledIfEnvironmentVariable"
with_own_jvm="$(cd "$here/src/test/java/org/libra/spark" && grep -l -e 'new RemoteWarehouse(' -e CodegenMetrics -- *Test.java |
  xargs grep -LE "$skipped" | sed 's/[.]java$//')"
selected='' alone=''
if [ $# -eq 0 ]; then
  selected="--select-package org.libra.spark"
  for name in $with_own_jvm; do selected="$selected --exclude-classname org.libra.spark.$name"; done
  [ -n "$lake" ] || alone="$with_own_jvm"
fi
for name in "$@"; do
  if echo "$with_own_jvm" | grep -qxF "$name"; then
    alone="$alone $name"
    continue
  fi
  case "$name" in
    *Test\#*) selected="$selected --select-class org.libra.spark.${name%#*} --include-methodname=.+#${name#*#}" ;;
    *Test) selected="$selected --select-class org.libra.spark.$name" ;;
    *) selected="$selected --select-package org.libra.spark.$name" ;;
  esac
done
bin="${JAVA_HOME:+$JAVA_HOME/bin/}"
junit="$("$here/../../tests/jar.sh" org.junit.platform:junit-platform-console-standalone:1.14.5)"

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
if [ -n "${LIBRA_TEST_PLUGIN:-}" ]; then
  cp "$LIBRA_TEST_PLUGIN" "$work/plug-in.jar"
else
  SPARK_HOME="$build_home" "$here/build.sh" "$work/plug-in.jar"
fi
class_path="$work/classes:$work/plug-in.jar:$junit:$SPARK_HOME/jars/*"
# Without a locale, JDK 17 would read the sources as ASCII. A short run is cheaper without the optimizing compiler.
find "$here/src/test/java" -name '*.java' -exec "${bin}javac" -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC \
  --release 17 -encoding UTF-8 -proc:none -Xlint:all,-classfile,-path -Werror -cp "$class_path" -d "$work/classes" {} +
# The plug-in would report this key in each case of GuaranteesTest.
unset AWS_SECRET_ACCESS_KEY AZURE_STORAGE_KEY AZURE_STORAGE_SAS_TOKEN AZURE_CLIENT_SECRET
# Spark reads memory of the JVM that is closed to libraries.
opened="$(printf -- '--add-opens=java.base/%s=ALL-UNNAMED ' java.lang java.lang.invoke java.net java.nio java.util sun.nio.ch sun.util.calendar)"
# Spark outgrows the initial heap, and the small code cache that a JVM has without the optimizing compiler.
memory="-Xms1g -XX:MetaspaceSize=256m -XX:ReservedCodeCacheSize=240m"
run_junit() {
  # shellcheck disable=SC2086  # several options
  "${bin}java" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC $memory $opened -Dlibra.examples="$here/../../proto/plugin" \
    -cp "$here/src/test/resources:$class_path$lake" org.junit.platform.console.ConsoleLauncher \
    execute "$@" $tags --fail-if-no-tests --details summary --disable-banner
}
# A JVM keeps only one core busy, so two run at once.
for name in $alone; do
  run_junit --select-class "org.libra.spark.$name" || touch "$work/failed"
done >"$work/alone.log" 2>&1 &
# In the long tier, PrivilegeClockTest measures latency, so no other JVM may run.
[ "${LIBRA_TEST_TIER:-}" != long ] || wait
# shellcheck disable=SC2086  # several options
[ -z "$selected" ] || run_junit $selected || touch "$work/failed"
wait
cat "$work/alone.log"
[ ! -e "$work/failed" ]
[ -n "${LIBRA_TEST_LAKE:-}" ] || echo "Not checked without tests/lake.sh: the commands of Delta Lake and Iceberg, in CommandTableTest"
