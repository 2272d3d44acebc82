#!/bin/sh
# Builds the plug-in and runs its tests with the jars of a Spark. No server is started.
#
#   SPARK_HOME=/path/to/spark coordinator/spark-plugin/test.sh
#
# Needs a JDK 17 or later, and Maven for the first run, which downloads JUnit.
set -eu

: "${SPARK_HOME:?set SPARK_HOME to the Spark that the plug-in is tested with}"
here="$(cd "$(dirname "$0")" && pwd)"
bin="${JAVA_HOME:+$JAVA_HOME/bin/}"
junit="$("$here/../../tests/jar.sh" org.junit.platform:junit-platform-console-standalone:1.14.5)"

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
"$here/build.sh" "$work/plug-in.jar"
class_path="$work/classes:$work/plug-in.jar:$junit:$SPARK_HOME/jars/*"
# Without a locale, JDK 17 would read the sources as ASCII.
find "$here/src/test/java" -name '*.java' -exec "${bin}javac" -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC \
  --release 17 -encoding UTF-8 -proc:none -Xlint:all,-classfile,-path -Werror -cp "$class_path" -d "$work/classes" {} +
# Spark reads memory of the JVM that is closed to libraries.
opened="$(printf -- '--add-opens=java.base/%s=ALL-UNNAMED ' java.lang java.lang.invoke java.nio java.util sun.nio.ch)"
# Only errors: Spark writes a page for each start.
cat >"$work/log4j2.properties" <<END
rootLogger.level = error
rootLogger.appenderRef.stdout.ref = console
appender.console.type = Console
appender.console.name = console
END
# shellcheck disable=SC2086  # several options
"${bin}java" -XX:TieredStopAtLevel=1 -XX:+UseSerialGC $opened -Dlibra.examples="$here/../../proto/plugin" -Dlog4j2.configurationFile="$work/log4j2.properties" -cp "$class_path" org.junit.platform.console.ConsoleLauncher \
  execute --select-package org.libra.spark --details summary --disable-banner
