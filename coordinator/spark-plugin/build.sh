#!/bin/sh
# Builds Libra's plug-in for one version of Spark.
#
#   SPARK_HOME=/path/to/spark coordinator/spark-plugin/build.sh libra-spark.jar
#
# Needs a JDK 17 or later (javac and jar; of JAVA_HOME if that is set) and the jars of a Spark 4
# with Spark Connect. Writes the given file, and nothing else that stays.
set -eu

out="${1:?usage: SPARK_HOME=... $0 OUT.jar}"
: "${SPARK_HOME:?set SPARK_HOME to the Spark that the plug-in is for}"
sources="$(cd "$(dirname "$0")" && pwd)/src/main"
bin="${JAVA_HOME:+$JAVA_HOME/bin/}"

set -- "$SPARK_HOME"/jars/spark-core_*-*.jar
if [ ! -f "$1" ]; then
  echo "SPARK_HOME=$SPARK_HOME is not a Spark: it has no jars/spark-core_*.jar" >&2
  exit 1
fi
version="$(basename "$1" .jar | sed 's/^spark-core_[^-]*-//')"

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
# Without a locale, JDK 17 would read the sources as ASCII. A short run is cheaper without the optimizing compiler.
find "$sources/java" -name '*.java' -exec "${bin}javac" -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC \
  --release 17 -encoding UTF-8 -proc:none -Xlint:all,-classfile,-path -Werror \
  -cp "$SPARK_HOME/jars/*" -d "$work/classes" {} +
cp -R "$sources/resources/." "$work/classes"
properties=org/libra/spark/compat/build.properties
sed "s/\${spark.version}/$version/" "$sources/resources/$properties" >"$work/classes/$properties"
# With one time and one order for all files, equal sources give equal bytes.
(
  cd "$work/classes"
  find . -type f -exec touch -t 200001010000 {} +
  find . -type f | LC_ALL=C sort >"$work/files"
  "${bin}jar" -J-XX:TieredStopAtLevel=1 --create --no-manifest --file "$work/out.jar" "@$work/files"
)
# In one step: a build that is interrupted leaves no half of a jar.
mkdir -p "$(dirname "$out")"
mv "$work/out.jar" "$out.new.$$"
mv "$out.new.$$" "$out"
